// Chunked transfer of multi-key reads between nodes. The leader collects all records at one applied
// index and holds them, while the requesting node fetches one piece at a time. If a piece is lost,
// the read starts again.

import { registerGauges } from "../../base/gauges.ts";
import type { NodeId } from "../../base/ids.ts";
import { READ_MANY_HELD_MAX, READ_MANY_HOLD_MS } from "../../base/limits.ts";
import type { Clock, TimerHandle } from "../../platform/ports.ts";
import type { Transport } from "../../transport/mod.ts";
import { failure } from "../api/errors.ts";
import { tryDecode } from "../peer/peer_codec.ts";
import type { Failure, ReadManyResponse } from "../api/api_types.ts";
import {
  assembleResponse,
  decodePiece,
  encodeNextRequest,
  encodePiece,
  type Items,
  type ManyReadPiece,
  pieceLength,
} from "../peer/read_many_codec.ts";

const TOO_MANY_HELD = failure(
  "overloaded",
  "none",
  "the leader has too many large responses in flight",
);
const EXPIRED = failure("unavailable", "none", "the rest of the response has expired");

interface HeldRead {
  readonly items: Items;
  readonly release: () => void;
  timer: TimerHandle;
}

/** Responses that other nodes are still fetching. Their number and their idle time are bounded. */
export class HeldReads {
  readonly #clock: Clock;
  readonly #nodeId: NodeId;
  readonly #reads = new Map<number, HeldRead>();
  #last = 0;

  constructor(clock: Clock, nodeId: NodeId) {
    this.#clock = clock;
    this.#nodeId = nodeId;
    registerGauges(clock, { "held reads": () => this.#reads.size });
  }

  get count(): number {
    return this.#reads.size;
  }

  /** Returns the first piece of a response, and holds the rest. */
  begin(response: ReadManyResponse): Uint8Array {
    const { records, ranges, release = () => {}, ...header } = response;
    const items = [...records, ...ranges.flat()];
    const length = pieceLength(items, 0);
    const counts = { keyCount: records.length, rangeCounts: ranges.map((range) => range.length) };
    if (length === items.length) {
      const whole = encodePiece({ ...header, ...counts }, items);
      release();
      return whole;
    }
    if (this.#reads.size >= READ_MANY_HELD_MAX) {
      release();
      return encodePiece({ ...TOO_MANY_HELD }, []);
    }
    const read = ++this.#last;
    this.#reads.set(read, { items, release, timer: this.#expiry(read) });
    const rest = { nodeId: this.#nodeId, read };
    return encodePiece({ ...header, ...counts, rest }, items.slice(0, length));
  }

  /** Returns the piece that follows the first `received` items. */
  next(read: number, received: number): Uint8Array {
    const pending = this.#reads.get(read);
    if (pending === undefined) return encodePiece({ ...EXPIRED }, []);
    pending.timer.cancel();
    const end = received + pieceLength(pending.items, received);
    const piece = encodePiece({ ok: true }, pending.items.slice(received, end));
    if (end >= pending.items.length) this.#forget(read);
    else pending.timer = this.#expiry(read);
    return piece;
  }

  #forget(read: number): void {
    this.#reads.get(read)?.release();
    this.#reads.delete(read);
  }

  #expiry(read: number): TimerHandle {
    return this.#clock.setTimer(READ_MANY_HOLD_MS, () => this.#forget(read));
  }
}

/**
 * Starts a read with `begin` and fetches its remaining pieces, restarting it on a loss until
 * `deadlineMs`. `inPlace` is the query's option of that name.
 */
export async function readAllPieces(
  clock: Clock,
  transport: Transport,
  begin: (timeoutMs: number) => Promise<ManyReadPiece | ReadManyResponse | Failure>,
  deadlineMs: number,
  inPlace = false,
): Promise<ReadManyResponse | Failure> {
  for (;;) {
    const leftMs = deadlineMs - clock.monotonicMs();
    if (leftMs <= 0) {
      return failure("unavailable", "none", "the complete response did not arrive in time");
    }
    const first = await begin(leftMs);
    if (!first.ok || !("items" in first)) return first;
    const items = await fetchRemainingPieces(clock, transport, first, deadlineMs, inPlace);
    if (items !== undefined) return assembleResponse(first, items);
  }
}

/** Fetches all items of a response. Returns undefined if a piece is lost. */
async function fetchRemainingPieces(
  clock: Clock,
  transport: Transport,
  first: ManyReadPiece,
  deadlineMs: number,
  inPlace: boolean,
): Promise<Items | undefined> {
  const { rest, keyCount, rangeCounts } = first;
  const total = rangeCounts.reduce((sum, count) => sum + count, keyCount);
  const items = [...first.items];
  while (items.length < total) {
    if (rest === undefined) return undefined;
    const budgetMs = deadlineMs - clock.monotonicMs();
    if (budgetMs <= 0) return undefined;
    const body = encodeNextRequest(rest.read, items.length);
    const result = await transport.request(rest.nodeId, body, budgetMs, true);
    const piece = result.kind === "responded"
      ? tryDecode((bytes) => decodePiece(bytes, inPlace), result.body)
      : undefined;
    if (piece === undefined || !piece.ok || piece.items.length === 0) return undefined;
    for (const item of piece.items) items.push(item);
  }
  return items.length === total ? items : undefined;
}
