// Sizes a series of transfers, such as the pages of a listing, so that each completes in a target
// time. Like a congestion window, the size starts small and follows the measured rate.
//
// A small transfer measures latency rather than bandwidth. So a transfer that meets its target can
// only raise the rate, and only a transfer that misses its target lowers the rate.

import { TRANSFER_SIZE_BYTES_MIN } from "../limits.ts";

/**
 * Greatest ratio of a transfer's size to the size that was measured. A link may pass a short burst
 * far above its rate.
 */
const GROWTH_MAX = 16;
/** Greatest number of parts into which concurrent transfers divide the initial size. */
const INITIAL_SHARES_MAX = 4;

/** A transfer in flight. */
export interface SizedTransfer {
  /** Returns the size at which the transfer should end, given the others that are in flight now. */
  chooseSizeBytes(): number;
  /**
   * Records the end of the transfer, also after a failure. `movingMs` is the part of its duration
   * in which bytes were moving, if that is known.
   */
  end(sizeBytes: number, movingMs?: number): void;
}

/** What is known about the link to one peer. */
interface Measurement {
  /** Rate of one transfer. */
  readonly bytesPerMs: number;
  /** Number of transfers that were in flight at that rate. */
  readonly sharerCount: number;
  /** Whether a transfer has missed its target. Until then, the initial size is the least. */
  readonly isNarrow: boolean;
}

const UNMEASURED: Measurement = { bytesPerMs: 0, sharerCount: 1, isNarrow: false };

/** Returns the bytes per millisecond that each of `count` concurrent transfers can expect. */
function estimateRate({ bytesPerMs, sharerCount }: Measurement, count: number): number {
  return bytesPerMs * Math.min(1, sharerCount / count);
}

export class TransferSizer {
  readonly #initialSizeBytes: number;
  /** Measurements by peer, because one peer may be near and another far. */
  readonly #measurements = new WeakMap<object, Measurement>();
  /** Number of transfers in flight with any peer, all of which may share a link. */
  #openCount = 0;

  constructor(initialSizeBytes: number) {
    this.#initialSizeBytes = initialSizeBytes;
  }

  begin(targetMs: number, peer: object = this): SizedTransfer {
    const startedMs = performance.now();
    const find = () => this.#measurements.get(peer) ?? UNMEASURED;
    let sharerCount = ++this.#openCount;
    return {
      chooseSizeBytes: () => {
        sharerCount = this.#openCount;
        const sizeBytesMin = find().isNarrow
          ? TRANSFER_SIZE_BYTES_MIN
          : this.#initialSizeBytes / Math.min(sharerCount, INITIAL_SHARES_MAX);
        return Math.ceil(Math.max(sizeBytesMin, targetMs * estimateRate(find(), sharerCount)));
      },
      end: (sizeBytes, movingMs) => {
        sharerCount = Math.max(sharerCount, this.#openCount--);
        const durationMs = performance.now() - startedMs;
        const isLate = (movingMs ?? durationMs) > targetMs;
        const bytesPerMs = sizeBytes / Math.max(durationMs, targetMs / GROWTH_MAX);
        if (!isLate && bytesPerMs <= estimateRate(find(), sharerCount)) return;
        const isNarrow = isLate || find().isNarrow;
        this.#measurements.set(peer, { bytesPerMs, sharerCount, isNarrow });
      },
    };
  }
}
