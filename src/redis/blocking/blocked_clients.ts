// Wait queues for blocking commands such as BLPOP and XREAD BLOCK.
//
// All clients blocked on a key share one watch on the partition's history. Among clients that
// compete for elements, a change wakes only the first, which avoids a thundering herd. If its pop
// leaves elements, that write wakes the next client.
//
// Invariant: no lost wakeups. A client that is woken and leaves without retrying its command must
// wake the next one.

import { registerGauges } from "../../base/gauges.ts";
import type { NodeService } from "../../node/service.ts";
import type { Key } from "../../store/types.ts";
import { HistoryTailer, type HistoryTailerOptions } from "../push/history_tailer.ts";

export interface BlockedClientsOptions extends HistoryTailerOptions {
  readonly service: Pick<NodeService, "partitionOf" | "readMany" | "events">;
}

/** Description of a blocked command. */
export interface Waiter {
  readonly keys: readonly Key[];
  /**
   * Name of the queue whose clients compete for elements and are woken one at a time. Omitted for
   * pure readers.
   */
  readonly queue?: string;
  /** Whether the client is also woken when a key is deleted or expires. */
  readonly needsKeys?: boolean;
}

/** One blocked client's entry in the wait queues of its keys. */
export class WaitingClient {
  readonly queue: string | WaitingClient;
  readonly needsKeys: boolean;
  readonly #waitQueues: readonly WaitQueue[];
  #resolveWait: (() => void) | undefined;
  #isWoken = false;

  constructor(lines: readonly WaitQueue[], { queue, needsKeys }: Waiter) {
    this.queue = queue ?? this;
    this.needsKeys = needsKeys ?? false;
    this.#waitQueues = lines;
    for (const line of lines) line.enter(this);
  }

  /** Resolves when one of the keys may have received data since the last call. */
  async waitForWakeup(): Promise<void> {
    if (!this.#isWoken) await new Promise<void>((wake) => this.#resolveWait = wake);
    this.#isWoken = false;
  }

  /**
   * Removes the client from its queues. Call it exactly once; a pending `waitForWakeup` may then
   * never resolve. Set `leavesSomething` if elements may remain, so that the next client is woken.
   */
  leave({ leavesSomething }: { readonly leavesSomething: boolean }): void {
    for (const line of this.#waitQueues) line.leave(this);
    if (this.#isWoken || leavesSomething) {
      for (const line of this.#waitQueues) line.wakeFirst(this.queue);
    }
  }

  /** Whether the client is waiting and has not been woken yet. */
  get isIdle(): boolean {
    return this.#resolveWait !== undefined;
  }

  wake(): void {
    this.#isWoken = true;
    this.#resolveWait?.();
    this.#resolveWait = undefined;
  }
}

/** The clients blocked on one key, in FIFO order per queue. */
class WaitQueue {
  readonly #queues = new Map<WaitingClient["queue"], Set<WaitingClient>>();
  readonly #key: Key;
  readonly #options: BlockedClientsOptions;
  readonly #onEmpty: () => void;
  #follower: HistoryTailer | undefined;

  constructor(key: Key, options: BlockedClientsOptions, onEmpty: () => void) {
    this.#key = key;
    this.#options = options;
    this.#onEmpty = onEmpty;
  }

  enter(waiter: WaitingClient): void {
    const isFirst = this.#queues.size === 0;
    const waiters = this.#queues.get(waiter.queue);
    if (waiters !== undefined) return void waiters.add(waiter);
    this.#queues.set(waiter.queue, new Set([waiter]));
    if (isFirst) this.#follower = this.#follow();
    // Data may have arrived since the client's attempt, when its queue did not exist to be woken.
    else waiter.wake();
  }

  leave(waiter: WaitingClient): void {
    const waiters = this.#queues.get(waiter.queue);
    if (!waiters?.delete(waiter) || waiters.size > 0) return;
    this.#queues.delete(waiter.queue);
    if (this.#queues.size > 0) return;
    this.#onEmpty();
    this.#follower?.end();
  }

  /**
   * Wakes the first idle client of a queue. If all are retrying, the first one retries once more.
   */
  wakeFirst(queue: WaitingClient["queue"]): void {
    const waiters = this.#queues.get(queue);
    if (waiters === undefined) return;
    const [first] = waiters;
    const free = waiters.values().find(({ isIdle: isFree }) => isFree);
    (free ?? first).wake();
  }

  #wakeAllQueues(): void {
    for (const queue of [...this.#queues.keys()]) this.wakeFirst(queue);
  }

  /** Wakes all clients that must learn that the key no longer exists. */
  #wakeOnDeletion(): void {
    for (const waiters of this.#queues.values()) {
      for (const waiter of waiters) if (waiter.needsKeys) waiter.wake();
    }
  }

  /** Starts a watch that wakes clients for the key's current value and for every change. */
  #follow(): HistoryTailer {
    const key = this.#key;
    return new HistoryTailer(this.#options, {
      partition: this.#options.service.partitionOf(key),
      filter: { kind: "key", key },
      keys: [key],
      began: ([record]) => record === undefined ? this.#wakeOnDeletion() : this.#wakeAllQueues(),
      changed: (events) => {
        if (events.some(({ kind }) => kind === "put")) this.#wakeAllQueues();
        if (events.some(({ kind }) => kind !== "put")) this.#wakeOnDeletion();
      },
    });
  }
}

/** All blocked clients of this node. */
export class BlockedClients {
  readonly #options: BlockedClientsOptions;
  readonly #waitQueues = new Map<Key, WaitQueue>();

  constructor(options: BlockedClientsOptions) {
    this.#options = options;
    registerGauges(options.clock, { "keys with blocked clients": () => this.#waitQueues.size });
  }

  /**
   * Appends a client to the wait queues of its keys. Data that is already present also causes a
   * wakeup.
   */
  enter(waiter: Waiter): WaitingClient {
    return new WaitingClient(
      [...new Set(waiter.keys)].map((key) => this.#waitQueueFor(key)),
      waiter,
    );
  }

  #waitQueueFor(key: Key): WaitQueue {
    let line = this.#waitQueues.get(key);
    if (line === undefined) {
      line = new WaitQueue(key, this.#options, () => this.#waitQueues.delete(key));
      this.#waitQueues.set(key, line);
    }
    return line;
  }
}
