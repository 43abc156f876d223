// Mutants of the data model: conditions, transactions, expiry, scans, watches and sessions.

import { killedBy, type Mutant } from "../types.ts";

export const DATA_MUTANTS: readonly Mutant[] = [
  {
    name: "failed-transaction-half-applied",
    breaks: "transactions are atomic",
    seenIn: "Deno KV's file backend: a failed sum leaves the preceding sets applied",
    file: "src/store/commands/run_txn.ts",
    target: 'return this.#fail({ kind: "txn-failed", operation: i, error: result.error });',
    replacement:
      'return { ...this.#fail({ kind: "txn-failed", operation: i, error: result.error }), changes: work.overlay.changes };',
  },
  {
    name: "replayed-value-called-absent",
    breaks: "a replayed response matches the original",
    seenIn: "idempotency tables that store no values and return null instead",
    file: "src/store/commands/cached_result.ts",
    target: "const keyState = keyStateWithoutRecord(record.revision);",
    replacement: "const keyState = keyStateWithoutRecord(0);",
  },
  {
    name: "expiry-by-local-clock",
    breaks: "no key expires early",
    seenIn: "stores that expire keys by each server's own clock",
    theme: "wrong-clock",
    file: "src/time/cluster_clock.ts",
    target: "const clocksMs = this.#readClocks().sort((a, b) => a - b);",
    replacement: "const clocksMs = this.#readClocks().slice(0, 1);",
  },
  {
    name: "leader-starts-at-the-slowest-clock",
    breaks: "no key expires early",
    seenIn: "a leader that starts at the lowest clock of its quorum, whose successor steps forward",
    theme: "wrong-clock",
    file: "src/time/cluster_clock.ts",
    target: "const clocksMs = this.#readClocks().sort((a, b) => a - b);",
    replacement: "const clocksMs = [Math.min(...this.#readClocks().slice(0, 2))];",
  },
  {
    name: "leader-follows-its-own-clock",
    breaks: "no key expires early",
    seenIn: "Pontoon 0.3.0: a leader compared clocks only at its election",
    theme: "wrong-clock",
    file: "src/time/cluster_clock.ts",
    target: "this.#slewed.follow(earliestMs, latestMs);",
    replacement: "void this.#slewed;",
  },
  {
    name: "clock-lag-ignored-by-next-leader",
    breaks: "no key expires early",
    seenIn: "a clock correction that is applied to deadlines set before it",
    recipe: "deno test -A --no-check test/sim/scenarios/time/wrong_clock_long_test.ts",
    file: "src/time/leader_clock.ts",
    target: "reachedMs, earliestMs - lagMs);",
    replacement: "reachedMs, earliestMs);",
  },
  {
    name: "time-stands-still-without-a-leader",
    breaks: "no key outlives its TTL for long",
    seenIn: "etcd: a new leader renews every lease",
    recipe: "deno test -A --no-check test/sim/scenarios/time/wrong_clock_long_test.ts",
    file: "src/time/leader_clock.ts",
    target: "reachedMs, earliestMs - lagMs);",
    replacement: "Math.min(timeMs, reachedMs));",
  },
  {
    name: "key-resurrected-by-slow-leader",
    breaks: "an expired key never reappears",
    seenIn: "etcd before lease checkpoints: a new leader extends leases",
    theme: "short-lives",
    file: "src/store/reads.ts",
    target: `const record = findVisible(state, key);
  return record && withLeaseExpiry(state, record.view());`,
    replacement: `const record = state.records.get(key);
  return record && isLiveAt(record, state.timeMs - 150) ? record.view() : undefined;`,
  },
  {
    name: "partition-time-lost-in-snapshot",
    breaks: "equal state at equal index",
    seenIn: "a replicated clock that is missing from the snapshot",
    file: "src/store/state.ts",
    target: "    this.timeMs = state.timeMs;\n",
    replacement: "",
  },
  {
    name: "watch-gap-on-resume",
    breaks: "a watch delivers every change exactly once",
    seenIn: "a watch that resumes from the present instead of from its cursor",
    file: "src/http/watch/watch_route.ts",
    target: "return response.ok ? start : response;",
    replacement:
      "return response.ok ? { ...start, position: { revision: appliedIndex, subIndex: WHOLE_REVISION } } : response;",
  },
  {
    name: "watch-gap-within-a-batch",
    breaks: "a watch delivers every change exactly once",
    seenIn: "a cursor that advances before its events are sent",
    file: "src/http/watch/watch_session.ts",
    target: "{ partition, position: { revision, subIndex } };",
    replacement: "{ partition, position: { revision, subIndex, ...response.position as object } };",
  },
  {
    name: "watch-duplicate",
    breaks: "a watch delivers every change exactly once",
    seenIn: "an inclusive bound where an exclusive one is meant",
    file: "src/store/watch_history.ts",
    target: "this.#subIndexOf(middle) > subIndex",
    replacement: "this.#subIndexOf(middle) >= subIndex",
  },
  {
    name: "watch-events-lost-at-a-change-of-source",
    breaks: "a watch delivers every change exactly once",
    seenIn: "assuming that a lagging replica has reached the watcher's position",
    file: "src/node/routing/watch_source.ts",
    target: "this.#read(isNew ? from : position, from !== undefined));",
    replacement:
      "this.#read(isNew ? { ...from, revision: from.revision + 1 } : position, from !== undefined));",
  },
  {
    name: "scan-page-lost-on-leader-change",
    breaks: "a key present throughout appears exactly once",
    seenIn: "treating an unreachable shard as empty",
    file: "src/http/scan/scan_merge.ts",
    target: "return failure;",
    replacement: 'if (failure.code !== "no-leader") return failure;',
  },
  {
    name: "scan-repeats-a-key-on-resume",
    breaks: "a key present throughout appears exactly once",
    seenIn: "an inclusive bound where an exclusive one is meant",
    file: "src/http/scan/scan_request.ts",
    target: '{ ...range, start: lastKey + "\\0" }',
    replacement: "{ ...range, start: lastKey }",
  },
  {
    name: "txn-applied-in-part",
    breaks: "transactions are serializable",
    seenIn: "a transaction that stops at its first failing operation without rolling back",
    file: "src/store/simple_txn.ts",
    target:
      "  const results = operations.map((operation) => applyOperation(state, operation, renderer));",
    replacement: `  const results: TxnOperationResult[] = [];
  for (const operation of operations) {
    const one = applyOperation(state, operation, renderer);
    results.push(one);
    if (one.kind === "delete" && !one.deleted) break;
  }`,
  },
  {
    name: "condition-against-stale-replica",
    breaks: "linearizable",
    seenIn: "a non-atomic check-and-set that checks on whichever replica got the request",
    file: "src/node/routing/write_service.ts",
    target: "      return this.#writeTo(partition, command, idempotency, options);",
    replacement: `    const here = this.#deps.hosting.data(partition)?.data;
    const met = command.kind === "put" && command.condition?.kind === "revision" &&
      command.condition.revision === here?.store.get(command.key)?.revision;
    const bare: Command = met ? { ...command, condition: undefined } as Command : command;
    return this.#writeTo(partition, bare, idempotency, options);`,
  },
  {
    name: "retry-without-idempotency",
    breaks: "a write takes effect at most once",
    seenIn: "Jepsen, jetcd 2024: a client library that retries writes of unknown outcome",
    file: "src/node/routing/router.ts",
    target: "if (!operation.repeatable || isBlocked) return response;",
    replacement: "if (!operation.changes || isBlocked) return response;",
  },
  {
    name: "stale-read-older-than-promised",
    breaks: "a stale read stays within its staleness bound",
    seenIn: "measuring staleness from the leader's response instead of from the applied index",
    file: "src/node/routing/staleness_tracker.ts",
    target: "this.#awaited[0].index <= applied",
    replacement: "this.#awaited[0].index <= applied + 1000",
  },
  {
    name: "stale-read-ignores-its-bound",
    breaks: "a stale read stays within its staleness bound",
    recipe: killedBy("test/node/routing/stale_reads_test.ts")("exact"),
    file: "src/node/routing/stale_reads.ts",
    target: "ageMs <= bounds.maxStalenessMs ?",
    replacement: "ageMs <= Infinity ?",
  },
  {
    name: "session-runs-backwards",
    breaks: "reads within a session are monotonic",
    seenIn: "Terry et al., Session Guarantees for Weakly Consistent Replicated Data, 1994",
    file: "src/node/routing/stale_reads.ts",
    target: "data.appliedIndex < bounds.minApplied",
    replacement: "data.appliedIndex < 0",
  },
];
