// Reads one prefix from home, as pages of a scan and as polls, and decodes the exact bytes of
// values.

import { isJson } from "../../base/content_type.ts";
import { bytesFromLatin1, latin1FromBytes, utf8Bytes } from "../../base/bytes.ts";
import { EDGE_REPORT_HEADER, type EdgeReport, encodeEdgeReport } from "../../base/edge_report.ts";
import type { PartitionId } from "../../base/ids.ts";
import { SCAN_LIMIT_MAX } from "../../base/limits.ts";
import type { AgeClock, Timestamp } from "../../client/cache/cache_state.ts";
import { fieldSource, recordSlices } from "../../client/encoding/json_slices.ts";
import { EventParser } from "../../client/watches/sse.ts";
import { decodeBase64Url, encodeBase64Url } from "../../base/base64url.ts";
import { clusterIdSuffix, stripClusterIdSuffix } from "../../http/cluster_id_suffix.ts";
import { watchCursor } from "../../http/cursor_codec.ts";
import { positionsAt } from "../../http/scan/scan_request.ts";
import { type ExactPoll, formatExactPoll } from "../../http/watch/exact_poll.ts";
import { COLLECTION_MARKER, isCollectionMarker, type StoredValue } from "../../store/mod.ts";
import type { Key, RecordView } from "../../store/types.ts";
import type { ClockReading } from "../copy/clock_offsets.ts";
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
  readonly receivedAt: Timestamp;
}

export interface PollRequest extends ExactPoll, Pick<OwnRequest, "waitMs" | "onHead" | "signal"> {
  /** The applied indexes to continue from. Without any, the poll only returns the current ones. */
  readonly after: ReadonlyMap<PartitionId, number>;
}

export interface Poll extends ClockReading {
  /** The index that each partition has reached, unless home could not read the partition. */
  readonly reached: ReadonlyMap<PartitionId, number>;
  /** The partitions with further changes, which did not fit. */
  readonly partial: ReadonlySet<PartitionId>;
  /** Time up to which the other partitions now have every write. */
  readonly since: Timestamp;
  readonly receivedAt: Timestamp;
  /** Length of the response, and the time that it took beside home's wait, and that of its body. */
  readonly length: number;
  readonly durationMs: number;
  readonly bodyMs: number;
  /** Set if home has sent only the latest states. A node of 0.10.0 sends every version. */
  readonly latest: {
    /** The index up to which each partial partition must be read before it is exact. */
    readonly ends: ReadonlyMap<PartitionId, number>;
    readonly droppedKeys: readonly Key[];
    readonly droppedBytes: number;
  } | undefined;
}

const PAGE_HEAD = '{"keys":[';

/** A record or an event in JSON. */
interface ItemDocument extends Pick<Change, "partition" | "revision" | "subIndex" | "evicted"> {
  readonly key?: string;
  readonly key64?: string;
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

function decodeKey({ key, key64 }: Pick<ItemDocument, "key" | "key64">): Key {
  return key === undefined ? decodeBase64Url(key64!)! : toLatin1(key);
}

/** Decodes a record's value from the JSON `source` of that field. */
function decodeValue(
  { encoding, long, contentType }: ItemDocument,
  source: string | undefined,
): StoredValue {
  if (long) return COLLECTION_MARKER;
  if (source === undefined) return "";
  if (encoding === "base64") return latin1FromBytes(bytesFromLatin1(atob(JSON.parse(source))));
  return toLatin1(isJson(contentType!) ? source : JSON.parse(source));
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
  readPage(
    pool: UpstreamPool,
    home: HomeMap,
    cursor: string | undefined,
    signal: AbortSignal,
  ): Promise<Page> {
    const from = cursor === undefined ? "" : `&cursor=${cursor}`;
    return this.#scan(pool, home, `${this.#selector}&limit=${SCAN_LIMIT_MAX}${from}`, signal);
  }

  /** Returns whether a key is now a collection that is too large to copy. */
  async isTooLarge(
    pool: UpstreamPool,
    home: HomeMap,
    key: Key,
    signal: AbortSignal,
  ): Promise<boolean> {
    const query = `prefix64=${encodeBase64Url(key)}&limit=1`;
    const { records: [first] } = await this.#scan(pool, home, query, signal);
    return first?.key === key && isCollectionMarker(first.value);
  }

  async #scan(
    pool: UpstreamPool,
    home: HomeMap,
    query: string,
    signal: AbortSignal,
  ): Promise<Page> {
    const text = await this.#get(pool, {
      target: `/keys?${query}`,
      headers: { accept: `application/json;max-bytes=${this.#transferBytes}` },
      signal,
    });
    if (!text.startsWith(PAGE_HEAD)) {
      throw new FollowError("unreachable", "no node has sent a page");
    }
    const slices = recordSlices(text, PAGE_HEAD.length - 1);
    const page = JSON.parse(PAGE_HEAD + text.slice(slices.at(-1)?.end ?? PAGE_HEAD.length));
    checkCluster(page.watchCursor, home);
    const records = slices.map(({ start, end, value }) => {
      // The copy keeps a JSON value as it is written, so only the other fields are parsed.
      const rest = value === undefined
        ? text.slice(start, end)
        : `${text.slice(start, value.start)}0${text.slice(value.end, end)}`;
      return this.#decodeRecord(JSON.parse(rest), value && text.slice(value.start, value.end));
    });
    return { records, cursor: page.cursor ?? undefined, receivedAt: this.#deps.ages.now() };
  }

  /** Polls for changes, and reports the proxy's state with the request. */
  async poll(
    pool: UpstreamPool,
    home: HomeMap,
    request: PollRequest,
  ): Promise<Poll> {
    const { after, waitMs = 0, signal } = request;
    const { ages } = this.#deps;
    const cursor = after.size === 0
      ? ""
      : `&after=${watchCursor(positionsAt(after))}.${clusterIdSuffix(home)}`;
    const sent = ages.now();
    let head = sent;
    // A node that is too old rejects `wait`.
    const text = await this.#get(pool, {
      target: `/watch?${this.#selector}&until=now&wait=${waitMs / 1000}${cursor}`,
      headers: {
        accept: `text/event-stream;${formatExactPoll(request)};max-bytes=${this.#transferBytes}`,
        [EDGE_REPORT_HEADER]: encodeEdgeReport(this.#deps.report()),
      },
      waitMs,
      signal,
      onHead: () => (head = ages.now(), request.onHead?.()),
    });
    const receivedAt = ages.now();
    const events = new EventParser().push(text);
    const end = events.pop();
    if (end?.event === "error") throw decodeRejection(end.data);
    if (end?.event !== "end") throw new FollowError("unreachable", "a poll has ended early");
    checkCluster(end.id!, home);
    const { applied, partial, waitedMs, ends, droppedBytes, timeMs, otherTimesMs } = JSON.parse(
      end.data,
    );
    if (waitedMs === undefined) {
      throw new FollowError("too-old", "the cluster sends no exact changes");
    }
    const laterMs = WAIT_SHARE * waitedMs;
    const since = { monotonicMs: sent.monotonicMs + laterMs, wallMs: sent.wallMs + laterMs };
    // The wall clock may have been set during the request.
    const toWallMs = (at: Timestamp) =>
      receivedAt.wallMs - (receivedAt.monotonicMs - at.monotonicMs);
    const reached = new Map([...toIndexes(applied), ...toIndexes(partial)]);
    const { changes = [], dropped = [] } = Object.groupBy(
      events,
      ({ event }) => event === "dropped" ? "dropped" : "changes",
    );
    return {
      changes: changes.map(({ event, data }) => this.#decodeChange(event, data)),
      reached,
      partial: new Set(toIndexes(partial).map(([partition]) => partition)),
      since,
      receivedAt,
      length: text.length,
      durationMs: receivedAt.monotonicMs - since.monotonicMs,
      bodyMs: receivedAt.monotonicMs - head.monotonicMs,
      latest: droppedBytes === undefined ? undefined : {
        ends: new Map(toIndexes(ends)),
        droppedKeys: dropped.map(({ data }) => decodeKey(JSON.parse(data))),
        droppedBytes,
      },
      timesMs: new Map(
        timeMs === undefined
          ? []
          : reached.keys().map((one) => [one, otherTimesMs?.[one] ?? timeMs]),
      ),
      readBetweenMs: [toWallMs(since), toWallMs(head)],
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

  #decodeRecord(document: ItemDocument, valueSource: string | undefined): RecordView {
    const { contentType = "", revision, createRevision = 0, ttlMs } = document;
    if (contentType !== this.#contentType) this.#contentType = contentType;
    return {
      key: decodeKey(document),
      value: decodeValue(document, valueSource),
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
    const record = this.#decodeRecord(document, fieldSource(text, "value"));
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
