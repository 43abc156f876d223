// Mutants that let a read replica count (invariant: read-replicas-never-count), or lose its data.

import type { Mutant } from "../types.ts";

export const READ_REPLICA_MUTANTS: readonly Mutant[] = [
  {
    name: "read-replica-counted-as-voter",
    breaks: "a read replica never votes",
    theme: "moves-under-elections",
    file: "src/partition/reconcile.ts",
    target: 'if (!present) changes.push({ type: "addLearner", replicaId });',
    replacement:
      "const votes = !isMeta(entry) && entry.learners.some((ref) => ref.replicaId === replicaId);\n" +
      '    if (!present) changes.push({ type: votes ? "addVoter" : "addLearner", replicaId });',
  },
  {
    name: "read-replica-forgets-commit-index",
    breaks: "a read replica that restarts while it is cut off serves what it had applied",
    theme: "slow-handover",
    file: "src/replica/replica.ts",
    target: "if (this.#deferredHardState !== null && this.isOnReadReplica) {",
    replacement: "if (this.#deferredHardState !== null && this.isOnReadReplica && this.isLeader) {",
  },
];
