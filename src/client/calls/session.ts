// Client session for exactly-once writes (Raft dissertation §6.3; `Pontoon-Session` in
// `docs/internals/private-api.md`).
//
// Each write gets a sequence number, by which the cluster recognizes a retry. Each attempt also
// acknowledges the sequence number up to which the cluster may discard cached results. Invariant: a
// sequence number is never acknowledged while its call may still be retried.

import { SESSION_WINDOW } from "../limits.ts";
import type { DeadlineTimer } from "./deadline_timer.ts";
import { IntrusiveList, ListNode } from "./intrusive_list.ts";

/** A write in flight in one partition. */
class OpenWrite extends ListNode {
  readonly sequence: number;
  readonly partition: number;

  constructor(sequence: number, partition: number) {
    super();
    this.sequence = sequence;
    this.partition = partition;
  }
}

/**
 * A write's registration in the session: one entry per partition, all with the same sequence
 * number.
 */
export type Ticket = readonly OpenWrite[];

/** Open writes of a partition. They are sorted, because sequence numbers are assigned in order. */
type Open = IntrusiveList<OpenWrite>;

export class Session {
  #id: string | undefined;
  readonly #deadlines: DeadlineTimer;
  readonly #open = new Map<number, Open>();
  #lastSequence = 0;
  /** Callbacks that wait for a partition's window to advance. */
  readonly #waiting = new Map<number, Set<() => void>>();

  /**
   * @param id Unique session ID of 32 lowercase hex digits. By default it is chosen on first use.
   */
  constructor(id: string | undefined, deadlines: DeadlineTimer) {
    this.#id = id;
    this.#deadlines = deadlines;
  }

  /** Assigns the next sequence number. Returns undefined if the window of any partition is full. */
  tryOpen(...partitions: readonly number[]): Ticket | undefined {
    const sequence = this.#lastSequence + 1;
    for (const partition of partitions) {
      const { first } = this.#openOf(partition);
      if (first !== undefined && sequence - first.sequence >= SESSION_WINDOW) return undefined;
    }
    return this.open(...partitions);
  }

  /** Assigns the next sequence number, even beyond the window. */
  open(...partitions: readonly number[]): Ticket {
    const sequence = ++this.#lastSequence;
    return partitions.map((partition) => {
      const write = new OpenWrite(sequence, partition);
      this.#openOf(partition).add(write);
      return write;
    });
  }

  /** Resolves when `tryOpen` is worth retrying, at the deadline, or when `signal` aborts. */
  whenMoved(
    partitions: readonly number[],
    deadlineMs: number,
    signal?: AbortSignal,
  ): Promise<void> {
    return new Promise((resolve) => {
      const end = () => {
        for (const partition of partitions) this.#waiting.get(partition)?.delete(end);
        cancel();
        resolve();
      };
      const cancel = this.#deadlines.limit(deadlineMs, signal, end);
      for (const partition of partitions) {
        const waiting = this.#waiting.get(partition) ?? new Set();
        this.#waiting.set(partition, waiting.add(end));
      }
    });
  }

  /** Marks a write as finished. It will not be retried, so it can be acknowledged. */
  close(ticket: Ticket): void {
    for (const write of ticket) {
      const { partition } = write;
      this.#openOf(partition).remove(write);
      const waiting = this.#waiting.get(partition);
      if (waiting === undefined) continue;
      this.#waiting.delete(partition);
      for (const resolve of waiting) resolve();
    }
  }

  get id(): string {
    return this.#id ??= randomId();
  }

  /**
   * Returns the write's sequence number, and the number up to which all writes in its partitions
   * have finished.
   */
  place(ticket: Ticket): readonly [sequence: number, acknowledged: number] {
    const [{ sequence }] = ticket;
    let acknowledged = sequence;
    for (const { partition } of ticket) {
      acknowledged = Math.min(acknowledged, this.#openOf(partition).first!.sequence);
    }
    return [sequence, acknowledged - 1];
  }

  /** Returns the `Pontoon-Session` header for an attempt. */
  header(ticket: Ticket): string {
    const [sequence, acknowledged] = this.place(ticket);
    const scope = ticket.length > 1 ? ";scope=all" : "";
    return `${this.id};seq=${sequence};ack=${acknowledged}${scope};quick`;
  }

  #openOf(partition: number): Open {
    let open = this.#open.get(partition);
    if (open === undefined) this.#open.set(partition, open = new IntrusiveList());
    return open;
  }
}

/** Returns 32 random hex digits. */
export function randomId(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}
