// Admission control for work whose memory is known only as it runs, such as a script. The work
// declares what it is about to allocate, and every few MiB the memory guard measures the process.
// All such work thus draws on one real headroom, whatever each has estimated (invariant:
// sizes-before-work).

import { estimateParsedBytes } from "../base/binary_safe_json.ts";
import { MEMORY_ANNOUNCED_SHARE_MIN, REDIS_UNSCANNED_LENGTH_MAX } from "../base/limits.ts";
import type { MemoryLedger } from "../node/memory_ledger.ts";
import { OverBudget } from "../redis_data/budget.ts";
import { ErrorReply } from "../redis_data/resp/reply.ts";

const NO_HEADROOM = new ErrorReply(
  "ERR the request needs more memory than this node has free; nothing was done",
);

const USUAL_EXPANSION = 8;

/** The allocations of one request. A request that stays small is never rejected. */
export class HeadroomMeter {
  readonly #ledger: Pick<MemoryLedger, "maxBytes" | "announce"> | undefined;
  #unmeasuredBytes = 0;

  constructor(ledger: Pick<MemoryLedger, "maxBytes" | "announce"> | undefined) {
    this.#ledger = ledger;
  }

  /** Starts the next request. */
  reset(): void {
    this.#unmeasuredBytes = 0;
  }

  /** Returns whether `sizeBytes` fit now, and leave room for the `laterBytes` that must follow. */
  take(sizeBytes: number, laterBytes = 0): boolean {
    const stepBytes = MEMORY_ANNOUNCED_SHARE_MIN * (this.#ledger?.maxBytes ?? Infinity);
    // Half a step leaves room for the garbage that accompanies the declared memory.
    if ((this.#unmeasuredBytes += sizeBytes) < stepBytes / 2) return true;
    if (!this.#ledger!.announce(stepBytes + sizeBytes + laterBytes)) return false;
    this.reset();
    return true;
  }

  /** Works like `take`, but throws `OverBudget` if the memory does not fit. */
  require(sizeBytes: number, laterBytes = 0): void {
    if (!this.take(sizeBytes, laterBytes)) throw new OverBudget(NO_HEADROOM);
  }

  /** Requires the memory for decoding a JSON document, which can be fifty times its size. */
  requireParsed(document: string): void {
    const isShort = document.length <= REDIS_UNSCANNED_LENGTH_MAX;
    this.require(isShort ? USUAL_EXPANSION * document.length : estimateParsedBytes(document));
  }
}
