// Mutants of the cluster map, replica moves, quiescence and gossip.

import { killedBy, type Mutant } from "../types.ts";

export const PARTITION_MUTANTS: readonly Mutant[] = [
  {
    name: "stale-route-accepted",
    breaks: "linearizable",
    seenIn: "reads at a primary that was replaced, as Jepsen found in MongoDB 2.6",
    file: "src/node/peer_handlers.ts",
    target: "    if (!hosted.replica.isLeader && !hasView) return this.notLeader(partition);",
    replacement:
      '    if (!hosted.replica.isLeader && !hasView && typeof query === "string") {\n      return kind.encodeResponse(hosted.data.reads.readLocal(query) as Result, this.parts.heldReads);\n    }',
  },
  {
    name: "replica-deleted-before-joint-left",
    breaks: "a quorum of the configuration keeps its data",
    seenIn: "a peer destroyed before the change that removes it is committed",
    file: "src/partition/map.ts",
    target:
      'return namedReplicas(entry).some((ref) => ref.replicaId === replicaId) ? "keep" : "delete";',
    replacement: `const leaves = entry.move?.removing.some((ref) => ref.replicaId === replicaId);
  return !leaves && namedReplicas(entry).some((ref) => ref.replicaId === replicaId)
    ? "keep"
    : "delete";`,
  },
  {
    name: "replica-id-reused-after-wipe",
    breaks: "a wiped node is a new node",
    seenIn: "a server that rejoins under its old identity after losing its vote and log",
    file: "src/run.ts",
    target: "    random,\n    log,\n    process,",
    replacement: `    random: {
      float: () => random.float(),
      int: (bound) => random.int(bound),
      bytes: (length) =>
        length === 16
          ? new Uint8Array(16).map((_, i) => config.name.charCodeAt(i % config.name.length))
          : random.bytes(length),
    },
    log,
    process,`,
  },
  {
    name: "two-moves-on-one-partition",
    breaks: "the cluster map and the Raft configurations agree",
    seenIn: "two operators, or an operator and the rebalancer, moving the same shard",
    file: "src/partition/apply_moves.ts",
    target:
      'return rejected(\n      "move-in-progress",\n      `partition ${entry.partition} already has a move in progress`,\n    );',
    replacement: "",
  },
  {
    name: "move-resumed-twice",
    breaks: "the cluster map and the Raft configurations agree",
    seenIn: "any workflow whose steps are retried but not idempotent",
    file: "src/partition/apply_moves.ts",
    target: `  if (entry.move !== undefined) {
    if (isSameMove(entry, entry.move, command)) return UNCHANGED;`,
    replacement: "  if (entry.move !== undefined && !isSameMove(entry, entry.move, command)) {",
  },
  {
    name: "removal-recorded-in-the-joint-configuration",
    breaks: "the cluster map and the Raft configurations agree",
    seenIn: "Raft §6: the old majority is required until the new configuration is committed",
    recipe: killedBy("test/partition/reconcile_test.ts")("joint"),
    file: "src/partition/reconcile.ts",
    target: `    return conf.autoLeave ? wait("the group is leaving a joint configuration") : {
      kind: "leaveJoint",
      epoch,
    };`,
    replacement: "    return record(entry, { ...conf, votersOutgoing: [] });",
  },
  {
    name: "quiesced-group-with-dead-leader",
    theme: "sleeping-groups",
    breaks: "a lost leader is replaced",
    seenIn: "CockroachDB's quiesced ranges, which rely on node liveness for this reason",
    file: "src/node/hosting/peer_events.ts",
    target: 'if (hosted === undefined || hosted.kind === "damaged") continue;',
    replacement:
      'if (hosted === undefined || hosted.kind === "damaged" || hosted.replica.asleep) continue;',
  },
  {
    name: "gossip-overrules-meta",
    breaks: "the cluster map and the Raft configurations agree",
    seenIn:
      "Cassandra before transactional metadata: gossip lets nodes disagree about who owns what",
    file: "src/node/cluster/placement/replica_reconciler.ts",
    target: '    if (step === null || step.kind === "wait") return;\n',
    replacement:
      '    const { voters } = replica.configuration.confState;\n    const { nodeId: own, liveness } = this.#deps as unknown as {\n      nodeId: string;\n      liveness: { isReachable(nodeId: string): boolean };\n    };\n    const silent = voters.find((replicaId) => {\n      const nodeId = this.#deps.topology.nodeOf(replica.group, replicaId);\n      return nodeId !== undefined && nodeId !== own && !liveness.isReachable(nodeId);\n    });\n    if (silent !== undefined && voters.length > 2) {\n      return this.#change(replica, nowMs, {\n        kind: "v2",\n        transition: ConfChangeTransition.Auto,\n        changes: [{ type: ConfChangeType.Remove, replicaId: silent }],\n        context: encodeEpoch(map.epoch),\n      });\n    }\n    if (step === null || step.kind === "wait") return;\n',
  },
  {
    name: "message-for-another-replica-taken",
    breaks: "a replica accepts only messages addressed to it",
    seenIn: "messages to a peer that was destroyed and recreated on the same node",
    file: "src/node/hosting/replica_manager.ts",
    target: "    if (message.to !== hosted.replicaId) return;\n",
    replacement: "    if (message.to !== hosted.replicaId) {\n" +
      "      return hosted.replica.step({ ...message, to: hosted.replicaId });\n    }\n",
  },
  {
    name: "damaged-replica-never-replaced",
    breaks: "damaged replicas are replaced",
    seenIn: "Alagappan et al., Protocol-Aware Recovery, FAST 2018",
    file: "src/node/cluster/health/cluster_health.ts",
    target: "    this.#damaged.set(partition, known.add(replicaId));",
    replacement: "    known.add(replicaId);",
  },
];
