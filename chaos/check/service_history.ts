// Evidence of service from the history alone, for each node and each kind of operation. A pooled
// share of successes would hide a node that stays down, or a kind of write that never commits again.

import { countLeading } from "../base/sorted.ts";
import type { RunOptions } from "../options.ts";
import type { Fault, Impact, SystemNode } from "../types.ts";
import type { RecordedCall, Violation, WorkloadPart } from "../workloads/types.ts";
import { withoutConflicts } from "./availability.ts";
import type { CoverageCheck } from "./coverage_checks.ts";
import { mergePeriods } from "./outages.ts";
import { isRefusal, isSuccess } from "./success_rate.ts";

type Period = Pick<Fault, "atMs" | "untilMs">;

/** Number of calls at either end of a history that `abridgeHistory` keeps. */
const END_CALLS = 10_000;

/**
 * Returns the start and the end of a long history. The runner decides from them how long to wait,
 * which it does again and again. The verdict always comes from all calls.
 */
export function abridgeHistory(calls: readonly RecordedCall[]): readonly RecordedCall[] {
  return calls.length <= 2 * END_CALLS
    ? calls
    : [...calls.slice(0, END_CALLS), ...calls.slice(-END_CALLS)];
}

/** Returns whether the call's own node answered it. A second request goes to another node. */
function isServedByItsNode(call: RecordedCall): boolean {
  return isSuccess(call) && call.attempts <= 1;
}

function listBefore(calls: readonly RecordedCall[], faults: readonly Period[]): RecordedCall[] {
  const firstMs = Math.min(...faults.map(({ atMs }) => atMs));
  return calls.filter(({ doneMs = Infinity }) => doneMs < firstMs);
}

function nameKind({ kind, workload }: RecordedCall): string {
  return workload === undefined ? kind : `${kind} in ${workload}`;
}

/**
 * Returns the periods, as positions in the history, in which a node served the calls of `own` without
 * a failure. Each lasts from the end of its first call to the start of its last.
 */
function listStreaks(own: readonly RecordedCall[]): { from: number; to: number }[] {
  const streaks: { from: number; to: number }[] = [];
  let isBroken = true;
  for (const call of own) {
    const isServed = isServedByItsNode(call);
    if (isServed && isBroken) streaks.push({ from: call.return!, to: call.call });
    if (isServed) streaks.at(-1)!.to = call.call;
    isBroken = !isServed;
  }
  return streaks.filter(({ from, to }) => from < to);
}

/** Returns whether two nodes served side by side. Two primaries in turn do not. */
function areSideBySide(calls: readonly RecordedCall[]): boolean {
  const streaks = [...Map.groupBy(withoutConflicts(calls), ({ node }) => node).values()]
    .flatMap(listStreaks).sort((a, b) => a.from - b.from);
  return streaks.some(({ from }, i) => i > 0 && from < streaks[i - 1]!.to);
}

/** Returns the key of a call. In a user's workload, that may be its first argument. */
function findKey({ input }: RecordedCall): string | undefined {
  const { f: _, value: __, key, ...rest } = Object(input);
  return JSON.stringify(key ?? Object.values(rest)[0]);
}

/**
 * Returns whether a node's rejections depend on the key rather than on the time: it rejects a
 * foreign key, serves another key, and rejects the first again. A slow start or an outage would
 * have no success in between.
 *
 * @param own the node's calls of one kind, in a period without faults
 */
function refusesByKey(
  own: readonly RecordedCall[],
  isForeign: (call: RecordedCall) => boolean,
): boolean {
  const served = own.filter(isServedByItsNode);
  return [...Map.groupBy(own.filter(isForeign), findKey).values()].some((same) => {
    const [from, to] = [same[0]!.return!, same.at(-1)!.call];
    const end = countLeading(served, ({ call }) => call < to);
    for (let i = countLeading(served, ({ call }) => call <= from); i < end; i++) {
      if (served[i]!.return! < to) return true;
    }
    return false;
  });
}

/**
 * Returns the nodes that serve only a shard. A key is foreign to a node that never serves it but
 * later serves other keys. A shard owner encounters such a key even before the first fault. Its
 * rejections prove nothing, so the final reads and writes of every key check its recovery instead.
 */
function listShardOwners(calls: readonly RecordedCall[], faults: readonly Period[]): string[] {
  const faulty = mergePeriods(faults);
  const countHealed = (call: RecordedCall) =>
    countLeading(faulty, ({ untilMs }) => untilMs <= call.atMs);
  const isCalm = (call: RecordedCall) => {
    const next = faulty[countHealed(call)];
    return next === undefined || (call.doneMs ?? Infinity) < next.atMs;
  };
  const nameGroup = (call: RecordedCall) => `${countHealed(call)} ${nameKind(call)}`;
  return [...Map.groupBy(withoutConflicts(calls), ({ node }) => node)].flatMap(([name, own]) => {
    if (listBefore(own, faults).every(isServedByItsNode)) return [];
    const served = own.filter(isServedByItsNode);
    const keys = new Set(served.map(findKey));
    const lastServed = new Map(served.map((call) => [nameKind(call), call.call]));
    const isForeign = (call: RecordedCall) =>
      !keys.has(findKey(call)) && call.return! < (lastServed.get(nameKind(call)) ?? -1) &&
      listErrors([call]).every(isRefusal);
    const isOwner = listBefore(own, faults).some(isForeign) &&
      [...Map.groupBy(own.filter(isCalm), nameGroup).values()]
        .some((group) => refusesByKey(group, isForeign));
    return isOwner ? name : [];
  });
}

/**
 * Returns the served calls of each kind that nodes served side by side before the first fault. Any
 * other kind may be a primary's, and another node may have become the primary since.
 */
function listShared(calls: readonly RecordedCall[], faults: readonly Period[]): RecordedCall[] {
  const shared = [...Map.groupBy(listBefore(calls, faults), nameKind)]
    .flatMap(([kind, own]) => areSideBySide(own) ? kind : []);
  const owners = listShardOwners(calls, faults);
  return calls.filter((call) =>
    isServedByItsNode(call) && !owners.includes(call.node) && shared.includes(nameKind(call))
  );
}

/**
 * Returns the nodes that must each accept a write after the faults. This is every node that has
 * ever accepted one, unless only one node at a time accepts writes.
 *
 * @param probed the nodes that accepted writes side by side before the clients started
 */
export function listWriters(
  calls: readonly RecordedCall[],
  faults: readonly Period[],
  probed: readonly string[],
): string[] {
  const writes = calls.filter(({ kind }) => kind === "write" || kind === "put");
  const served = probed.length > 0 ? writes.filter(isServedByItsNode) : listShared(writes, faults);
  const owners = listShardOwners(calls, faults);
  return [...new Set([...probed, ...served.map(({ node }) => node)])]
    .filter((name) => !owners.includes(name));
}

/** Returns the names of the members that are certain to get calls: either all, or none. */
export function listCalled(
  { clients, concurrency }: Pick<RunOptions, "clients" | "concurrency">,
  members: readonly Pick<SystemNode, "name">[],
): string[] {
  return clients === "follow" || concurrency < members.length
    ? []
    : members.map(({ name }) => name);
}

/** Returns those of `nodes` that have answered a call which started at `sinceMs` or later. */
export function listAnswering(
  calls: readonly RecordedCall[],
  nodes: readonly string[],
  sinceMs: number,
): string[] {
  const served = calls.filter((call) => call.atMs >= sinceMs && isServedByItsNode(call));
  return nodes.filter((name) => served.some(({ node }) => node === name));
}

function isWrite({ isRead, kind }: RecordedCall): boolean {
  return isRead === undefined ? kind === "write" || kind === "put" : !isRead;
}

/** Measures the calls between `sinceMs` and `nowMs`. A wait of `delayMs` counts as a disturbance. */
export function measureImpact(
  calls: readonly RecordedCall[],
  sinceMs: number,
  nowMs: number,
  delayMs: number,
): Impact {
  const recent = withoutConflicts(calls.filter(({ doneMs = nowMs }) => doneMs > sinceMs));
  const disturbed = recent.filter((call) =>
    call.outcome !== undefined && !isServedByItsNode(call) ||
    (call.doneMs ?? nowMs) - Math.max(call.atMs, sinceMs) >= delayMs
  );
  const served = recent.filter((call) => isWrite(call) && call.atMs >= sinceMs && isSuccess(call));
  return {
    disturbed: disturbed.length,
    writes: { disturbed: disturbed.filter(isWrite).length, served: served.length },
  };
}

function listErrors(calls: readonly RecordedCall[]): string[] {
  return calls.flatMap(({ outcome }) =>
    outcome === undefined || outcome.type === "ok" ? [] : outcome.error
  );
}

function describeMissing(what: string, calls: readonly RecordedCall[]): CoverageCheck {
  const errors = listErrors(calls);
  const cause = errors.length === 0 ? "" : `; the last failed with: ${errors.at(-1)}`;
  return {
    name: `${what} again after the last heal`,
    passed: false,
    detail: `none of ${calls.length} calls did${cause}`,
    isSymptom: true,
  };
}

/** The calls of a run, and the context that determines which of them must succeed again. */
export interface ServiceHistory {
  readonly calls: readonly RecordedCall[];
  /** The faults that the clients ran under. */
  readonly faults: readonly Period[];
  /** The kinds of a single workload, or else the parts of a combined one. Setup calls have others. */
  readonly kinds: readonly string[];
  readonly parts: readonly Pick<WorkloadPart, "name" | "kinds">[];
  /** The nodes that get calls after the last heal. */
  readonly called: readonly string[];
}

/**
 * Returns a failed check for each service that existed before the first fault, and that the calls
 * after the last heal do not show:
 *
 * - Each kind of operation that succeeded must succeed again.
 * - Each node that served must serve again.
 * - A node that fails a kind which it used to serve must also serve that kind again.
 */
export function findMissingService(history: ServiceHistory): CoverageCheck[] {
  const { faults, kinds, parts, called } = history;
  const calls = history.calls.filter(({ kind, workload }) =>
    (parts.find(({ name }) => name === workload)?.kinds ?? kinds).includes(kind)
  );
  const healedMs = Math.max(...faults.map(({ untilMs }) => untilMs));
  const later = calls.filter(({ atMs }) => atMs >= healedMs);
  const succeeded = Map.groupBy(listBefore(calls, faults).filter(isSuccess), nameKind);
  const laterByKind = Map.groupBy(later, nameKind);
  const missingKinds = [...succeeded].flatMap(([kind, [first]]) => {
    const own = laterByKind.get(kind) ?? [];
    if (own.some(isSuccess)) return [];
    const missing = describeMissing(`operations of kind ${kind} succeeded`, own);
    return [{ ...missing, ...first!.workload && { workload: first!.workload } }];
  });
  const shared = listShared(calls, faults);
  const missingNodes = called.flatMap((name) => {
    const served = new Set(shared.filter(({ node }) => node === name).map(nameKind));
    const own = later.filter(({ node }) => node === name);
    if (served.size === 0) return [];
    if (!own.some(isServedByItsNode)) return [describeMissing(`${name} served`, own)];
    const completed = withoutConflicts(own).filter(({ outcome }) => outcome !== undefined);
    return [...Map.groupBy(completed, nameKind)]
      .filter(([kind, same]) => served.has(kind) && !same.some(isSuccess))
      .map(([kind, same]) => describeMissing(`${name} served operations of kind ${kind}`, same));
  });
  return [...missingKinds, ...missingNodes];
}

/**
 * Returns a violation for each node that served concurrently with others, and has rejected every
 * call for `patienceMs` after the last heal. Timeouts prove nothing, because the machine may be
 * busy.
 */
export function findDeadNodes(history: ServiceHistory, patienceMs: number): Violation[] {
  const { calls, faults, called } = history;
  const healedMs = Math.max(...faults.map(({ untilMs }) => untilMs));
  const served = new Set(listShared(calls, faults).map(({ node }) => node));
  return called.filter((name) => served.has(name)).flatMap((name) => {
    const own = withoutConflicts(calls).filter(({ node, atMs }) =>
      node === name && atMs >= healedMs
    );
    const refusals = listErrors(own).filter(isRefusal);
    if (own.some(isSuccess) || 2 * refusals.length <= own.length) return [];
    const watchedMs = own.at(-1)!.atMs - own[0]!.atMs;
    const message = `${name} served no call (${refusals.at(-1)}), although there had been no ` +
      `fault for ${Math.round(watchedMs / 1000)} s`;
    return watchedMs < patienceMs ? [] : [{ anomaly: "no recovery", message, calls: [] }];
  });
}
