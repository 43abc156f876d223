// One budget for the data that clients transfer, in all frontends (invariant: connection-budget).
// It is a shared buffer with dynamic thresholds, as in a network switch (Choudhury and Hahne, 1998).
//
// | Use       | Holds                                    | When the budget is spent              |
// | --------- | ---------------------------------------- | ------------------------------------- |
// | uploads   | Request bodies and open transactions     | Further ones wait unread              |
// | responses | Responses, replies and events of watches | Further ones wait unbuilt             |
// | pushes    | Messages, which cannot be read again     | The last receivers are disconnected   |
//
// A response gets memory only if as much again stays free. Slow readers of large values therefore
// always leave room for smaller ones. One response at a time may overdraw the budget, in the order
// of arrival, so a response of any size gets its turn.
//
// The fixed memory of the connections themselves counts in `connection_budget.ts`.

import {
  CONNECTION_ALLOWANCE_BYTES,
  CONNECTIONS_SIZE_BYTES_MIN,
  RESPONSE_STALLED_MS_MAX,
  RESPONSE_YIELDS_MS,
} from "../base/limits.ts";

export type BudgetUse = "uploads" | "responses" | "pushes";

/** Fraction of the free memory that the budget takes. The rest is for copies and their garbage. */
const ROOM_SHARE = 1 / 3;
/** Fraction of its bound that the budget keeps on a full node. */
const BOUND_SHARE_MIN = 1 / 4;
/** Fraction of the budget that each use can count on, whatever the others hold. */
const USE_SHARE_MIN = 1 / 2;
/** Fraction of the bound that may be allocated before the guard looks for garbage. */
const CHURN_SHARE = 1 / 7;
/** Bytes handled between checks for young garbage. Handling them creates several times as much. */
const YOUNG_CHECK_BYTES = 128 * 1024;

/** Memory for one response, or for the replies of one connection. Only the budget changes it. */
export class Allotment {
  sizeBytes = 0;

  /** The allotments of one `client` take at most half of the budget. */
  constructor(readonly client?: string) {}
}

interface Waiter {
  readonly sizeBytes: number;
  /** The name of its queue. */
  readonly queueName: string;
  onGranted(): void;
}

export class BufferBudget {
  /** The memory guard's frequent check, which `countHandled` calls. */
  onHandled: (() => void) | undefined;
  /** Measures whether further growth may get the process killed. The memory guard sets it. */
  isProcessCritical = (): boolean => false;
  #sizeBytes: number;
  #headroomBytes = Infinity;
  /** The budget, or what responses still hold of an earlier, larger one. */
  #grantedBytes: number;
  readonly #boundBytes: number;
  readonly #announce: (sizeBytes: number) => void;
  /** Bytes held per use, excluding the overdraft. */
  readonly #heldBytes: Record<BudgetUse, number> = { uploads: 0, responses: 0, pushes: 0 };
  readonly #bytesByClient = new Map<string, number>();
  #overdraft: Allotment | undefined;
  /** The allotments that wait to grow, oldest first. */
  readonly #waiting = new Map<Allotment, Waiter>();
  /** The same, in one queue for each client and order of magnitude. */
  readonly #queues = new Map<string, Set<Allotment>>();
  /** A lower bound of the sizes that they wait for. */
  #wantedBytesMin = Infinity;
  #churnBytes = 0;
  #handledBytes = 0;

  /** `announce` asks the memory guard to make room for further allocations. */
  constructor(boundBytes: number, announce: (sizeBytes: number) => void = () => {}) {
    this.#sizeBytes = this.#grantedBytes = this.#boundBytes = boundBytes;
    this.#announce = announce;
  }

  /** The budget in effect, which is below its bound while the node has little free memory. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** Memory by which the process may still grow. */
  get headroomBytes(): number {
    return this.#headroomBytes;
  }

  /** Number of responses that wait for memory. */
  get waitingCount(): number {
    return this.#waiting.size;
  }

  /** Whether a response that does not fit has to wait. */
  get isOverdrawn(): boolean {
    return this.#overdraft !== undefined;
  }

  /** Whether the process has used up its headroom. */
  get isProcessFull(): boolean {
    return this.#headroomBytes <= 0;
  }

  /** Time for which a client may leave its output unread. It is short while others need memory. */
  get stalledMsMax(): number {
    const isContended = this.isProcessFull || this.#waiting.size > 0 ||
      this.measureFreeBytes("pushes") < 0;
    return isContended ? RESPONSE_YIELDS_MS : RESPONSE_STALLED_MS_MAX;
  }

  /** Returns what a use holds or has reserved. */
  measureBytes(use: BudgetUse): number {
    return this.#heldBytes[use] + (use === "responses" ? this.#overdraft?.sizeBytes ?? 0 : 0);
  }

  /** Returns how many bytes a use may hold, given the bytes that the other uses hold. */
  measureCapacityBytes(use: BudgetUse): number {
    const { uploads, responses, pushes } = this.#heldBytes;
    const othersBytes = uploads + responses + pushes - this.#heldBytes[use];
    return Math.max(this.#sizeBytes - othersBytes, USE_SHARE_MIN * this.#sizeBytes);
  }

  /** Returns how much more a use may take. It is negative if the use holds too much. */
  measureFreeBytes(use: BudgetUse): number {
    return this.measureCapacityBytes(use) - this.#heldBytes[use];
  }

  /** Returns whether memory that could not wait is so far over the budget that clients must go. */
  isOverrun(use: BudgetUse): boolean {
    const sizeBytes = use === "responses" ? this.#grantedBytes : this.#sizeBytes;
    return this.#heldBytes[use] > sizeBytes + CONNECTIONS_SIZE_BYTES_MIN / 2;
  }

  /** Receives the memory that is left for work in flight. */
  setRoom(roomBytes: number): void {
    const fittedBytes = Math.min(this.#boundBytes, ROOM_SHARE * roomBytes);
    this.#sizeBytes = Math.floor(Math.max(BOUND_SHARE_MIN * this.#boundBytes, fittedBytes));
    const keptBytes = Math.min(this.#grantedBytes, this.#heldBytes.responses);
    this.#grantedBytes = Math.max(this.#sizeBytes, keptBytes);
    this.#grantWaiting();
  }

  setHeadroom(sizeBytes: number): void {
    this.#headroomBytes = sizeBytes;
  }

  /** Records a change in the memory of uploads or pushes, whose owners apply the bounds. */
  count(use: "uploads" | "pushes", changeBytes: number): void {
    this.#heldBytes[use] += changeBytes;
    if (changeBytes < -CONNECTION_ALLOWANCE_BYTES) this.#grantWaiting();
    if (use !== "pushes" || changeBytes <= 0) return;
    // Behind a blocked write, nothing else tells the guard that messages pile up.
    this.countHandled(changeBytes);
    this.countChurn(changeBytes);
  }

  /**
   * Records a request, a log entry or a message. Between two ticks, the garbage of any of them can
   * grow V8's young generation beyond a small limit. Responses report only through `countChurn`,
   * because more frequent collections would copy the pages that they still hold.
   */
  countHandled(sizeBytes: number): void {
    if ((this.#handledBytes += sizeBytes) < YOUNG_CHECK_BYTES) return;
    this.#handledBytes = 0;
    this.onHandled?.();
  }

  /** Records an allocation that will soon be garbage. A crowd makes it faster than V8 collects it. */
  countChurn(sizeBytes: number): void {
    const stepBytes = CHURN_SHARE * this.#boundBytes;
    if ((this.#churnBytes += sizeBytes) < stepBytes) return;
    this.#churnBytes = 0;
    this.#announce(stepBytes);
  }

  /** Resizes an allotment if there is room, and returns whether there is. */
  tryResize(allotment: Allotment, sizeBytes: number): boolean {
    const mayResize = this.#mayResize(allotment, sizeBytes);
    if (mayResize) this.resize(allotment, sizeBytes);
    return mayResize;
  }

  /** Resizes an allotment to memory that is already in use, whether or not there is room. */
  resize(allotment: Allotment, sizeBytes: number): void {
    const beforeBytes = allotment.sizeBytes;
    if (sizeBytes === beforeBytes) return;
    this.#assign(allotment, sizeBytes);
    if (sizeBytes < beforeBytes) this.#grantWaiting();
  }

  /** Grows an allotment when its turn comes, after `tryResize` has failed. */
  wait(allotment: Allotment, sizeBytes: number, onGranted: () => void): void {
    this.#endWait(allotment);
    const queueName = `${Math.clz32(sizeBytes)} ${allotment.client}`;
    // Reach: RESPONSES_SIZE_BYTES_MAX
    this.#waiting.set(allotment, { sizeBytes, queueName, onGranted });
    this.#queues.set(queueName, (this.#queues.get(queueName) ?? new Set()).add(allotment));
    this.#wantedBytesMin = Math.min(this.#wantedBytesMin, sizeBytes);
  }

  /** Frees an allotment, and cancels its wait. */
  release(allotment: Allotment): void {
    this.#endWait(allotment);
    this.resize(allotment, 0);
  }

  #endWait(allotment: Allotment): void {
    const waiter = this.#waiting.get(allotment);
    if (waiter === undefined) return;
    this.#waiting.delete(allotment);
    const queue = this.#queues.get(waiter.queueName)!;
    queue.delete(allotment);
    if (queue.size === 0) this.#queues.delete(waiter.queueName);
  }

  #mayResize(allotment: Allotment, sizeBytes: number): boolean {
    return sizeBytes <= allotment.sizeBytes || this.#overdraft === undefined ||
      this.#overdraft === allotment || this.#fits(allotment, sizeBytes);
  }

  /** Returns whether as much would stay free as the allotment's client then holds. */
  #fits(allotment: Allotment, sizeBytes: number): boolean {
    const { client } = allotment;
    const countedBytes = allotment === this.#overdraft ? 0 : allotment.sizeBytes;
    const ownBytes = client === undefined ? countedBytes : this.#bytesByClient.get(client) ?? 0;
    return ownBytes + 2 * (sizeBytes - countedBytes) <= this.measureFreeBytes("responses");
  }

  /** Sets the size of an allotment, which becomes or stays the overdraft if that does not fit. */
  #assign(allotment: Allotment, sizeBytes: number): void {
    const wasOverdraft = this.#overdraft === allotment;
    const mayOverdraw = wasOverdraft ||
      this.#overdraft === undefined && sizeBytes > allotment.sizeBytes;
    const isOverdraft = mayOverdraw && sizeBytes > 0 && !this.#fits(allotment, sizeBytes);
    if (mayOverdraw) this.#overdraft = isOverdraft ? allotment : undefined;
    const changeBytes = (isOverdraft ? 0 : sizeBytes) - (wasOverdraft ? 0 : allotment.sizeBytes);
    allotment.sizeBytes = sizeBytes;
    this.#heldBytes.responses += changeBytes;
    const { client } = allotment;
    if (client === undefined) return;
    const ownBytes = (this.#bytesByClient.get(client) ?? 0) + changeBytes;
    if (ownBytes === 0) this.#bytesByClient.delete(client);
    else this.#bytesByClient.set(client, ownBytes);
  }

  #grantWaiting(): void {
    // An overdraft that fits by now makes way for the next.
    if (this.#overdraft !== undefined) this.#assign(this.#overdraft, this.#overdraft.sizeBytes);
    if (this.#waiting.size === 0) return;
    this.#grantInOrder(this.#waiting.keys());
    let wantedBytesMin = Infinity;
    for (const queue of this.#queues.values()) {
      if (this.measureFreeBytes("responses") < 2 * this.#wantedBytesMin) return;
      wantedBytesMin = Math.min(wantedBytesMin, this.#grantInOrder(queue));
    }
    // A queue holds sizes down to half of its first.
    this.#wantedBytesMin = wantedBytesMin / 2;
  }

  /** Grants waiting allotments up to the first that does not fit, and returns what that wants. */
  #grantInOrder(allotments: Iterable<Allotment>): number {
    for (const allotment of allotments) {
      const { sizeBytes, onGranted } = this.#waiting.get(allotment)!;
      if (!this.#mayResize(allotment, sizeBytes)) return sizeBytes;
      this.#endWait(allotment);
      this.#assign(allotment, Math.max(sizeBytes, allotment.sizeBytes));
      // The response that has made room is garbage now, even if none of it was sent.
      this.countChurn(sizeBytes);
      onGranted();
    }
    return Infinity;
  }
}
