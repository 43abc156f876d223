// Interface of the deterministic state machine that a replica drives.

import type { LogIndex, Term } from "../base/ids.ts";
import type { SnapshotKind } from "../snapshot/mod.ts";

/**
 * Immutable view of a state machine. It is cheap to create and is read lazily while the machine
 * keeps applying entries.
 */
export interface StateSnapshot {
  /** Returns the encoded state. Every call starts at the beginning and yields the same bytes. */
  chunks(): Iterator<Uint8Array>;
  /** Releases the view's memory for reuse. If omitted, garbage collection frees it. */
  release?(): void;
}

/** Restores a state machine from snapshot chunks. */
export interface MachineLoader {
  /** Memory of the state that has been loaded so far. */
  readonly sizeBytes?: number;
  /** Consumes the next chunk without retaining its buffer. Throws if the chunk is malformed. */
  push(chunk: Uint8Array): void;
  /** Replaces the machine's state with the loaded state. Throws if the snapshot is incomplete. */
  finish(): void;
  /** Frees the partly loaded state. Call this unless `finish` succeeded. */
  abort?(): void;
}

/** Results of a batched entry, indexed by the position of each change. */
export interface SharedResults<Result> {
  at(position: number): Result;
}

/**
 * A replicated state machine.
 *
 * *Contract:* `apply` is called once for each committed, non-empty normal entry, in index order.
 * Its effects depend only on the state and its arguments (invariant: deterministic-apply). It must
 * not throw, except that a malformed committed entry is a fatal invariant violation (invariant:
 * apply-never-throws).
 */
export interface StateMachine<Result = unknown> {
  /** Applies an entry. The result is ignored unless `needsResult` is true. */
  apply(
    index: LogIndex,
    term: Term,
    data: Uint8Array,
    needsResult: boolean,
  ): Result | SharedResults<Result>;
  /**
   * Returns steps that do part of the next entry's work in advance, if it has much. They change no
   * replicated state, and may be abandoned. No entry may be applied between two steps.
   */
  precompute?(data: Uint8Array): Iterator<void> | undefined;
  image(): StateSnapshot;
  /** Starts loading a snapshot of approximately `sizeBytes`. */
  beginLoad(sizeBytes: number, kind: SnapshotKind): MachineLoader;
  /** Returns a hash that is equal on all replicas with the same applied index. */
  stateHash(): string;
}
