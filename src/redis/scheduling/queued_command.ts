// The types that the queues of the optimistic executor share (`optimistic_executor.ts`).

import type { PartitionId } from "../../base/ids.ts";
import type { Key } from "../../store/types.ts";
import type { BatchResult } from "../speculation/speculative_batch.ts";
import type {
  Attempt,
  Forwardable,
  SpeculativeCommand,
} from "../speculation/speculative_command.ts";
import type { BatchCommitOptions, Stopped } from "./batch_commit.ts";

export interface QueuedCommand extends SpeculativeCommand {
  /**
   * The submitter, whose commands execute in order. An owner submits its commands for a queue in
   * one turn, and submits no more until all have settled.
   */
  readonly owner: object;
  /** Executes the command outside any batch. Only a private queue calls it. */
  readonly runAlone?: () => Promise<Attempt>;
  /** Whether the command has stayed in its queue through the failure of another. */
  readonly hasSeenFailure?: boolean;
  /** Whether the command has met the other writers in a queue, which it does only once. */
  readonly hasMet?: boolean;
  done(attempt: Attempt): void;
}

/** A command for the leader of `key`, in whose partition it gets its receipt. */
export interface Outgoing {
  readonly key: Key;
  readonly forwardable: Forwardable;
}

/** Access to the frontends of the partitions' leaders. */
export interface Leaders {
  /**
   * Runs a command at the leader, unless the leader has no frontend. `onContention` reports that
   * the next writes of its keys belong there too.
   */
  send(command: Outgoing, onContention: () => void): Promise<Attempt>;
  /** Asks the leader to collect the garbage of a sorted set. Never rejects. */
  collect(key: Key): Promise<unknown>;
  /**
   * Offers commands to one leader, and returns the attempts of at least the first. Those that
   * follow a returned command are returned too.
   */
  offload(commands: readonly Outgoing[], lane?: RemoteLane): Promise<Attempt[]>;
  /** Returns whether another node leads the partition, and would execute the command alike. */
  mayOffload(partition: PartitionId, forwardable: Forwardable): boolean;
}

/** The lane of another node, as the destination of offloaded commands. */
export interface RemoteLane {
  /** The partition whose leader runs the lane. */
  readonly home: PartitionId;
  /** Reports that other nodes write the commands' keys there. */
  onContention(): void;
}

export interface ExecutorOptions extends BatchCommitOptions {
  /** If omitted, every command runs on this node. */
  readonly leaders?: Leaders;
  /** Executes a command that needs more than one time slice. */
  runLong(speculation: SpeculativeCommand, canForward: boolean): Promise<BatchResult | Stopped>;
}

export interface Queue {
  add(command: QueuedCommand): void;
}

/** What a node knows of the conflicts within one partition, or of those across partitions. */
export interface Contention {
  /** Returns whether no key has been contended lately, so that every command stays where it is. */
  isIdle(): boolean;
  /** Returns whether the command should meet the writers of other nodes. */
  isContended(command: QueuedCommand): boolean;
  /** Returns the partition at whose leader the command can meet them now. */
  findHome(command: QueuedCommand): PartitionId | undefined;
  /** Returns whether one owner's commands should meet the writers of this node. */
  admits(commands: readonly QueuedCommand[]): boolean;
  /** Returns the queue in which admitted commands meet them. */
  enter(commands: readonly QueuedCommand[]): Queue;
  /** Records a conflict. If the batch `isShared`, the other writers are at another node. */
  noteConflict(group: readonly QueuedCommand[], changed: readonly Key[], isShared: boolean): void;
  /** Records that the commands belong with the writers of other nodes. */
  startOffloading(commands: readonly QueuedCommand[]): void;
  stopOffloading(command: QueuedCommand): void;
  /** Records the duration of an attempt that has committed or conflicted. */
  recordPace?(durationMs: number): void;
}

/** What all queues of one executor use. */
export interface QueueDeps extends ExecutorOptions {
  /** The partition of the queue's commands, or `CROSS_PARTITION_ID`. */
  readonly partition: PartitionId;
  openPrivate(contention: Contention): Queue;
  submitAcross(command: SpeculativeCommand): Promise<Attempt>;
  collectGarbage(key: Key): void;
}

export function runsAlone({ isLong, runAlone }: QueuedCommand): boolean {
  return isLong === true || runAlone !== undefined;
}

export function listDeclared(commands: readonly SpeculativeCommand[]): Key[] {
  return commands.flatMap(({ keys }) => keys);
}

/** Lists the declared keys of the commands that may write. */
export function listWritten(commands: readonly SpeculativeCommand[]): Key[] {
  return listDeclared(commands.filter(({ onlyReads }) => !onlyReads));
}
