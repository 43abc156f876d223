// Reads one prefix from home, as pages of a scan and as polls, and decodes the exact bytes of
// values.

import { bytesFromLatin1, latin1FromBytes, utf8Bytes } from "../../base/bytes.ts";
import { EDGE_REPORT_HEADER, type EdgeReport, encodeEdgeReport } from "../../base/edge_report.ts";
import type { PartitionId } from "../../base/ids.ts";
import { SCAN_LIMIT_MAX } from "../../base/limits.ts";
import type { AgeClock, Timestamp } from "../../client/cache/cache_state.ts";
import { elementSlices, fieldSlices, fieldSource } from "../../client/encoding/json_slices.ts";
import { EventParser } from "../../client/watches/sse.ts";
import { decodeBase64Url, encodeBase64Url } from "../../http/base64url.ts";
import { clusterIdSuffix, stripClusterIdSuffix } from "../../http/cluster_id_suffix.ts";
import { watchCursor } from "../../http/cursor_codec.ts";
import { positionsAt } from "../../http/scan/scan_request.ts";
import { isJson } from "../../http/value_format.ts";
import { COLLECTION_MARKER, type StoredValue } from "../../store/mod.ts";
import type { Key, RecordView } from "../../store/types.ts";
import type { Change, HomeMap } from "../copy/contents.ts";
import type { OwnRequest, UpstreamPool } from "./upstream_pool.ts";
import { decodeRejection, FollowError, OutrunError } from "./problems.ts";

/** Time without a byte after which a page or a poll has failed. Home gives up after 5 s. */
const SILENCE_MS_MAX = 10_000;
/** Time that a page or a poll should take, which is the work that a reset loses. */
const TRANSFER_MS = 2000;
const TRANSFER_BYTES_MIN = 16 * 1024;
const TRANSFER_BYTES_MAX = 1024 * 1024;
/** Share of home's wait that surely passed on the proxy's clock, which may run slower. */
const WAIT_SHARE = 0.99;

export interface Page {
  readonly records: readonly RecordView[];
  /** Cursor of the next page, or undefined after the last. */
  readonly cursor: string | undefined;
}

export interface PollRequest extends Pick<OwnRequest, "waitMs" | "onHead" | "signal"> {
  /** The applied indexes to continue from. Without any, the poll only returns the current ones. */
  readonly after: ReadonlyMap<PartitionId, number>;
  /** Whether the poll need only show whether there is a change. */
  readonly isPeek?: boolean;
}

export interface Poll {
  readonly changes: readonly Change[];
  /** The index that each partition has reached, unless home could not read the partition. */
  readonly reached: ReadonlyMap<PartitionId, number>;
  /** The partitions with further changes, which did not fit. */
  readonly partial: ReadonlySet<PartitionId>;
  /** Time up to which the other partitions now have every write. */
  readonly since: Timestamp;
}

/** A record or an event in JSON. */
interface ItemDocument extends Pick<Change, "partition" | "revision" | "subIndex" | "evicted"> {
  readonly key?: string;
  readonly key64?: string;
  readonly value?: unknown;
  readonly encoding?: "base64";
  readonly long?: true;
  readonly contentType?: string;
  readonly createRevision?: number;
  readonly ttlMs?: number;
}

/** Returns the UTF-8 bytes of a text. The result is a new string, which retains no response. */
function toLatin1(text: string): string {
  return latin1FromBytes(utf8Bytes(text));
}

function decodeValue(
  text: string,
  { value, encoding, long, contentType }: ItemDocument,
): StoredValue {
  if (long) return COLLECTION_MARKER;
  if (value === undefined) return "";
  if (encoding === "base64") return latin1FromBytes(bytesFromLatin1(atob(String(value))));
  return toLatin1(isJson(contentType!) ? fieldSource(text, "value")! : String(value));
}

function toIndexes(byPartition: Readonly<Record<string, number>> = {}): [PartitionId, number][] {
  return Object.entries(byPartition).map(([partition, index]) => [Number(partition), index]);
}

interface PrefixReaderDeps {
  readonly ages: AgeClock;
  credentials(): Record<string, string>;
  report(): EdgeReport;
}

export class PrefixReader {
  readonly #selector: string;
  readonly #deps: PrefixReaderDeps;
  /** Size to ask for, which follows the line's bandwidth. */
  #transferBytes = 4 * TRANSFER_BYTES_MIN;
  /** The content type that was read last, which most records share. */
  #contentType = "";

  constructor(prefix: Key, deps: PrefixReaderDeps) {
    this.#selector = `prefix64=${encodeBase64Url(prefix)}`;
    this.#deps = deps;
  }

  /** Reads a page linearizably. */
  async readPage(
    pool: UpstreamPool,
    home: HomeMap,
    cursor: string | undefined,
    signal: AbortSignal,
  ): Promise<Page> {
    const from = cursor === undefined ? "" : `&cursor=${cursor}`;
    const text = await this.#get(pool, {
      target: `/keys?${this.#selector}&limit=${SCAN_LIMIT_MAX}${from}`,
      headers: { accept: `application/json;max-bytes=${this.#transferBytes}` },
      signal,
    });
    const fields = fieldSlices(text);
    const parseField = (name: string) =>
      JSON.parse(text.slice(fields.get(name)?.start, fields.get(name)?.end));
    checkCluster(parseField("watchCursor"), home);
    const records = elementSlices(text, fields.get("keys")!.start).map(({ start, end }) => {
      const source = text.slice(start, end);
      return this.#decodeRecord(source, JSON.parse(source));
    });
    return { records, cursor: parseField("cursor") ?? undefined };
  }

  /** Polls for changes, and reports the proxy's state with the request. */
  async poll(
    pool: UpstreamPool,
    home: HomeMap,
    { after, isPeek, waitMs = 0, ...rest }: PollRequest,
  ): Promise<Poll> {
    const cursor = after.size === 0
      ? ""
      : `&after=${watchCursor(positionsAt(after))}.${clusterIdSuffix(home)}`;
    const sent = this.#deps.ages.now();
    // A node that is too old rejects `wait`.
    const text = await this.#get(pool, {
      target: `/watch?${this.#selector}&until=now&wait=${waitMs / 1000}${
        isPeek ? "&keysOnly" : ""
      }${cursor}`,
      headers: {
        accept: `text/event-stream;exact=true;max-bytes=${isPeek ? 1 : this.#transferBytes}`,
        [EDGE_REPORT_HEADER]: encodeEdgeReport(this.#deps.report()),
      },
      waitMs,
      ...rest,
    });
    const events = new EventParser().push(text);
    const end = events.pop();
    if (end?.event === "error") throw decodeRejection(200, end.data);
    if (end?.event !== "end") throw new FollowError("unreachable", "a poll has ended early");
    checkCluster(end.id!, home);
    const { applied, partial, waitedMs } = JSON.parse(end.data);
    if (waitedMs === undefined) {
      throw new FollowError("too-old", "the cluster sends no exact changes");
    }
    const laterMs = WAIT_SHARE * waitedMs;
    return {
      changes: events.map(({ event, data }) => this.#decodeChange(event, data)),
      reached: new Map([...toIndexes(applied), ...toIndexes(partial)]),
      partial: new Set(toIndexes(partial).map(([partition]) => partition)),
      since: { monotonicMs: sent.monotonicMs + laterMs, wallMs: sent.wallMs + laterMs },
    };
  }

  async #get(pool: UpstreamPool, request: Omit<OwnRequest, "silenceMsMax">): Promise<string> {
    const { ages, credentials } = this.#deps;
    const headers = { ...credentials(), ...request.headers };
    let head: Timestamp | undefined;
    const onHead = () => (head = ages.now(), request.onHead?.());
    const resize = (factor: number) =>
      this.#transferBytes = Math.min(
        TRANSFER_BYTES_MAX,
        Math.max(TRANSFER_BYTES_MIN, factor * this.#transferBytes),
      );
    try {
      const text = await pool.get({ ...request, headers, onHead, silenceMsMax: SILENCE_MS_MAX });
      const durationMs = ages.since(head!);
      if (durationMs > 2 * TRANSFER_MS) resize(1 / 2);
      else if (durationMs < TRANSFER_MS && text.length >= this.#transferBytes) resize(2);
      return text;
    } catch (error) {
      if (head !== undefined) resize(1 / 2);
      throw error;
    }
  }

  #decodeRecord(text: string, document: ItemDocument): RecordView {
    const { key, key64, contentType = "", revision, createRevision = 0, ttlMs } = document;
    if (contentType !== this.#contentType) this.#contentType = contentType;
    return {
      key: key === undefined ? decodeBase64Url(key64!)! : toLatin1(key),
      value: decodeValue(text, document),
      contentType: this.#contentType,
      revision,
      createRevision,
      expiresAtMs: ttlMs === undefined
        ? undefined
        : Math.floor(this.#deps.ages.now().wallMs) + ttlMs,
    };
  }

  #decodeChange(event: string, text: string): Change {
    const document: ItemDocument = JSON.parse(text);
    const { partition, subIndex, evicted } = document;
    const record = this.#decodeRecord(text, document);
    if (event === "put") return { ...record, kind: "put", partition, subIndex };
    const { key, revision } = record;
    return {
      kind: event === "expire" ? "expire" : "delete",
      key,
      revision,
      partition,
      subIndex,
      evicted,
    };
  }
}

/** Throws if a cursor is another cluster's. A load balancer can change clusters silently. */
function checkCluster(cursor: string, home: HomeMap): void {
  if (stripClusterIdSuffix(cursor, home) === undefined) {
    throw new OutrunError("another cluster has responded");
  }
}
