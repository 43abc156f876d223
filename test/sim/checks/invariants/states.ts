// Checks state machine safety: all replicas, across restarts, apply the same entry and reach the
// same state hash at each index. This includes states loaded from snapshots, whose hashes are
// recorded when the snapshots are taken.

import { latin1FromBytes } from "../../../../src/base/bytes.ts";
import type { LogIndex } from "../../../../src/base/ids.ts";
import { type Applied, StoreMachine } from "../../../../src/store/mod.ts";
import { inspect } from "../../themes/tiering/inspection.ts";
import { checkCommit } from "./commits.ts";
import { checkEntry } from "./entries.ts";
import { describeReplica, type Watched } from "./facts.ts";
import { Violation } from "./violation.ts";

/** Interval, in entries, between state hash comparisons. Snapshot indexes are also compared. */
const STATE_HASH_INTERVAL = 32;
/** Size of a store beyond which the interval grows with it, because a hash reads all data. */
const SMALL_STORE_BYTES = 128 * 1024;

/** Returns whether the state at `index` is compared. The intervals are multiples of each other. */
function isHashDue(machine: unknown, index: LogIndex): boolean {
  if (index % STATE_HASH_INTERVAL !== 0) return false;
  const factor = machine instanceof StoreMachine ? machine.store.dataBytes / SMALL_STORE_BYTES : 1;
  return index % (STATE_HASH_INTERVAL << Math.log2(Math.max(1, factor))) === 0;
}

/**
 * Intercepts every entry that the replica applies and every snapshot that it takes. `onEntry` is
 * called once per entry, on the first replica that applies it.
 */
export function tapMachine(
  watched: Watched,
  onEntry: (entry: string, data: Uint8Array) => void,
): void {
  const { replica, facts } = watched;
  const { machine } = replica;
  const apply = machine.apply.bind(machine);
  machine.apply = (index, term, data, wanted) => {
    const entry = latin1FromBytes(data);
    const known = facts.entries.get(index);
    if (known === undefined) {
      facts.entries.set(index, entry);
      // A small log window may compact the entry before the next check.
      facts.committedTerms[index] ??= term;
      onEntry(entry, data);
      if (machine instanceof StoreMachine) checkEntry(watched, machine.store, index, data);
    } else if (known !== entry) {
      const message = `${describeReplica(watched)} applied a different entry at ${index}`;
      watched.report(new Violation("committed prefix never changes", message));
    }
    const store = known === undefined && machine instanceof StoreMachine
      ? machine.store
      : undefined;
    const result = apply(index, term, data, wanted);
    if (store !== undefined) {
      inspect(() => checkCommit(watched, store, index, data, result as Applied));
    }
    if (isHashDue(machine, index)) {
      checkState(watched, index);
      watched.stateIndex = index;
    }
    return result;
  };
  const image = machine.image.bind(machine);
  machine.image = () => {
    checkState(watched, replica.appliedIndex);
    return image();
  };
  if (!(machine instanceof StoreMachine)) return;
  const checkpoint = machine.checkpoint.bind(machine);
  machine.checkpoint = () => {
    checkState(watched, replica.appliedIndex);
    return checkpoint();
  };
}

/**
 * Checks a state that reached `index` without `machine.apply`, such as one loaded from a snapshot.
 */
export function checkLoadedState(watched: Watched, index: LogIndex): void {
  if (watched.facts.states.has(index)) checkState(watched, index);
}

function checkState(watched: Watched, index: LogIndex): void {
  const { states } = watched.facts;
  const state = inspect(() => watched.replica.machine.stateHash());
  const known = states.get(index);
  if (known === undefined) states.set(index, state);
  else if (known !== state) {
    const message = `${describeReplica(watched)}, index ${index}: ${state}, was ${known}`;
    watched.report(new Violation("equal state at equal index", message));
  }
}
