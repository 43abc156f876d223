// The fair queues in which requests wait at the admission gate for memory. Each resource has
// its own queue, so a blocked request does not delay the requests that could proceed.

import { FairQueue } from "./fair_queue.ts";
import type { Permit } from "./permit.ts";
import type { UploadBudget, UploadShare } from "./upload_budget.ts";

/** The part of a waiting request that decides its queue. */
interface Demand {
  readonly waiter: {
    readonly permit: Permit;
    readonly flow: unknown;
    readonly isWrite: boolean;
    readonly uploadBytes?: number;
  };
}

interface Lane<Item> {
  readonly queue: FairQueue<Item>;
  isOpen(): boolean;
}

export class MemoryQueues<Item extends Demand> {
  /** Number of requests in all queues. */
  length = 0;
  readonly #uploads: UploadBudget;
  readonly #isDelayingWrites: () => boolean;
  readonly #lanes: Lane<Item>[] = [];
  readonly #toRun = new Map<UploadShare, Lane<Item>>();
  readonly #toRead = new Map<UploadShare, Lane<Item>>();
  /** The lane of the writes without a large body. */
  readonly #toWrite: Lane<Item>;

  constructor(uploads: UploadBudget, isDelayingWrites: () => boolean) {
    this.#uploads = uploads;
    this.#isDelayingWrites = isDelayingWrites;
    for (const share of uploads.shares) {
      this.#toRun.set(share, this.#addLane(() => uploads.prepareRun(share)));
      this.#toRead.set(
        share,
        this.#addLane(() => !isDelayingWrites() && uploads.prepareRead(share)),
      );
    }
    this.#toWrite = this.#addLane(() => !isDelayingWrites());
  }

  #addLane(isOpen: () => boolean): Lane<Item> {
    const queue = new FairQueue<Item>(({ waiter }) => 1 + (waiter.uploadBytes ?? 0));
    const lane = { queue, isOpen };
    this.#lanes.push(lane);
    return lane;
  }

  /** Returns whether the flow has a request in any queue. */
  has(flow: unknown): boolean {
    return this.#lanes.some(({ queue }) => queue.has(flow));
  }

  /** Queues a request if it has to wait for memory, and returns whether it does. */
  pushIfBlocked(item: Item): boolean {
    const lane = this.#findLane(item);
    if (lane === undefined || lane.queue.length === 0 && lane.isOpen()) return false;
    lane.queue.push(item.waiter.flow, item);
    this.length++;
    return true;
  }

  #findLane({ waiter: { isWrite, permit, uploadBytes = 0 } }: Item): Lane<Item> | undefined {
    if (uploadBytes > 0) {
      return this.#toRead.get(this.#uploads.findShare(uploadBytes, permit.isTransaction));
    }
    const share = permit.pendingShare;
    if (share !== undefined) return this.#toRun.get(share);
    return isWrite && this.#isDelayingWrites() ? this.#toWrite : undefined;
  }

  /** Removes and yields the unblocked requests. Each must take its memory before the next. */
  *takeUnblocked(): Generator<Item> {
    for (const { queue, isOpen } of this.#lanes) {
      while (queue.length > 0 && isOpen()) {
        this.length--;
        yield queue.shift()!;
      }
    }
  }

  /** Removes and returns the requests that match. */
  extract(matches: (item: Item) => boolean): Item[] {
    const extracted = this.#lanes.flatMap(({ queue }) => queue.extract(matches));
    this.length -= extracted.length;
    return extracted;
  }
}
