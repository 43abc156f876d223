// Checks Raft membership invariants (Raft paper, section 6):
// - All replicas have the same configuration at the same index.
// - A configuration takes effect when it is applied, and not before.
// - Every quorum of a configuration intersects every quorum of the next.
// - A read replica is never a voter (invariant: read-replicas-never-count).

import type { ReplicaId } from "../../../../src/base/ids.ts";
import type { ConfState } from "../../../../src/raft/mod.ts";
import { describeReplica, type Watched } from "./facts.ts";
import { checkLeavers } from "./maps.ts";
import { Violation } from "./violation.ts";

/** Checks the replica's configuration if it has changed since the last check. */
export function checkConfiguration(watched: Watched): void {
  const { core, configuration, serving, appliedIndex } = watched.replica;
  const active = core.configuration;
  if (
    active === watched.coreConfiguration && configuration === watched.replicaConfiguration
  ) return;
  // While a snapshot is being installed, the core already uses the snapshot's configuration.
  if (!serving || core.firstIndex > appliedIndex + 1) return;
  watched.coreConfiguration = active;
  watched.replicaConfiguration = configuration;
  const { confState, confIndex } = configuration;
  const { voters, votersOutgoing, learners } = confState;
  if (
    !same(active.incoming, voters) || !same(active.outgoing, votersOutgoing) ||
    !same(active.learners, learners)
  ) {
    throw new Violation(
      "a configuration takes effect when it is applied",
      `${
        describeReplica(watched)
      } uses voters ${active.incoming}/${active.outgoing}, but has applied ` +
        `${voters}/${votersOutgoing} at ${confIndex}`,
    );
  }
  if (watched.node.config.role === "read-replica" && voters.includes(watched.replica.id)) {
    throw new Violation("a read replica never votes", describeReplica(watched));
  }
  const { configurations } = watched.facts;
  const text = JSON.stringify([voters, votersOutgoing, learners]);
  const known = configurations.get(confIndex);
  if (known === undefined) {
    checkOverlap(watched, confState, confIndex);
    configurations.set(confIndex, text);
  } else if (known !== text) {
    throw new Violation(
      "equal configuration at equal index",
      `${describeReplica(watched)} at ${confIndex}: ${text}, was ${known}`,
    );
  }
}

/** Checks that a leader appends a membership change only after the previous one is applied. */
export function tapChanges(watched: Watched): void {
  const { core, group } = watched.replica;
  const { changes } = watched.facts;
  const propose = core.proposeConfChange.bind(core);
  core.proposeConfChange = (change) => {
    const result = propose(change);
    if (result.kind !== "appended") return result;
    for (const [index, term] of changes) {
      if (index >= result.index || index <= core.applied || core.termAt(index) !== term) continue;
      const message =
        `${describeReplica(watched)}: partition ${group} appended a change at ${result.index} ` +
        `before applying the change at ${index}`;
      watched.report(new Violation("one membership change at a time", message));
    }
    changes.set(result.index, result.term);
    return result;
  };
}

function same(a: readonly ReplicaId[], b: readonly ReplicaId[]): boolean {
  return a.length === b.length && a.every((id) => b.includes(id));
}

function checkOverlap(watched: Watched, next: ConfState, confIndex: number): void {
  let lastIndex = -1;
  for (const index of watched.facts.configurations.keys()) {
    if (index < confIndex && index > lastIndex) lastIndex = index;
  }
  const text = watched.facts.configurations.get(lastIndex);
  if (text === undefined) return;
  const [voters, votersOutgoing] = JSON.parse(text) as ReplicaId[][];
  checkLeavers(watched.facts, voters.filter((id) => !next.voters.includes(id)));
  const before = quorums(voters, votersOutgoing);
  const after = quorums(next.voters, next.votersOutgoing);
  if (before.every((a) => after.every((b) => a.some((id) => b.includes(id))))) return;
  throw new Violation(
    "configurations overlap",
    `${describeReplica(watched)}: ${next.voters}/${next.votersOutgoing} at ${confIndex} follows ` +
      `${voters}/${votersOutgoing} at ${lastIndex}`,
  );
}

/** Returns every quorum. Brute force is enough, because voters and changes are few. */
function quorums(voters: readonly ReplicaId[], outgoing: readonly ReplicaId[]): ReplicaId[][] {
  const all = [...new Set([...voters, ...outgoing])];
  const majority = (of: readonly ReplicaId[], set: readonly ReplicaId[]) =>
    of.length === 0 || of.filter((id) => set.includes(id)).length * 2 > of.length;
  const found: ReplicaId[][] = [];
  for (let bits = 1; bits < 1 << all.length; bits++) {
    const set = all.filter((_, i) => (bits >> i & 1) === 1);
    if (majority(voters, set) && majority(outgoing, set)) found.push(set);
  }
  return found;
}
