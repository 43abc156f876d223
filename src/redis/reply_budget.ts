// Backpressure for the large replies of all Redis connections. The size of a reply is known only
// once its values have been read, and they then stay in memory until the client has taken them.
// A read that turns out to be large therefore waits here for its turn, and is then repeated.

import {
  READ_SIZE_BYTES_MAX,
  REDIS_READ_RESULTS_SIZE_BYTES_MAX,
  REDIS_REQUEST_SIZE_BYTES_MAX,
  RESPONSE_YIELDS_MS,
} from "../base/limits.ts";
import { fitToRoom } from "../node/api/response_budget.ts";
import type { Claim, MemoryHolder, MemoryLedger } from "../node/memory_ledger.ts";
import type { Clock } from "../platform/ports.ts";
import type { LargeReads } from "./keyspace/keyspace_results.ts";

/** Fraction of the budget that a read may take without waiting for its turn. */
const PROMPT_SHARE = 1 / 16;

interface Replier {
  /** Size of its unsent replies. */
  readonly replyBytes: number;
  stalledMs(nowMs: number): number;
  close(): void;
}

export class ReplyBudget implements MemoryHolder, LargeReads {
  readonly #clock: Clock;
  readonly #ledger: MemoryLedger;
  readonly #listRepliers: () => Iterable<Replier>;
  #sizeBytesMax: number;
  /** Size of the unsent replies, and of the largest value for each read that has its turn. */
  #heldBytes = 0;
  readonly #waiting: (() => void)[] = [];

  constructor(clock: Clock, ledger: MemoryLedger, listRepliers: () => Iterable<Replier>) {
    this.#clock = clock;
    this.#ledger = ledger;
    this.#listRepliers = listRepliers;
    this.#sizeBytesMax = ledger.getBoundBytes("responses");
    ledger.register("responses", this);
  }

  get promptBytesMax(): number {
    const shareBytes = this.#hasRoom ? Math.floor(PROMPT_SHARE * this.#sizeBytesMax) : 0;
    return Math.min(READ_SIZE_BYTES_MAX, Math.max(REDIS_READ_RESULTS_SIZE_BYTES_MAX, shareBytes));
  }

  get #hasRoom(): boolean {
    return this.#heldBytes < REDIS_READ_RESULTS_SIZE_BYTES_MAX ||
      this.#heldBytes + REDIS_REQUEST_SIZE_BYTES_MAX <= this.#sizeBytesMax;
  }

  async runInTurn(read: () => Promise<void>): Promise<void> {
    await new Promise<void>((start) => {
      this.#waiting.push(start);
      this.#startWaiting();
    });
    this.#ledger.announce(REDIS_REQUEST_SIZE_BYTES_MAX);
    await read();
    // By the next turn of the event loop, the connection has counted the reply.
    this.#clock.defer(() => this.count(-REDIS_REQUEST_SIZE_BYTES_MAX));
  }

  /** Records a change in the size of the unsent replies. */
  count(differenceBytes: number): void {
    this.#heldBytes += differenceBytes;
    if (differenceBytes < 0) this.#startWaiting();
  }

  #startWaiting(): void {
    while (this.#waiting.length > 0 && this.#hasRoom) {
      this.#heldBytes += REDIS_REQUEST_SIZE_BYTES_MAX;
      this.#waiting.shift()!();
    }
  }

  /** Disconnects the clients that stop reading their replies while other reads wait. */
  closeStalledIfContended(): void {
    if (this.#waiting.length > 0) { for (const claim of [...this.listClaims()]) claim.revoke(); }
  }

  measureBytes(): number {
    return this.#heldBytes;
  }

  /** Lists the replies of which their clients have read nothing for `RESPONSE_YIELDS_MS`. */
  *listClaims(): Generator<Claim> {
    if (this.#heldBytes < REDIS_READ_RESULTS_SIZE_BYTES_MAX) return;
    const nowMs = this.#clock.monotonicMs();
    for (const replier of this.#listRepliers()) {
      const sizeBytes = replier.replyBytes;
      if (sizeBytes === 0 || replier.stalledMs(nowMs) < RESPONSE_YIELDS_MS) continue;
      yield { sizeBytes, reader: "stalled", revoke: () => replier.close() };
    }
  }

  setRoom(roomBytes: number): void {
    this.#sizeBytesMax = fitToRoom(this.#ledger.getBoundBytes("responses"), roomBytes);
    this.#startWaiting();
  }
}
