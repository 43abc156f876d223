// Admission control for HTTP connections. A node serves as many as it has memory for
// (`node/connection_budget.ts`). A further connection replaces the least recently used idle one.
// If none is idle, it waits unread, which takes almost no memory. The hosts of waiting connections
// take turns, and responses meanwhile ask their clients to close.

import { HTTP_CONNECTIONS_WAITING_MAX } from "../base/limits.ts";
import { FairQueue } from "../node/admission/fair_queue.ts";
import type { ConnectionBudget } from "../node/connection_budget.ts";
import { Ticker } from "../node/ticker.ts";
import type { Clock, HttpSocket } from "../platform/ports.ts";

/** Memory of a connection with a request in flight. */
const SOCKET_BYTES = 48 * 1024;
/** Number of connections up to which a host is no crowd, and need not wait behind one. */
const FEW_COUNT = 16;
/** Idle time is counted in sweeps, because a busy node may not have read a request yet. */
const SWEEP_MS = 250;
/**
 * Number of sweeps without a request after which a connection is idle. A request fails if it crosses
 * the close, so this outlasts the 4 to 5 s for which Node.js and httpx reuse a connection.
 */
const IDLE_SWEEPS = 24;
/** Number of sweeps that a client has for its first request, which it would not retry. */
const SILENT_SWEEPS = 120;

interface Entry {
  readonly socket: HttpSocket;
  readonly acceptedSweep: number;
  /** The last sweep that found the connection in use, and its number of requests then. */
  usedSweep: number;
  startedCount: number;
}

function isInUse({ socket, startedCount }: Entry): boolean {
  return socket.inFlightCount > 0 || socket.startedCount !== startedCount;
}

export class SocketPool {
  readonly #budget: ConnectionBudget;
  readonly #served = new Set<Entry>();
  readonly #countsByHost = new Map<string, number>();
  readonly #waiting = new FairQueue<Entry>(() => 1);
  readonly #sweeper: Ticker;
  #sweepCount = 0;
  /** The connections that the last sweep found idle, the least recently used last. */
  #idle: Entry[] = [];

  constructor(clock: Pick<Clock, "setTimer">, budget: ConnectionBudget) {
    this.#budget = budget;
    this.#sweeper = new Ticker(clock, SWEEP_MS, () => this.#sweep());
  }

  /** Serves a new connection now or in its turn. */
  admit(socket: HttpSocket): void {
    const entry = { socket, acceptedSweep: this.#sweepCount, usedSweep: 0, startedCount: 0 };
    const isFew = (this.#countsByHost.get(socket.host) ?? 0) < FEW_COUNT;
    if (isFew && this.#budget.mayAccept(SOCKET_BYTES, true)) return void this.#serve(entry);
    if (this.#waiting.length >= HTTP_CONNECTIONS_WAITING_MAX) return socket.close();
    this.#waiting.push(socket.host, entry);
    this.#serveWaiting();
  }

  async #serve(entry: Entry): Promise<void> {
    entry.usedSweep = this.#sweepCount;
    this.#served.add(entry);
    this.#count(entry.socket.host, 1);
    this.#budget.countChurn(SOCKET_BYTES);
    await entry.socket.serve();
    this.#release(entry);
    this.#serveWaiting();
  }

  #release(entry: Entry): void {
    if (this.#served.delete(entry)) this.#count(entry.socket.host, -1);
  }

  #count(host: string, change: 1 | -1): void {
    this.#budget.socketBytes += change * SOCKET_BYTES;
    const count = (this.#countsByHost.get(host) ?? 0) + change;
    if (count === 0) this.#countsByHost.delete(host);
    else this.#countsByHost.set(host, count);
  }

  #serveWaiting(): void {
    const budget = this.#budget;
    while (this.#waiting.length > 0 && this.#makeRoom()) void this.#serve(this.#waiting.shift()!);
    budget.isCrowded = this.#waiting.length > 0;
    // The sweeps start early, so that the idle connections are known when the pool is full.
    const isHalfFull = this.#served.size > 0 && !budget.mayAccept(budget.socketBytes);
    if (budget.isCrowded || isHalfFull) return this.#sweeper.start();
    this.#sweeper.stop();
    this.#idle = [];
  }

  /** Closes idle connections until a further connection fits, and returns whether it does. */
  #makeRoom(): boolean {
    while (!this.#budget.mayAccept(SOCKET_BYTES)) {
      const entry = this.#idle.pop();
      if (entry === undefined) return false;
      if (isInUse(entry)) continue;
      entry.socket.close();
      this.#release(entry);
    }
    return true;
  }

  /** Finds the idle connections. */
  #sweep(): void {
    const sweep = ++this.#sweepCount;
    const idle: Entry[] = [];
    for (const entry of this.#served) {
      if (isInUse(entry)) entry.usedSweep = sweep;
      entry.startedCount = entry.socket.startedCount;
      const isNew = entry.startedCount === 0 && sweep - entry.acceptedSweep < SILENT_SWEEPS;
      if (!isNew && sweep - entry.usedSweep >= IDLE_SWEEPS) idle.push(entry);
    }
    this.#idle = idle.sort((a, b) => b.usedSweep - a.usedSweep);
    this.#serveWaiting();
    // This drops the queue's references to the connections that have left it.
    this.#waiting.extract(() => false);
  }
}
