// Group commit across partitions, for the connections whose work conflicts (`lane_admission.ts`).
// After each commit, the lane lingers for the connections that it has answered.
//
// Unrelated connections share the lane, so none may hold it up (invariant: lane-isolation):
//
// - A connection gets only a share of each batch, and the rest of its commands go to the back.
// - A script that computes or keeps discovering keys for long leaves as a long request.
// - The writers of a key that stays reserved, such as by a slow script, move to a lane that waits.
// - A lane that fails or stalls closes, and its waiting commands continue in private queues.

import {
  REDIS_BATCH_SIZE_BYTES_MAX,
  REDIS_LANE_BATCH_COMMANDS_MAX,
  REDIS_LANE_COMMAND_ROUNDS_MAX,
  REDIS_LANE_OWNER_COMMANDS_MAX,
  REDIS_LANE_STALL_MS,
} from "../../base/limits.ts";
import { Linger } from "../../base/linger.ts";
import type { Slowdown } from "../../base/slowdown.ts";
import type { TimerHandle } from "../../platform/ports.ts";
import type { Key } from "../../store/types.ts";
import { STALLED } from "../speculation/speculative_command.ts";
import type { BatchFailed, BatchResult } from "../speculation/speculative_batch.ts";
import { CommandQueue } from "./command_queue.ts";
import {
  type Contention,
  listDeclared,
  type Queue,
  type QueuedCommand,
  type QueueDeps,
} from "./queued_command.ts";

/** Longest linger of a lane. A client that misses a batch waits for a whole two-phase commit. */
const LANE_RETURN_MS_MAX = 40;

/** Part of a batch's size that one connection may fill. */
const OWNER_SIZE_SHARE = 1 / 8;
/** Part of the stall time for which a batch waits for reserved keys. */
const TURN_SHARE = 1 / 4;

/** The part of `LaneAdmission` that a lane uses. */
export interface LaneHost extends Contention {
  readonly slowdown: Slowdown;
  /** Returns the queue for one owner's commands, which have to wait for a reservation. */
  setAside(commands: readonly QueuedCommand[]): Queue;
  /** Reports the commands that have left a lane because it has closed. */
  noteClosed(commands: readonly QueuedCommand[]): void;
}

export class Lane extends CommandQueue {
  readonly mayWait = true;
  readonly mayClose = true;
  readonly commandRoundsMax = REDIS_LANE_COMMAND_ROUNDS_MAX;
  readonly #host: LaneHost;
  readonly #awaitsReservations: boolean;
  readonly #linger: Linger;
  #isClosed = false;
  #stallTimer: TimerHandle | undefined;
  /** Number of owners that the current batch has answered or left waiting, or 0 if it has failed. */
  #clientCount = 0;

  constructor(deps: QueueDeps, host: LaneHost, awaitsReservations: boolean) {
    super(deps, host);
    this.#host = host;
    this.#awaitsReservations = awaitsReservations;
    this.#linger = new Linger(deps.clock, { returnMsMax: LANE_RETURN_MS_MAX });
  }

  get #stallMs(): number {
    return REDIS_LANE_STALL_MS * this.#host.slowdown.factor;
  }

  get turnWaitMs(): number | undefined {
    return this.#awaitsReservations ? undefined : TURN_SHARE * this.#stallMs;
  }

  override isClosed(): boolean {
    return this.#isClosed;
  }

  override add(command: QueuedCommand): void {
    super.add({ ...command, hasMet: true });
    this.#linger.noteArrival();
  }

  protected override async runBatch(): Promise<void> {
    const { clock } = this.deps;
    const startedMs = clock.monotonicMs();
    this.#clientCount = 0;
    // Reach: REDIS_LANE_BATCH_COMMANDS_MAX
    await super.runBatch(Math.min(this.#putSharesFirst(), REDIS_LANE_BATCH_COMMANDS_MAX));
    this.committingCount = 0;
    this.#stallTimer?.cancel();
    if (this.#isClosed) return this.#close();
    const clients = this.#clientCount;
    if (clients <= 1 || this.waiting.length >= REDIS_LANE_BATCH_COMMANDS_MAX) return;
    const roundMs = clock.monotonicMs() - startedMs;
    await this.#linger.gather(clients, roundMs, () => countOwners(this.waiting));
  }

  /** Moves the commands beyond their owners' shares to the back. Returns the number of the others. */
  #putSharesFirst(): number {
    const shares = new Map<object, number>();
    const { within = [], beyond = [] } = Object.groupBy(this.waiting, (command) => {
      const share = shares.get(command.owner) ?? 0;
      if (share >= 1) return "beyond";
      shares.set(command.owner, share + measureShare(command));
      return "within";
    });
    // Reach: REDIS_LANE_OWNER_COMMANDS_MAX
    this.waiting = within.concat(beyond);
    return within.length;
  }

  protected override settle(result: BatchResult): void {
    // The lane counts owners, because an owner that has commands left sends no more.
    this.#clientCount = countOwners(this.waiting);
    super.settle(result);
  }

  override onConflict(
    group: readonly QueuedCommand[],
    count: number,
    changed: readonly Key[],
  ): boolean {
    // Pipelines grow while they wait, which makes their next conflict more likely.
    if (group.some(({ isOptional }) => isOptional)) this.#host.startOffloading(group);
    return super.onConflict(group, count, changed);
  }

  override onAttempt(): void {
    super.onAttempt();
    this.#stallTimer?.cancel();
    this.#stallTimer = this.deps.clock.setTimer(this.#stallMs, () => this.#handleStall());
  }

  /** Closes a stalled lane, unless each command declares all its keys, and so would stall alone. */
  #handleStall(): void {
    const keyCount = new Set(listDeclared(this.waiting)).union(this.committer.usedKeys).size;
    const isUniform = this.waiting.every(({ keys }) => new Set(keys).size === keyCount);
    if (!isUniform) return this.#close();
    this.#stallTimer = this.deps.clock.setTimer(REDIS_LANE_STALL_MS, () => this.#handleStall());
  }

  protected override handleFailure(failed: BatchFailed): void {
    if (failed.failure.isReserved && !this.#awaitsReservations) {
      const byOwner = Map.groupBy(this.waiting, ({ owner }) => owner);
      const { commands } = this.findBlocked(failed);
      return this.move(commands, ({ owner }) => this.#host.setAside(byOwner.get(owner)!));
    }
    // The failure may concern a partition that only some of the commands use.
    if (failed.count > 1) return this.#close();
    this.fail(failed);
  }

  protected override fail(failed: BatchFailed): void {
    // The other commands may not need the partition that has failed.
    this.#isClosed = true;
    super.fail(failed);
  }

  /**
   * Closes a lane. The owners without a command in its commit continue in private queues, unless
   * their commands have another path.
   */
  #close(): void {
    this.#isClosed = true;
    const staying = new Set(
      this.waiting.slice(0, this.committingCount).map(({ owner }) => owner),
    );
    const leaving = this.waiting.filter(({ owner }) => !staying.has(owner));
    this.#host.noteClosed(leaving);
    const returning = leaving.filter(({ isOptional }) => isOptional).map(({ owner }) => owner);
    for (const owner of new Set(returning)) this.returnToOwner(owner, STALLED);
    this.move(leaving);
  }
}

/** Estimates the part of its owner's share that a command fills, from the size of its request. */
function measureShare({ forwardable }: QueuedCommand): number {
  let sizeBytes = 0;
  for (const { words } of forwardable ? forwardable.queued ?? [forwardable.call] : []) {
    for (const word of words) sizeBytes += word.length;
  }
  const shareBytes = OWNER_SIZE_SHARE * REDIS_BATCH_SIZE_BYTES_MAX;
  return Math.max(1 / REDIS_LANE_OWNER_COMMANDS_MAX, sizeBytes / shareBytes);
}

function countOwners(commands: readonly QueuedCommand[]): number {
  return new Set(commands.map(({ owner }) => owner)).size;
}
