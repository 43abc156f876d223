// Mutants of the replica layer that drives Raft: proposals, their outcomes, apply and
// deduplication.

import type { Mutant } from "../types.ts";

export const REPLICA_MUTANTS: readonly Mutant[] = [
  {
    name: "waiter-keyed-by-index-alone",
    breaks: "a response describes the entry that was proposed",
    seenIn: "Students' Guide to Raft, on indices that appear twice",
    theme: "stale-leader",
    file: "src/replica/proposals.ts",
    target: "if (waiter.term === term) waiter.applied(index, result);",
    replacement: "if (waiter.term >= 0) waiter.applied(index, result);",
  },
  {
    name: "timeout-reported-as-not-applied",
    breaks: "a rejected write is never applied",
    seenIn: "Jepsen: an operation that timed out may still take effect",
    file: "src/replica/proposals.ts",
    target: 'kind: "unknown",\n        reason: "not committed within the deadline",',
    replacement: 'kind: "none",\n        reason: "timeout",',
    recipe: "deno task chaos --workload kv --nemesis pause+partition --time-limit 25s",
  },
  {
    name: "late-disk-waited-for",
    breaks: "a write is acknowledged once it is durable on a majority",
    seenIn: "etcd-raft with asynchronous storage writes applies only locally durable entries",
    file: "src/replica/create_raw_node.ts",
    target: "appliesUnstable: true,",
    replacement: "appliesUnstable: false,",
    recipe:
      "deno test -A --no-check --filter late test/sim/scenarios/storage/slow_disk_long_test.ts",
  },
  {
    name: "non-deterministic-apply",
    breaks: "equal state at equal index",
    seenIn: "Schneider, Implementing Fault-Tolerant Services, 1990, §2",
    file: "src/store/apply.ts",
    target: "  state.subIndex = 0;\n",
    replacement: "",
  },
  {
    name: "condition-evaluated-at-propose-time",
    breaks: "linearizable",
    seenIn: "a non-atomic check-and-set: the classic lost update",
    file: "src/node/routing/write_service.ts",
    target: "const packed = this.#compressor?.pack(command) ?? command;",
    replacement:
      'const led = this.#deps.hosting.data(partition)?.data;\n    const key = findRoutingKey(command) ?? "";\n    const revision = led?.replica.isLeader ? led.store.get(key)?.revision : undefined;\n    const met = command.kind === "put" && command.condition?.kind === "revision" &&\n      command.condition.revision === revision;\n    const bare: Command = command.kind === "put" && met\n      ? { ...command, condition: undefined }\n      : command;\n    const packed = this.#compressor?.pack(bare) ?? bare;',
  },
  {
    name: "dedupe-keyed-by-node",
    breaks: "a write takes effect at most once",
    seenIn: "Raft dissertation §6.3: the client identifies a command, not the receiving server",
    file: "src/node/routing/write_service.ts",
    target: "          : { timeMs: reservationId, command: packed, idempotency },",
    replacement: `          : {
            timeMs: reservationId,
            command: packed,
            idempotency: idempotency.kind === "key"
              ? { ...idempotency, key: this.#deps.wal.nodeId.slice(0, 8) + idempotency.key }
              : {
                ...idempotency,
                sessionId: this.#deps.wal.nodeId.slice(0, 16) + idempotency.sessionId.slice(16),
              },
          },`,
  },
];
