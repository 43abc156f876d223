// A scripted cluster for the tests of `kv.transact` and its parts.

import { ConflictQueue } from "../../../src/client/transact/conflict_queue.ts";
import { RunClaim } from "../../../src/client/transact/run_claim.ts";
import { SnapshotReader } from "../../../src/client/transact/snapshot_reader.ts";
import { transact } from "../../../src/client/transact/transact.ts";
import { BufferedTransaction } from "../../../src/client/transact/transaction.ts";
import { callResponse, ManualTimer } from "../stubs.ts";

export const CONFLICT = { succeeded: false };
export const ROUTING = { partitions: [1, 2], partitionOf: () => 2 };
export const numbered = (count) => Array.from({ length: count }, (_, i) => `k${i}`);
export const remaining = () => ({ timeoutMs: 9000 });

/** Returns the accesses of a run that has listed the keys under `prefixes`. */
export function run(reads, writes = [], prefixes = []) {
  const ranges = prefixes.map((prefix) => ({ start: `${prefix}/`, end: `${prefix}0` }));
  return { reads: new Set(reads), writes, ranges };
}

/** Returns the last page of a scan. */
export function page(keys, revision = 1) {
  const records = keys.map((key) => ({ key, value: "v", revision, contentType: "text/plain" }));
  return { keys: records, cursor: null, applied: {} };
}

/** Returns the response to a read that finds one record for each of `records`' fields. */
export function finding(...records) {
  const base = { key: "k", value: "v", revision: 1, createRevision: 1, contentType: "text/plain" };
  const results = records.map((fields) => ({
    op: "get",
    revision: 1,
    record: { ...base, ...fields },
  }));
  return { results };
}

/**
 * Returns a caller whose requests get each of `steps`, an error or response fields, and then find
 * nothing. `sent` summarizes the requests and pauses, and `requests` has them with their options.
 */
export function scripted(steps = []) {
  const [sent, requests, pausesMs] = [[], [], []];
  const call = async (request, options) => {
    const { method, target, body } = request;
    const { unlogged, ...document } = JSON.parse(body ?? "{}");
    sent.push(body === undefined ? `${method} ${target}` : document);
    requests.push({ ...request, ...options, unlogged });
    const step = await steps.shift();
    if (step instanceof Error) throw step;
    const results = (document.then ?? []).map(() => ({ op: "get", revision: 0, record: null }));
    return callResponse({ succeeded: true, revision: 0, results, ...step });
  };
  const caller = {
    routing: { ...ROUTING, partitionOf: (key) => key.startsWith("far") ? 1 : 2 },
    call,
    execute: (make, options) => call(make(), options),
    runRounds: (send) => send(),
    sleep(durationMs) {
      sent.push("pause");
      pausesMs.push(durationMs);
    },
    computeDeadline: ({ timeoutMs = 200_000 }, startedMs) => startedMs + timeoutMs,
    appliedAt: () => 4,
    noteAllApplied() {},
  };
  return { caller, sent, requests, pausesMs };
}

/** Begins one run with the given plan. */
export function begin(steps = [], plan = {}) {
  const script = scripted(steps);
  const claim = new RunClaim(script.caller, remaining, plan);
  const reader = new SnapshotReader(script.caller, remaining, claim, plan.prefetch);
  return { ...script, claim, reader, tx: new BufferedTransaction(reader, false) };
}

/** Starts `kv.transact` against scripted responses. */
export function start(steps, callback, options = {}, { queue } = {}) {
  const script = scripted(steps);
  const timer = new ManualTimer();
  const result = transact(
    script.caller,
    timer,
    queue ?? new ConflictQueue(timer),
    callback,
    options,
  );
  return { ...script, result, timer };
}
