// Admission control for HTTP connections. A node serves as many as it has memory for
// (`node/connection_budget.ts`). The others wait unread, which takes almost no memory, and their
// hosts take turns. Meanwhile responses ask their clients to close, and idle connections are closed.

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
/** Number of sweeps after which a connection is idle: after a response, and before any request. */
const IDLE_SWEEPS = 6;
const SILENT_SWEEPS = 120;

interface Activity {
  /** Number of requests at the last sweep. */
  startedCount: number;
  idleSweeps: number;
}

export class SocketPool {
  readonly #budget: ConnectionBudget;
  readonly #served = new Map<HttpSocket, Activity>();
  readonly #countsByHost = new Map<string, number>();
  readonly #waiting = new FairQueue<HttpSocket>(() => 1);
  readonly #sweeper: Ticker;

  constructor(clock: Pick<Clock, "setTimer">, budget: ConnectionBudget) {
    this.#budget = budget;
    this.#sweeper = new Ticker(clock, SWEEP_MS, () => this.#sweep());
  }

  /** Serves a new connection now or in its turn. */
  admit(socket: HttpSocket): void {
    const isFew = (this.#countsByHost.get(socket.host) ?? 0) < FEW_COUNT;
    const isNext = isFew || this.#waiting.length === 0;
    if (isNext && this.#budget.mayAccept(SOCKET_BYTES, isFew)) return void this.#serve(socket);
    if (this.#waiting.length >= HTTP_CONNECTIONS_WAITING_MAX) return socket.close();
    this.#waiting.push(socket.host, socket);
    this.#budget.isCrowded = true;
    this.#sweeper.start();
  }

  async #serve(socket: HttpSocket): Promise<void> {
    this.#served.set(socket, { startedCount: 0, idleSweeps: 0 });
    this.#count(socket.host, 1);
    this.#budget.countChurn(SOCKET_BYTES);
    await socket.serve();
    this.#served.delete(socket);
    this.#count(socket.host, -1);
    this.#serveWaiting();
  }

  #count(host: string, change: 1 | -1): void {
    this.#budget.socketBytes += change * SOCKET_BYTES;
    const count = (this.#countsByHost.get(host) ?? 0) + change;
    if (count === 0) this.#countsByHost.delete(host);
    else this.#countsByHost.set(host, count);
  }

  #serveWaiting(): void {
    while (this.#waiting.length > 0 && this.#budget.mayAccept(SOCKET_BYTES)) {
      void this.#serve(this.#waiting.shift()!);
    }
    if (this.#waiting.length > 0) return;
    this.#budget.isCrowded = false;
    this.#sweeper.stop();
  }

  /** Closes an idle connection for each that waits. */
  #sweep(): void {
    this.#serveWaiting();
    // This drops the queue's references to the connections that have left it.
    this.#waiting.extract(() => false);
    let wantedCount = this.#waiting.length;
    for (const [socket, activity] of this.#served) {
      const { inFlightCount, startedCount } = socket;
      const isIdle = inFlightCount === 0 && startedCount === activity.startedCount;
      activity.startedCount = startedCount;
      activity.idleSweeps = isIdle ? activity.idleSweeps + 1 : 0;
      const sweepsMax = startedCount === 0 ? SILENT_SWEEPS : IDLE_SWEEPS;
      if (activity.idleSweeps >= sweepsMax && wantedCount-- > 0) socket.close();
    }
  }
}
