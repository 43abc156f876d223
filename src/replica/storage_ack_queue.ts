// FIFO queue that delivers storage acknowledgements to the Raft core in request order.
//
// A snapshot request completes only when its state is loaded, so later entries can become durable
// first. If the core saw their acknowledgement first, it would drop them from its unstable log and
// conclude that the log ends at the snapshot.

import type { Message } from "../raft/mod.ts";

interface StorageRequest {
  readonly responses: readonly Message[];
  isDone: boolean;
}

export class StorageAckQueue {
  readonly #deliver: (responses: readonly Message[]) => void;
  /** Durable requests awaiting delivery, oldest first. *Invariant:* the first is not complete. */
  readonly #pending: StorageRequest[] = [];

  constructor(deliver: (responses: readonly Message[]) => void) {
    this.#deliver = deliver;
  }

  /** Adds a request that is durable and complete. */
  done(responses: readonly Message[]): void {
    if (this.#pending.length === 0) this.#deliver(responses);
    else this.#pending.push({ responses, isDone: true });
  }

  /**
   * Adds a request that is durable but incomplete. Call the returned function once to complete it.
   */
  begin(responses: readonly Message[]): () => void {
    const order = { responses, isDone: false };
    this.#pending.push(order);
    return () => {
      order.isDone = true;
      while (this.#pending[0]?.isDone) this.#deliver(this.#pending.shift()!.responses);
    };
  }
}
