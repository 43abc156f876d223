// Text formatting for reports: the one-sentence verdict and lists.

import { listLeaderChanges } from "../base/leader_observer.ts";
import { nemesesText, type RunOptions, shortSystemName } from "../options.ts";
import { isModulePath } from "../systems/capabilities.ts";
import type { Fault } from "../types.ts";
import type { Valid } from "../check/verdict.ts";
import type { RunRecord } from "../check/run_record.ts";
import { counted, formatDuration } from "../base/numbers.ts";

/** Formats a list as "a, b and c". */
export function listed(items: readonly string[]): string {
  return items.length < 2 ? items.join("") : `${items.slice(0, -1).join(", ")} and ${items.at(-1)}`;
}

/** Returns the word that the terminal has for a verdict. In lower case, it is also a CSS class. */
export function verdictWord(valid: Valid): "Held" | "Violation" | "Unknown" {
  return valid === true ? "Held" : valid === false ? "Violation" : "Unknown";
}

const SYSTEM_NAMES: Readonly<Record<string, string>> = {
  "pontoon": "Pontoon",
  "pontoon-deno-kv": "Pontoon through Deno.openKv()",
  "pontoon-redis": "Pontoon through its Redis frontend",
  "deno-kv": "Deno KV",
  "etcd": "etcd",
};

export function systemTitle(name: string): string {
  return SYSTEM_NAMES[name] ?? shortSystemName(name);
}

/** Describes the system under test, including its mutant, if any. */
export function describeSystem({ system, mutant }: Pick<RunOptions, "system" | "mutant">): string {
  const title = systemTitle(system);
  return mutant === undefined ? title : `${title} with the mutant ${mutant}`;
}

/** Maximum number of fault kinds that are listed individually. */
const KINDS_MAX = 4;

/** Summarizes the faults, for example "with 3 faults (2 × kill, 1 × pause)". */
export function faultsText({ faults }: { readonly faults: readonly Fault[] }): string {
  if (faults.length === 0) return "without faults";
  const counts = new Map<string, number>();
  for (const { kind } of faults) counts.set(kind, (counts.get(kind) ?? 0) + 1);
  if (counts.size > KINDS_MAX) {
    return `with ${counted(faults.length, "fault")} of ${counts.size} kinds`;
  }
  const kinds = [...counts].map(([kind, count]) => `${count} × ${kind}`);
  return `with ${counted(faults.length, "fault")} (${kinds.join(", ")})`;
}

/** Property that each workload checks, if it is not single-key linearizability. */
const CHECKED_PROPERTIES: Readonly<Record<string, string>> = {
  bank: "strictly serializable",
  txn: "strictly serializable",
  "list-append": "strictly serializable",
  predicate: "strictly serializable",
  ttl: "correct",
  lock: "correct",
  mutex: "correct",
  counter: "correct",
  watch: "correct",
};

/**
 * Returns the verdict and its basis as one sentence. With `isBrief`, a run that held leaves out its
 * faults and leader changes.
 */
export function formatVerdict(record: RunRecord, { isBrief = false } = {}): string {
  const { valid, calls, options, elections, leadersOf, elapsedMs, judgement } = record;
  const system = describeSystem(options);
  if (valid === "unknown") return `This run of ${system} is inconclusive.`;
  const what =
    `${counted(calls.length, "operation")} of ${listed(options.workload.split("+"))} by ` +
    `${counted(options.concurrency, "client")} in ${formatDuration(elapsedMs)}`;
  const property = CHECKED_PROPERTIES[options.workload] ??
    (isModulePath(options.workload) ? "correct" : "linearizable");
  if (valid === false) {
    return `${system} violated its guarantees: ${what}, ${
      faultsText(record)
    }, produced a history ` +
      `that no ${property} system allows.`;
  }
  const changes = listLeaderChanges(elections).length;
  const leader = `the leader${leadersOf === undefined ? "" : ` of ${leadersOf}`}`;
  const led = options.nodes === 1 || elections.length === 0
    ? ""
    : changes === 0
    ? `; ${leader} did not change`
    : `; ${leader} changed ${["", "once", "twice"][changes] ?? `${changes} times`}`;
  const { conclusion, verdict, holds } = judgement;
  const shown = judgement.workload !== undefined
    ? ": every workload passed its checks"
    : conclusion !== undefined
    ? `: ${conclusion.holds}`
    : verdict?.verdict === "unknown" && holds !== undefined
    ? ` are ${holds}`
    : ` are ${property === "correct" ? "linearizable" : property}`;
  return `${system} held: ${what}${shown}${isBrief ? "" : `, ${faultsText(record)}${led}`}.`;
}

export function formatTitle({ options }: Pick<RunRecord, "options">): string {
  return `${describeSystem(options)}: ${options.workload} × ${nemesesText(options.nemeses)}`;
}

/** Formats an ISO 8601 time to the minute: "2026-03-01 14:02 UTC". */
export function formatDate(time: string): string {
  return `${time.slice(0, 16).replace("T", " ")} UTC`;
}

/** Lists the components of a run with their versions. `results.json` has the whole hashes. */
export function formatVersions(versions: Readonly<Record<string, string>>): string[] {
  return Object.entries(versions)
    .map(([name, version]) => `${name} ${String(version).replace(/^(sha256:\w{12})\w+$/, "$1")}`);
}
