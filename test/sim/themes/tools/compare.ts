// The oracle of all routes: the target must hold a state that the source has had.

import { Violation } from "../../checks/invariants.ts";
import { isWaiterKey } from "../../../../src/base/lock_keys.ts";
import { countWaiver } from "../../checks/tally.ts";
import type { Item, Items } from "./ledger.ts";
import { hasShortHistory, type Scene } from "./scene.ts";
import { findLeaseTtlMs, isLeased, TWIN_KEYS } from "./workload.ts";

/** Errors of a TTL that the delays of requests explain, without and with faults. */
const SLACK_MS = 1000;
const FAULTY_SLACK_MS = 8000;
/** Documented difference between two deadlines that `kv follow` does not repair. */
const DEADLINE_TOLERANCE_MS = 5000;

export interface Expectation {
  /** The times between which the source was read. TTLs count from a time in this range. */
  readonly fromMs: number;
  readonly toMs: number;
  /** Returns the states that a partition's copy may have. By default, all those of that range. */
  states?(partition: number): readonly { readonly items: Items }[];
  /**
   * The unit that has one state. With `cluster`, the states of the partitions also include each
   * transaction completely or not at all.
   */
  readonly scope: "key" | "partition" | "cluster";
  /** The property that a copy preserves: the TTL that remained, or the time of the expiry. */
  readonly expiry: "remaining" | "wall-clock" | "deadline";
  /** Whether an absolute deadline is copied like a relative TTL. Otherwise it stays as it is. */
  readonly hasOnlyTtls?: boolean;
  /** Whether the copy of a leased key may lack the lease's renewals. */
  readonly missesRenewals?: boolean;
  /** Whether the copy of a leased key may have the whole TTL of its lease. */
  readonly restartsLeases?: boolean;
  /** Returns a key's name in the target, or undefined if the key is not copied. */
  rename?(key: string): string | undefined;
  /** Returns whether a key of the target may have any state. */
  ignores?(key: string): boolean;
  /** Returns whether two content types count as equal. */
  isSameType?(source: string, target: string): boolean;
  /** Items of the target that must not have changed. */
  readonly kept?: Items;
}

/** Draws the `--expiry` of a restore or an import, and returns it with what it preserves. */
export function drawExpiry({ random }: Scene): { flags: string[]; expiry: Expectation["expiry"] } {
  return random.chance(0.5)
    ? { flags: [], expiry: "wall-clock" }
    : { flags: ["--expiry", "restore-point"], expiry: "remaining" };
}

function describe(item: Item | undefined): string {
  if (item === undefined) return "absent";
  const { value, contentType, expiresAtMs, ttlMs } = item;
  const text = value.length > 80 ? `${value.slice(0, 40)}…${value.slice(-40)}` : value;
  const expiry = expiresAtMs === undefined ? "" : `, TTL ${ttlMs} until ${expiresAtMs}`;
  return `${JSON.stringify(text)} (${value.length} bytes, ${contentType}${expiry})`;
}

export function isLive(item: Item | undefined): item is Item {
  return item !== undefined && (item.expiresAtMs ?? Infinity) > Date.now();
}

function isCopy(
  key: string,
  original: Item | undefined,
  copy: Item | undefined,
  expectation: Expectation,
  slackMs: number,
  scene: Scene,
): boolean {
  const { source, shell } = scene;
  const { fromMs, toMs, expiry, missesRenewals, isSameType = Object.is } = expectation;
  if (original === undefined) return !isLive(copy);
  // An interrupted restore may have been repeated with `--merge`, which leaves out locks.
  if (copy === undefined && isWaiterKey(key) && shell.hasMerged) return true;
  const isSame = copy?.value === original.value &&
    isSameType(original.contentType, copy.contentType);
  const { expiresAtMs } = original;
  if (expiresAtMs === undefined) return isSame && copy.expiresAtMs === undefined;
  if (original.wallDeadlineMs !== undefined && !expectation.hasOnlyTtls && expiry !== "remaining") {
    if (!isLive(copy)) return expiresAtMs <= Date.now() + slackMs;
    if (copy.wallDeadlineMs === original.wallDeadlineMs) return isSame;
    // The checksums of `kv follow` do not tell close deadlines apart.
    if (expiry !== "deadline" || !hasShortHistory(scene)) return false;
  }
  const isRestarted = expectation.restartsLeases && isLeased(key);
  if (expiry === "wall-clock") {
    // A backup lacks the renewals of a lease, which may count as renewed at the restore point.
    const isUncertain = (isRestarted || missesRenewals) && isLeased(key);
    const earliestMs = isUncertain ? -Infinity : expiresAtMs - slackMs;
    const latestMs = isUncertain ? Math.max(expiresAtMs, toMs + findLeaseTtlMs(key)) : expiresAtMs;
    if (!isLive(copy)) return earliestMs <= Date.now();
    const endMs = copy.expiresAtMs ?? Infinity;
    return isSame && endMs >= earliestMs && endMs <= latestMs + slackMs;
  }
  if (isRestarted && isSame && copy.ttlMs === findLeaseTtlMs(key)) {
    return expiresAtMs >= fromMs - slackMs;
  }
  // A change that is read after its key has left the lease is not known to be leased.
  const mayBeUnmarked = isRestarted &&
    source.ledger.items().get(key)?.revision !== original.revision;
  const isFromChanges = missesRenewals && isLeased(key) || mayBeUnmarked;
  const earlyMs = isFromChanges ? Infinity : slackMs;
  if (!isLive(copy) && expiresAtMs - earlyMs <= toMs) return true;
  // A collection may expire before it is complete.
  if (copy?.expiresAtMs === undefined || isLive(copy) && !isSame) return false;
  if (expiry === "deadline") {
    const lateMs = copy.expiresAtMs - expiresAtMs;
    return lateMs >= -earlyMs && lateMs <= slackMs + DEADLINE_TOLERANCE_MS;
  }
  const readMs = expiresAtMs - copy.ttlMs!;
  return readMs >= fromMs - slackMs && readMs <= toMs + earlyMs ||
    // The lease was renewed after its remainder had been recorded.
    !!isRestarted && readMs > toMs && copy.ttlMs! > 1;
}

/**
 * Returns whether `later` only extends the deadline of `earlier`, by so little that the checksums
 * of `kv follow` do not tell them apart.
 */
function isSlightRenewal(earlier: Item | undefined, later: Item | undefined): boolean {
  if (earlier?.expiresAtMs === undefined || later?.expiresAtMs === undefined) return false;
  const extensionMs = later.expiresAtMs - earlier.expiresAtMs;
  return earlier.value === later.value && earlier.contentType === later.contentType &&
    extensionMs > 0 && extensionMs <= DEADLINE_TOLERANCE_MS + SLACK_MS;
}

/** Throws `Violation` unless the target meets `expectation`. */
export function checkCopy(scene: Scene, expectation: Expectation): void {
  const { source, target, nemesis } = scene;
  const { fromMs, toMs, scope, rename = (key) => key, ignores, kept = new Map() } = expectation;
  const fail = (message: string) => {
    throw new Violation(
      "the target holds a state of the source",
      `${message}; read ${fromMs} to ${toMs}`,
    );
  };
  const slackMs = nemesis.hasFaultSince(0) ? FAULTY_SLACK_MS : SLACK_MS;
  if (slackMs > SLACK_MS) countWaiver("the TTL of a copy whose requests were delayed");
  // Only checksums can find the changes that the source's history has dropped.
  const reliesOnChecksums = expectation.expiry === "deadline" && hasShortHistory(scene);
  const copies = target.ledger.items();
  checkKept(copies, kept);
  const explained = new Set(kept.keys());
  for (const partition of source.partitions) {
    const versions = expectation.states?.(partition) ??
      source.ledger.during(partition, fromMs, toMs);
    const states = [...new Set(versions.map(({ items }) => items))];
    const keys = [...new Set(states.flatMap((items) => [...items.keys()]))].filter((key) => {
      const name = rename(key);
      return name !== undefined && !kept.has(name) && explained.add(name) && !ignores?.(name);
    });
    const matches = (key: string, original: Item | undefined) =>
      isCopy(key, original, copies.get(rename(key)!), expectation, slackMs, scene);
    const differs = (items: Items, key: string) =>
      !matches(key, items.get(key)) &&
      !(reliesOnChecksums &&
        source.ledger.versions(partition).some(({ items: earlier }) =>
          isSlightRenewal(earlier.get(key), items.get(key)) && matches(key, earlier.get(key))
        ));
    for (const unit of scope === "key" ? keys.map((key) => [key]) : [keys]) {
      if (states.some((items) => !unit.some((key) => differs(items, key)))) continue;
      const [{ items, wrong }] = states.toReversed()
        .map((items) => ({ items, wrong: unit.filter((key) => differs(items, key)) }))
        .sort((a, b) => a.wrong.length - b.wrong.length);
      const lines = wrong.slice(0, 3).map((key) =>
        `${JSON.stringify(key)} is ${describe(copies.get(rename(key)!))}, ` +
        `not ${describe(items.get(key))}`
      );
      fail(
        `in the closest of ${states.length} states of partition ${partition}, ${lines.join("; ")}`,
      );
    }
  }
  for (const [key, copy] of copies) {
    if (explained.has(key) || !isLive(copy) || ignores?.(key)) continue;
    fail(`${JSON.stringify(key)} is ${describe(copy)}, not absent`);
  }
  const twins = TWIN_KEYS.filter((key) => rename(key) === key).map((key) => copies.get(key)?.value);
  if (scope === "cluster" && new Set(twins).size > 1) fail(`a transaction is split: ${twins}`);
}

/** Throws `Violation` if a key of `kept` has been written since. Undefined stands for a deletion. */
export function checkKept(items: Items, kept: ReadonlyMap<string, Item | undefined>): void {
  for (const [key, item] of kept) {
    if (items.get(key)?.revision === item?.revision) continue;
    const message = `${JSON.stringify(key)} is ${describe(items.get(key))}, not ${describe(item)}`;
    throw new Violation("a tool keeps the writes of other clients", message);
  }
}

/** Throws `Violation` unless every copied key has a greater revision than the source has issued. */
export function checkRevisions({ source, target }: Scene, kept: Items = new Map()): void {
  const { highestRevision } = source.ledger;
  for (const [key, { revision, expiresAtMs }] of target.ledger.items()) {
    if (revision > highestRevision || kept.has(key) || expiresAtMs !== undefined) continue;
    const message = `${JSON.stringify(key)} has ${revision}, and the source ${highestRevision}`;
    throw new Violation("revisions keep growing", message);
  }
}
