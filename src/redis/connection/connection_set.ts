// The open Redis connections of a node, and the rules by which they share its budgets
// (`node/connection_budget.ts`, `node/buffer_budget.ts`): who may connect, how much each reads at a
// time, and who is disconnected.

import { registerGauges } from "../../base/gauges.ts";
import {
  CONNECTION_ALLOWANCE_BYTES,
  REDIS_CLIENTS_MAX,
  REDIS_CROWD_PERCENT_MIN,
  REDIS_FRUGAL_CONNECTIONS_MIN,
  REDIS_STALLED_MS_MAX,
  RESPONSE_YIELDS_MS,
} from "../../base/limits.ts";
import type { BudgetUse, BufferBudget } from "../../node/buffer_budget.ts";
import type { ConnectionBudget, ConnectionUse } from "../../node/connection_budget.ts";
import type { Claim, MemoryLedger } from "../../node/memory_ledger.ts";
import { Ticker } from "../../node/ticker.ts";
import type { Clock } from "../../platform/ports.ts";
import { COMMAND_BYTES, ReadSemaphores } from "./read_semaphores.ts";

/** Memory of an idle connection. */
const CONNECTION_BYTES = 10 * 1024;
/** Size of the buffers for large reads, as a fraction of the budget. */
const SPARE_SHARE = 1 / 4;
/** Size of the long pieces of messages that are written in one turn of the event loop. */
const TURN_BYTES = 1024 * 1024;
/** Interval between the checks for blocked writes. A write that lasts this long is blocked. */
const BLOCKED_WRITE_MS = 50;
/** Memory of the input that is read behind blocked writes, as a fraction of the budget. */
const BACKLOG_SHARE = 1 / 2;

interface Member {
  readonly isWriting: boolean;
  /** Reads ahead, because the client may be waiting to send more before it reads. */
  handleBlockedWrite(stalledMs: number): void;
  /** Gives up the memory that an idle connection does not need. */
  shrink(nowMs: number): void;
  measureBytes(use: BudgetUse): number;
  stalledMs(nowMs: number): number;
  close(): void;
}

export class ConnectionSet<Connection extends Member = Member> {
  readonly budget: BufferBudget;
  readonly readSemaphores: ReadSemaphores;
  readonly #clock: Clock;
  readonly #connections = new Map<number, Connection>();
  readonly #connectionBudget: ConnectionBudget;
  /** Memory that these connections and their blocked commands count in that budget. */
  #openBytes = 0;
  /** Size of the buffers for large reads. */
  #spareBytes = 0;
  /** Size of the pieces of messages in this turn, and the pieces that wait for a later one. */
  #turnBytes = 0;
  readonly #writers: { readonly sizeBytes: number; resume(): void }[] = [];
  /** The connections that have written recently. One timer serves all, because few writes block. */
  readonly #writing = new Set<Member>();
  readonly #writeCheck: Ticker;
  #backlogBytes = 0;

  constructor(clock: Clock, ledger: MemoryLedger) {
    this.#writeCheck = new Ticker(clock, BLOCKED_WRITE_MS, () => this.#checkWrites());
    this.#clock = clock;
    this.budget = ledger.buffers;
    this.#connectionBudget = ledger.connections;
    this.readSemaphores = new ReadSemaphores(this.budget);
    ledger.register("responses", { measureBytes: () => 0, listClaims: () => this.#listClaims() });
    registerGauges(clock, { "Redis connections": () => this.#connections.size });
  }

  /** Whether a further connection must be rejected. */
  get isFull(): boolean {
    return this.#connections.size >= REDIS_CLIENTS_MAX ||
      !this.#connectionBudget.fits("redis", CONNECTION_BYTES);
  }

  /** Whether there is memory for a further blocked command. */
  get mayBlock(): boolean {
    return this.#connectionBudget.fits("blocked", COMMAND_BYTES);
  }

  get isFrugal(): boolean {
    return this.#connections.size >= REDIS_FRUGAL_CONNECTIONS_MIN;
  }

  /** Whether the connections take so much memory that they keep nothing between their requests. */
  get isCrowd(): boolean {
    return this.isFrugal &&
      100 * this.#openBytes / this.#connectionBudget.limitBytes >= REDIS_CROWD_PERCENT_MIN;
  }

  get(id: number): Connection | undefined {
    return this.#connections.get(id);
  }

  values(): MapIterator<Connection> {
    return this.#connections.values();
  }

  add(id: number, connection: Connection): void {
    this.#connections.set(id, connection);
    this.#countOpen("redis", CONNECTION_BYTES);
    this.budget.countChurn(CONNECTION_BYTES);
  }

  delete(id: number): void {
    if (this.#connections.delete(id)) this.#countOpen("redis", -CONNECTION_BYTES);
    if (this.#connections.size === 0) this.#writeCheck.stop();
  }

  /** Checks from now on whether the connection's write is blocked, until the write ends. */
  watchWrite(connection: Member): void {
    this.#writing.add(connection);
    this.#writeCheck.start();
  }

  #checkWrites(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const connection of this.#writing) {
      const stalledMs = connection.stalledMs(nowMs);
      if (!connection.isWriting) this.#writing.delete(connection);
      else if (stalledMs >= BLOCKED_WRITE_MS) connection.handleBlockedWrite(stalledMs);
    }
    if (this.#writing.size === 0) this.#writeCheck.stop();
  }

  /** Returns whether a backlog of input (`input_backlog.ts`) that has this size may grow. */
  mayGrowBacklog(ownBytes: number): boolean {
    return ownBytes <= CONNECTION_ALLOWANCE_BYTES ||
      this.#backlogBytes < BACKLOG_SHARE * this.budget.sizeBytes &&
        this.budget.measureFreeBytes("uploads") > 0;
  }

  countBacklog(changeBytes: number): void {
    this.#backlogBytes += changeBytes;
    this.budget.count("uploads", changeBytes);
    if (changeBytes < 0) this.budget.countChurn(-changeBytes);
  }

  /** Records a change in the size of a connection's buffer for large reads. */
  countSpare(changeBytes: number): void {
    this.#spareBytes += changeBytes;
    this.#countOpen("redis", changeBytes);
  }

  /** Records that a command has blocked, or that such a command has ended. */
  countBlocked(change: 1 | -1): void {
    this.#countOpen("blocked", change * COMMAND_BYTES);
  }

  #countOpen(use: ConnectionUse, changeBytes: number): void {
    this.#connectionBudget.count(use, changeBytes);
    this.#openBytes += changeBytes;
  }

  /** Returns the size of a connection's next read: the unused budget, or else an equal share. */
  measureReadBytesMax(ownBytes: number): number {
    const totalBytes = SPARE_SHARE * this.budget.sizeBytes;
    return Math.max(totalBytes - this.#spareBytes + ownBytes, totalBytes / this.#connections.size);
  }

  /** Returns a promise if a piece of messages must wait, so that a broadcast blocks nobody else. */
  awaitTurn(sizeBytes: number): Promise<void> | undefined {
    if (sizeBytes <= CONNECTION_ALLOWANCE_BYTES || this.#tryWrite(sizeBytes)) return undefined;
    return new Promise((resume) => this.#writers.push({ sizeBytes, resume }));
  }

  /** Pacing ends when messages pile up. The writes then take the CPU time of their publishers. */
  #tryWrite(sizeBytes: number): boolean {
    if (this.#turnBytes >= TURN_BYTES) return this.budget.measureFreeBytes("pushes") < 0;
    if (this.#turnBytes === 0) this.#clock.defer(() => this.#beginTurn());
    this.#turnBytes += sizeBytes;
    return true;
  }

  #beginTurn(): void {
    this.#turnBytes = 0;
    const writers = this.#writers;
    while (writers.length > 0 && this.#tryWrite(writers[0].sizeBytes)) writers.shift()!.resume();
  }

  /** Closes the connections that are stalled in their output or a request, and shrinks idle ones. */
  sweep(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const connection of this.values()) {
      connection.shrink(nowMs);
      const limitMs = measureOutput(connection) > 0 ? this.budget.stalledMsMax : Infinity;
      if (connection.stalledMs(nowMs) >= Math.min(limitMs, REDIS_STALLED_MS_MAX)) {
        connection.close();
      }
    }
  }

  /** Closes the connections with the highest product of bytes and stall time, until a use fits. */
  closeIfOverrun(use: BudgetUse): void {
    if (!this.budget.isOverrun(use)) return;
    const nowMs = this.#clock.monotonicMs();
    const holders = [...this.values()].filter((connection) => connection.measureBytes(use) > 0);
    const rank = (one: Member) => one.measureBytes(use) * (1 + one.stalledMs(nowMs));
    // Memory that other frontends hold is no reason to disconnect these clients.
    let heldBytes = holders.reduce((sum, one) => sum + one.measureBytes(use), 0);
    for (const connection of holders.sort((a, b) => rank(b) - rank(a))) {
      if (!this.budget.isOverrun(use) || use !== "pushes" && heldBytes <= this.budget.sizeBytes) {
        return;
      }
      heldBytes -= connection.measureBytes(use);
      connection.close();
    }
  }

  /** Lists the replies of which their clients have read nothing for `RESPONSE_YIELDS_MS`. */
  *#listClaims(): Generator<Claim> {
    if (this.budget.measureBytes("responses") === 0) return;
    const nowMs = this.#clock.monotonicMs();
    for (const connection of this.values()) {
      const sizeBytes = connection.measureBytes("responses");
      if (sizeBytes === 0 || connection.stalledMs(nowMs) < RESPONSE_YIELDS_MS) continue;
      yield { sizeBytes, reader: "stalled", revoke: () => connection.close() };
    }
  }
}

function measureOutput(connection: Member): number {
  return connection.measureBytes("responses") + connection.measureBytes("pushes");
}
