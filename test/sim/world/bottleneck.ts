// One direction of a link with a bandwidth. It carries one segment at a time, and the flows that
// have data take turns, as TCP connections roughly do. A flow's backlog waits at its sender.

import type { Scheduler } from "./clock.ts";

/** Size of a segment. A real packet is smaller, but each segment costs two events. */
const SEGMENT_BYTES = 8 * 1024;
/** Size of the headers that accompany 1,448 bytes or fewer. */
const PACKET = { payloadBytes: 1448, headerBytes: 66 };

/** Callback for each part `[start, end)` of a write, when its last byte has entered the wire. */
export type OnSegment = (start: number, end: number) => void;

interface Write {
  readonly sizeBytes: number;
  readonly onSegment: OnSegment;
  sentBytes: number;
}

export class Bottleneck {
  /** Total size of the segments that have crossed, without headers. */
  crossedBytes = 0;
  readonly #scheduler: Scheduler;
  #bytesPerMs: number;
  /** The backlog of each flow, in the order of their turns. */
  readonly #flows = new Map<object, Write[]>();
  #isBusy = false;
  #isCut = false;

  constructor(scheduler: Scheduler, bytesPerSecond: number) {
    this.#scheduler = scheduler;
    this.#bytesPerMs = bytesPerSecond / 1000;
  }

  /** Queues a write behind the flow's earlier writes. An empty write has one empty segment. */
  send(flow: object, sizeBytes: number, onSegment: OnSegment): void {
    this.#flows.getOrInsert(flow, []).push({ sizeBytes, onSegment, sentBytes: 0 });
    this.#next();
  }

  /** Returns whether some of the flow's bytes have not crossed yet. */
  holds(flow: object): boolean {
    return this.#flows.has(flow);
  }

  /** Changes the bandwidth from the next segment on. */
  setRate(bytesPerSecond: number): void {
    this.#bytesPerMs = bytesPerSecond / 1000;
  }

  /** Discards the flow's backlog, as a reset of its connection does. */
  drop(flow: object): void {
    this.#flows.delete(flow);
  }

  /** Stops or resumes the link. The flows keep their backlogs. */
  setCut(isCut: boolean): void {
    this.#isCut = isCut;
    this.#next();
  }

  #next(): void {
    if (this.#isBusy || this.#isCut || this.#flows.size === 0) return;
    const [[flow, writes]] = this.#flows;
    const [write] = writes;
    const start = write.sentBytes;
    const end = write.sentBytes = Math.min(write.sizeBytes, start + SEGMENT_BYTES);
    if (end === write.sizeBytes) writes.shift();
    const packetCount = Math.max(1, Math.ceil((end - start) / PACKET.payloadBytes));
    const wireBytes = end - start + packetCount * PACKET.headerBytes;
    this.#isBusy = true;
    this.#scheduler.schedule(wireBytes / this.#bytesPerMs, () => {
      this.#isBusy = false;
      this.crossedBytes += end - start;
      const backlog = this.#flows.get(flow);
      this.#flows.delete(flow);
      if (backlog?.length) this.#flows.set(flow, backlog);
      write.onSegment(start, end);
      this.#next();
    });
  }
}
