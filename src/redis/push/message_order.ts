// A reorder buffer that restores the commit order of pub/sub messages (invariant:
// messages-in-commit-order). Each node broadcasts the messages of its own clients' transactions
// once it learns of their commits, so the broadcasts of different nodes overtake each other.
//
// A commit numbers its messages in every partition that it writes (`store/receipts.ts`):
//
// 1. In each partition, a group of messages waits until all lower numbers have arrived.
// 2. It then joins one FIFO queue for each key that it has written there. It has joined the queue
//    of its connection on arrival.
// 3. It is delivered when it is at the head of all its queues.
//
// The numbers alone would not do. Two transactions without a common key can commit in opposite
// orders in two partitions, and would then wait for each other.
//
// A number never arrives if its sender has failed, so no group waits longer than
// `MESSAGE_ORDER_WAIT_MS`. A group that arrives after its successors is delivered immediately.
//
// A node that has just started has missed the earlier numbers. It asks its peers which numbers have
// already been broadcast, and does not wait for those.

import { registerGauges } from "../../base/gauges.ts";
import type { PartitionId } from "../../base/ids.ts";
import { MESSAGE_ORDER_WAIT_MS, REDIS_HELD_MESSAGES_SIZE_BYTES_MAX } from "../../base/limits.ts";
import type { Clock, TimerHandle } from "../../platform/ports.ts";

/** The position of a group of messages in one partition. Sent as JSON: do not rename. */
export interface Position {
  readonly partition: PartitionId;
  readonly number: number;
  /** Whether the group with the previous number may still be in flight. */
  readonly follows: boolean;
  /** Hashes of the keys that the commit has written in the partition. */
  readonly keyHashes: readonly number[];
}

/** The messages of one commit, or a part of them. */
export interface MessageGroup {
  /** ID of the connection that has published them. */
  readonly clientId: number;
  readonly positions: readonly Position[];
  readonly sizeBytes: number;
  deliver(): void;
}

interface Held {
  readonly group: MessageGroup;
  readonly untilMs: number;
  /** Names of the queues that it has joined. */
  readonly queues: string[];
  /** Number of partitions in which it still waits for a lower number. */
  gapCount: number;
}

/** For each partition, the lowest number that a node still expects. Sent as JSON. */
export type NextNumbers = readonly (readonly [PartitionId, number])[];

interface Sequence {
  /** Time until which a gap may stem from the node's start, if the first group had one. */
  joiningUntilMs?: number;
  /** Lowest number that has not arrived, and has not been given up. */
  next: number;
  /** The groups with higher numbers. */
  readonly early: Map<number, { readonly held: Held; readonly position: Position }>;
}

/** Estimated memory of a held group, and of each of its queues. */
const OVERHEAD_BYTES = 256;

export class MessageOrder {
  readonly #clock: Clock;
  readonly #sequences = new Map<PartitionId, Sequence>();
  readonly #queues = new Map<string, Set<Held>>();
  /** All groups that wait, in the order of arrival. */
  readonly #held = new Set<Held>();
  /** The groups that may have become deliverable. */
  readonly #candidates = new Set<Held>();
  #heldBytes = 0;
  #timer: TimerHandle | undefined;
  readonly #askPeers: (() => Promise<NextNumbers>) | undefined;
  #isAsking = false;
  #hasNewGap = false;

  /** `askPeers` resolves with the result of `listNext` at all other nodes. */
  constructor(clock: Clock, askPeers?: () => Promise<NextNumbers>) {
    this.#askPeers = askPeers;
    this.#clock = clock;
    registerGauges(clock, {
      "held messages": () => this.#held.size,
      "bytes of held messages": () => this.#heldBytes,
    });
  }

  /** Number of groups that wait. */
  get heldCount(): number {
    return this.#held.size;
  }

  /** Delivers a group now, or once its predecessors have been delivered. */
  add(group: MessageGroup): void {
    const { clientId, positions } = group;
    const isNext = ({ partition, number, follows }: Position) =>
      !follows || number === this.#getSequence(partition).next;
    if (this.#held.size === 0 && positions.every(isNext)) {
      for (const { partition, number } of positions) this.#getSequence(partition).next = number + 1;
      return group.deliver();
    }
    const untilMs = this.#clock.monotonicMs() + MESSAGE_ORDER_WAIT_MS;
    const held: Held = { group, untilMs, queues: [], gapCount: positions.length };
    this.#held.add(held);
    this.#heldBytes += measureBytes(group);
    this.#enqueue(held, `client ${clientId}`);
    for (const position of positions) this.#insert(held, position);
    this.#candidates.add(held);
    this.#deliverReady();
    this.#endWaits();
  }

  listNext(): NextNumbers {
    return Array.from(this.#sequences, ([partition, { next }]) => [partition, next]);
  }

  /** Skips the numbers that the peers have received and that are not in flight to this node. */
  async #skipMissed(): Promise<void> {
    this.#hasNewGap = true;
    if (this.#isAsking || this.#askPeers === undefined) return;
    for (this.#isAsking = true; this.#hasNewGap;) {
      this.#hasNewGap = false;
      const broadcast = await this.#askPeers();
      // A second round trip to every sender outlasts the broadcasts that are in flight.
      await this.#askPeers();
      for (const [partition, next] of broadcast) {
        const sequence = this.#sequences.get(partition);
        if (sequence !== undefined && this.#isJoining(sequence)) this.#skipTo(sequence, next);
      }
      this.#deliverReady();
      this.#endWaits();
    }
    this.#isAsking = false;
  }

  #isJoining({ joiningUntilMs = -Infinity, early }: Sequence): boolean {
    return early.size > 0 && this.#clock.monotonicMs() < joiningUntilMs;
  }

  #getSequence(partition: PartitionId): Sequence {
    let sequence = this.#sequences.get(partition);
    if (sequence === undefined) {
      this.#sequences.set(partition, sequence = { next: 1, early: new Map() });
    }
    return sequence;
  }

  #insert(held: Held, position: Position): void {
    const { partition, number, follows } = position;
    const sequence = this.#getSequence(partition);
    if (!follows) {
      this.#skipTo(sequence, number);
      // The numbers go back if an operator has recovered the partition from an older state.
      sequence.next = number;
    }
    if (number < sequence.next || sequence.early.has(number)) return void held.gapCount--;
    sequence.early.set(number, { held, position });
    this.#advance(sequence);
    // The peers connect one by one, so further gaps may follow the first.
    if (sequence.next === 1) sequence.joiningUntilMs ??= held.untilMs;
    if (this.#isJoining(sequence)) void this.#skipMissed();
  }

  /** Gives up the missing numbers below `end`. */
  #skipTo(sequence: Sequence, end: number): void {
    if (end <= sequence.next) return;
    const arrived = [...sequence.early.keys()].filter((number) => number < end);
    for (const number of arrived.sort((a, b) => a - b)) this.#release(sequence, number);
    sequence.next = end;
    this.#advance(sequence);
  }

  #advance(sequence: Sequence): void {
    while (sequence.early.has(sequence.next)) this.#release(sequence, sequence.next++);
  }

  /** Moves a group from its partition's sequence into the queues of its keys. */
  #release({ early }: Sequence, number: number): void {
    const { held, position } = early.get(number)!;
    early.delete(number);
    held.gapCount--;
    for (const hash of position.keyHashes) this.#enqueue(held, `${position.partition} ${hash}`);
    this.#candidates.add(held);
  }

  #enqueue(held: Held, name: string): void {
    this.#queues.set(name, (this.#queues.get(name) ?? new Set<Held>()).add(held));
    held.queues.push(name);
  }

  #findHead(name: string): Held | undefined {
    return this.#queues.get(name)?.values().next().value;
  }

  #deliverReady(): void {
    // The iteration also visits the candidates that a delivery adds.
    for (const held of this.#candidates) {
      this.#candidates.delete(held);
      const isFirst = held.queues.every((name) => this.#findHead(name) === held);
      if (held.gapCount === 0 && isFirst) this.#deliver(held);
    }
  }

  #deliver(held: Held): void {
    this.#held.delete(held);
    this.#heldBytes -= measureBytes(held.group);
    for (const name of held.queues) {
      this.#queues.get(name)?.delete(held);
      const head = this.#findHead(name);
      if (head === undefined) this.#queues.delete(name);
      else this.#candidates.add(head);
    }
    held.group.deliver();
  }

  /** Delivers the oldest groups while they are overdue or take too much memory. */
  #endWaits(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const held of this.#held) {
      if (held.untilMs <= nowMs || this.#heldBytes > REDIS_HELD_MESSAGES_SIZE_BYTES_MAX) {
        this.#force(held);
        continue;
      }
      this.#timer ??= this.#clock.setTimer(held.untilMs - nowMs, () => {
        this.#timer = undefined;
        this.#endWaits();
      });
      return;
    }
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Delivers a group after those of its predecessors that have arrived, depth first. */
  #force(overdue: Held): void {
    const path = [overdue];
    const visited = new Set(path);
    while (path.length > 0) {
      const held = path.at(-1)!;
      for (const { partition, number } of held.group.positions) {
        const sequence = this.#getSequence(partition);
        if (sequence.early.get(number)?.held === held) this.#skipTo(sequence, number);
      }
      this.#deliverReady();
      const ahead = this.#held.has(held)
        ? held.queues.map((name) => this.#findHead(name)!).find((head) => !visited.has(head))
        : undefined;
      if (ahead !== undefined) visited.add(ahead);
      if (ahead !== undefined) path.push(ahead);
      // Only a collision of hashes leaves a group waiting here, in a cycle.
      else if (this.#held.has(path.pop()!)) this.#deliver(held);
    }
    this.#deliverReady();
  }
}

function measureBytes({ sizeBytes, positions }: MessageGroup): number {
  const queueCount = positions.reduce((sum, { keyHashes }) => sum + keyHashes.length, 1);
  return sizeBytes + (1 + queueCount) * OVERHEAD_BYTES;
}
