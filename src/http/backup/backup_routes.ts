// What backups read: GET /cluster/partitions/N/copy, a partition's frozen state as a stream of blocks,
// GET /cluster/partitions/N/changes, its history after a position, and GET /cluster/moment, where all partitions were
// together. Owns the copies that this node keeps: their number,
// their time, and how a stream that broke off is resumed.

import {
  BLOCK_TYPES_HEADER,
  BlockType,
  copyBlocks,
  type CopyQuery,
  type CopySource,
  encodeBlock,
  writeChanges,
} from "../../backup/mod.ts";
import { BytesWriter } from "../../base/codec.ts";
import type { PartitionId } from "../../base/ids.ts";
import {
  ANSWER_STALLED_MS_MAX,
  ANSWER_YIELDS_MS,
  CHANGES_SIZE_BYTES_MAX,
  PARTITION_COPIES_MAX,
  PARTITION_COPIES_OUTLIVED_BYTES_MAX,
} from "../../base/limits.ts";
import type { Client } from "../../node/answers.ts";
import type { NodeService, RequestOptions } from "../../node/service.ts";
import type { TimerHandle } from "../../platform/ports.ts";
import { plainLength, type WatchPosition, WHOLE_REVISION } from "../../store/mod.ts";
import type { WatchEvent } from "../../store/types.ts";
import { decodeBase64Url } from "../base64url.ts";
import { CopyStream, type Probe } from "./copy_stream.ts";
import { OldBackupTools, UPGRADE_ADVICE } from "./old_backup_tools.ts";
import type { NodeWideParts } from "../parts.ts";
import { failureResponse, problem, RequestError } from "../problem.ts";
import { forwardMode, RequestHeaders, timeoutMsOf } from "../request_headers.ts";
import { flagOf, parseQuery, partitionIn, splitUrl } from "../request_key.ts";
import { failure } from "../../node/failure.ts";

export const BLOCKS_TYPE = "application/vnd.pontoon.blocks";
/** A copy is released when no client has read it for this long; */
const COPY_IDLE_MS_MAX = 60_000;
/** and earlier when one has taken all of it: its last bytes may still get lost, and be asked for again. */
const COPY_TAKEN_MS_MAX = 5_000;
const SWEEP_MS = 5_000;
/** After a client's request a node counts as busy for this long. */
const BUSY_MS = 1_000;

/** A frozen partition whose stream to a client is open, or has just broken off. */
interface KeptCopy {
  readonly source: CopySource;
  stream: CopyStream | undefined;
  /** Monotonic time since which no stream has read it. */
  idleSinceMs: number;
  /** A client has taken all of it. */
  isTaken: boolean;
  /** Its first stream is made in this turn of the event loop. */
  isNew: boolean;
}

/** Since when nothing has been taken of it. */
function sinceMs({ stream, idleSinceMs }: KeptCopy): number {
  return stream?.takenMs ?? idleSinceMs;
}

export class BackupRoutes {
  readonly #options: NodeWideParts;
  readonly #copies = new Map<string, KeptCopy>();
  readonly #oldTools: OldBackupTools;
  #count = 0;
  #requestsSeen = 0;
  #busyMs = -Infinity;
  #timer: TimerHandle | undefined;
  #forgetStop: (() => void) | undefined;
  readonly #outlivedBytesMax: number;

  constructor(options: NodeWideParts, outlivedBytesMax = PARTITION_COPIES_OUTLIVED_BYTES_MAX) {
    this.#options = options;
    this.#oldTools = new OldBackupTools(options.clock);
    this.#outlivedBytesMax = outlivedBytesMax;
  }

  // ------------------------------------------------------------------------------------------- copies

  /** Answers GET …/copy. Rejects with RequestError. */
  async copy(request: Request, service: NodeService, client: Client): Promise<Response> {
    const { path, query } = splitUrl(request.url);
    const parameters = parseQuery(query, ["want", "copy", "after64", "leaderless"]);
    const options = this.#requestOptions(request);
    const partition = this.#partitionOf(path);
    if (typeof partition !== "number") return partition;
    const wish = wishOf(parameters);
    const name = parameters.get("copy");
    if (name === undefined && wish.after !== undefined) {
      throw new RequestError("invalid-parameter", "after64 goes on with a copy: name it");
    }
    const mayBeOld = name === undefined && wish.want === "records" &&
      !request.headers.has(BLOCK_TYPES_HEADER);
    const verdict = mayBeOld ? this.#oldTools.begin(client.name, partition) : undefined;
    if (verdict === "refuse") return problem("conflict", UPGRADE_ADVICE);
    const kept = name === undefined
      ? await this.#begin(service, partition, options, flagOf(parameters, "leaderless"))
      : this.#kept(name, partition);
    if (kept instanceof Response) return kept;
    return this.#answer(kept, wish, kept.source.state.records.longCount > 0 ? verdict : undefined);
  }

  #kept(name: string, partition: PartitionId): KeptCopy | Response {
    const kept = this.#copies.get(name);
    if (kept?.source.partition === partition) return kept;
    return problem("history-gone", "This node does not keep that copy any more: begin anew");
  }

  async #begin(
    service: NodeService,
    partition: PartitionId,
    options: RequestOptions,
    isLeaderless: boolean,
  ): Promise<KeptCopy | Response> {
    const { clock } = this.#options;
    if (!this.#hasRoom()) {
      return problem("overloaded", "This node is making as many copies as it may");
    }
    const frozen = isLeaderless
      ? service.salvagePartition(partition)
      : await service.freezePartition(partition, options);
    if (!frozen.ok) return failureResponse(frozen, "", false);
    // Other copies may have been made in the meantime.
    if (!this.#hasRoom()) {
      frozen.state.records.release();
      return problem("overloaded", "This node is making as many copies as it may");
    }
    const { nodeId, appliedIndex, state } = frozen;
    // Never given twice, not after a restart either, so that an old name can't find another copy.
    const copy = `${Math.floor(clock.wallMs()).toString(36)}-${appliedIndex}-${++this.#count}`;
    const kept: KeptCopy = {
      source: { partition, nodeId, copy, applied: appliedIndex, state },
      stream: undefined,
      idleSinceMs: clock.monotonicMs(),
      isTaken: false,
      isNew: true,
    };
    this.#copies.set(copy, kept);
    this.#watch();
    return kept;
  }

  /** If there are too many, drops the copy of which nothing has been taken for longest, if that is a while. */
  #hasRoom(): boolean {
    if (this.#copies.size < PARTITION_COPIES_MAX) return true;
    const latestMs = this.#options.clock.monotonicMs() - ANSWER_YIELDS_MS;
    const [oldest] = [...this.#copies.values()]
      .filter(({ stream, isNew }) => !isNew && (stream === undefined || stream.takenMs <= latestMs))
      .sort((a, b) => sinceMs(a) - sinceMs(b));
    if (oldest === undefined) return false;
    this.#release(
      oldest,
      "other clients wait to make copies, and this one takes nothing of its own",
    );
    return true;
  }

  /** Ends a copy: what is there for it alone may be used again. */
  #release({ source, stream }: KeptCopy, reason: string): void {
    stream?.cut(reason);
    this.#copies.delete(source.copy);
    source.state.records.release();
  }

  /** Ends the largest copies until the rest hold no more than they may. */
  #boundMemory(): void {
    const sizes = [...this.#copies.values()]
      .map((kept) => ({ kept, sizeBytes: kept.source.state.records.outlivedBytes }))
      .sort((a, b) => b.sizeBytes - a.sizeBytes);
    let sum = sizes.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    for (const { kept, sizeBytes } of sizes) {
      if (sum <= this.#outlivedBytesMax) return;
      this.#release(kept, "the partition changed so much that the copy took too much memory");
      sum -= sizeBytes;
    }
  }

  #answer(kept: KeptCopy, wish: CopyQuery, probe: Probe | undefined): Response {
    const { clock, log } = this.#options;
    const { source } = kept;
    // A client that asks again has lost its connection, even if this node has not noticed.
    kept.stream?.cut("the copy is read by another request");
    const blocks = copyBlocks(source, { ...wish, probes: probe !== undefined });
    const stream: CopyStream = new CopyStream(clock, log, blocks, this.#isBusy, (isWhole) => {
      if (kept.stream !== stream) return;
      kept.stream = undefined;
      kept.isTaken = isWhole;
      kept.idleSinceMs = clock.monotonicMs();
    }, probe);
    kept.stream = stream;
    kept.isNew = false;
    return blocksResponse(stream.stream, source.partition, source.applied);
  }

  /** Whether clients have asked this node for anything but copies within the last second. */
  readonly #isBusy = (): boolean => {
    const { clock, service: { meters } } = this.#options;
    const nowMs = clock.monotonicMs();
    if (meters.requestsBegun !== this.#requestsSeen) {
      this.#requestsSeen = meters.requestsBegun;
      this.#busyMs = nowMs;
    }
    return nowMs - this.#busyMs < BUSY_MS;
  };

  /** Drops idle copies, as long as there are copies. */
  #watch(): void {
    const { clock, service } = this.#options;
    if (this.#timer !== undefined) return;
    this.#forgetStop = service.onStopping(() => this.#drop("this node is stopping"));
    const sweep = () => {
      const nowMs = clock.monotonicMs();
      for (const kept of [...this.#copies.values()]) {
        const idleMs = nowMs - sinceMs(kept);
        // The client may ask for the rest later.
        if (kept.stream !== undefined) {
          if (idleMs < ANSWER_STALLED_MS_MAX) continue;
          kept.stream.cut("nothing was taken of the copy for too long");
        } else if (idleMs >= (kept.isTaken ? COPY_TAKEN_MS_MAX : COPY_IDLE_MS_MAX)) {
          this.#release(kept, "");
        }
      }
      this.#boundMemory();
      if (this.#copies.size > 0) this.#timer = clock.setTimer(SWEEP_MS, sweep);
      else this.#rest();
    };
    this.#timer = clock.setTimer(SWEEP_MS, sweep);
  }

  #drop(reason: string): void {
    for (const kept of [...this.#copies.values()]) this.#release(kept, reason);
    this.#rest();
  }

  #rest(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#forgetStop?.();
    this.#forgetStop = undefined;
  }

  // ------------------------------------------------------------------------------------------ changes

  /** Answers GET …/changes. Rejects with RequestError. */
  async changes(request: Request, service: NodeService): Promise<Response> {
    const { path, query } = splitUrl(request.url);
    const parameters = parseQuery(query, ["after"]);
    this.#requestOptions(request);
    const partition = this.#partitionOf(path);
    if (typeof partition !== "number") return partition;
    const from = positionOf(parameters.get("after"));
    const events: WatchEvent[] = [];
    let to = from;
    let timeMs = 0;
    for (let sizeBytes = 0; sizeBytes < CHANGES_SIZE_BYTES_MAX;) {
      const batch = await service
        .events(partition, to, { kind: "prefix", prefix: "" }, false).result;
      if (!batch.ok) {
        if (events.length > 0) break;
        return failureResponse(batch, "", false);
      }
      to = batch.position;
      timeMs = batch.timeMs;
      for (const { key, value = "" } of batch.events) {
        sizeBytes += key.length + plainLength(value);
      }
      events.push(...batch.events);
      if (batch.events.length === 0) break;
    }
    const writer = new BytesWriter(64 * 1024);
    writeChanges(writer, { from, to, timeMs, wallMs: 0, events });
    const payload = writer.take();
    const block = { type: BlockType.Changes, partition, run: 0, sequence: 0, payload };
    return blocksResponse(encodeBlock(block), partition);
  }

  // ------------------------------------------------------------------------------------------- moment

  /** Answers GET /cluster/moment. Rejects with RequestError. */
  async moment(request: Request, service: NodeService): Promise<Response> {
    parseQuery(splitUrl(request.url).query, []);
    const found = await service.findMoment(this.#requestOptions(request));
    if (!found.ok) return failureResponse(found, "", false);
    const partitions = [...found.partitions].map(([partition, { appliedIndex, timeMs }]) => ({
      partition,
      applied: appliedIndex,
      timeMs,
    }));
    return Response.json({ partitions }, { headers: { "cache-control": "no-store" } });
  }

  // ---------------------------------------------------------------------------------------- requests

  #requestOptions(request: Request): RequestOptions {
    const headers = new RequestHeaders(request.headers);
    forwardMode(headers.forward); // a copy is always made by the asked node
    const timeoutMs = timeoutMsOf(headers.timeoutMs, this.#options.requestTimeoutMs);
    return { forward: "forward", timeoutMs };
  }

  #partitionOf(path: string): PartitionId | Response {
    const partition = partitionIn(path);
    const known = this.#options.service.dataPartitions();
    if (partition !== undefined && known.includes(partition)) return partition;
    const why = `There is no data partition ${partition}`;
    return failureResponse(failure("unknown-partition", "none", why), "", false);
  }
}

function wishOf(parameters: ReadonlyMap<string, string>): CopyQuery {
  const want = parameters.get("want") ?? "records";
  if (want !== "records" && want !== "hash") {
    throw new RequestError("invalid-parameter", `want=${want}: it takes records or hash`);
  }
  const after64 = parameters.get("after64");
  if (after64 === undefined) return { want };
  const after = decodeBase64Url(after64);
  if (after === undefined) {
    throw new RequestError("invalid-parameter", "after64 is no base64url");
  }
  return { want, after };
}

function positionOf(text: string | undefined): WatchPosition {
  const found = /^(\d{1,16})(?:\.(\d{1,10}))?$/.exec(text ?? "");
  const revision = Number(found?.[1]);
  const subIndex = found?.[2] === undefined ? WHOLE_REVISION : Number(found[2]);
  if (found !== null && Number.isSafeInteger(revision) && subIndex <= WHOLE_REVISION) {
    return { revision, subIndex };
  }
  throw new RequestError(
    "invalid-parameter",
    "after takes a revision, or a revision and a place within it: 1200 or 1200.3",
  );
}

function blocksResponse(body: BodyInit, partition: PartitionId, applied?: number): Response {
  const headers: Record<string, string> = {
    "content-type": BLOCKS_TYPE,
    // Otherwise the server might compress the blocks, and hold them back.
    "cache-control": "no-store, no-transform",
    "pontoon-partition": String(partition),
  };
  if (applied !== undefined) headers["pontoon-applied"] = String(applied);
  return new Response(body, { headers });
}
