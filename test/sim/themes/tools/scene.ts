// The context of a route of the theme `tools`, and the operator's actions that routes share.

import { connect, type Kv, PontoonError } from "../../../../src/client/mod.ts";
import { Violation } from "../../checks/invariants.ts";
import type { LimitOverrides } from "../../limits/ranges.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { Cluster } from "./cluster.ts";
import type { Items } from "./ledger.ts";
import type { Machine } from "./machine.ts";
import type { Nemesis } from "./nemesis.ts";
import type { Shell } from "./shell.ts";
import { FIXED_KEYS, sleep, type Workload } from "./workload.ts";

const ATTEMPTS_MAX = 30;

export interface Scene {
  readonly source: Cluster;
  readonly target: Cluster;
  readonly machine: Machine;
  readonly nemesis: Nemesis;
  readonly shell: Shell;
  readonly workload: Workload;
  readonly random: SeededRandom;
  readonly limits: LimitOverrides;
  readonly hasTokens: boolean;
  readonly evictionMs: number;
  /** Replaces the target with a new, empty cluster at the same addresses. */
  replaceTarget(): Promise<void>;
}

/** Returns `args` with the given probability, and otherwise no arguments. */
export function maybe({ random }: Scene, chance: number, ...args: string[]): string[] {
  return random.chance(chance) ? args : [];
}

/** Returns whether a reader of a partition's changes can fall behind its history. */
export function hasShortHistory({ limits }: Scene): boolean {
  return "HISTORY_EVENTS_MAX" in limits || "HISTORY_BYTES_MAX" in limits;
}

export function require(holds: boolean, invariant: string, detail: string): void {
  if (!holds) throw new Violation(invariant, detail);
}

/** Calls `use` with a client of `cluster`, and again after each failure. */
export async function withClient<T>(cluster: Cluster, use: (kv: Kv) => Promise<T>): Promise<T> {
  for (let attempt = 1;; attempt++) {
    try {
      await using kv = await connect(cluster.urls.split(","), { timeoutMs: 20_000 });
      return await use(kv);
    } catch (error) {
      if (!(error instanceof PontoonError) || attempt === ATTEMPTS_MAX) throw error;
      await sleep(500);
    }
  }
}

/**
 * Writes keys of the operator's own to the target, and one that the source has too. Returns the keys
 * that a tool must keep.
 */
export async function occupyTarget(scene: Scene, keepsShared: boolean): Promise<Items> {
  const shared = scene.random.pick(FIXED_KEYS);
  await withClient(scene.target, (kv) => Promise.all(["own", shared].map((k) => kv.set(k, "own"))));
  const items = new Map(scene.target.ledger.items());
  if (!keepsShared) items.delete(shared);
  return items;
}

/** Requires that `action` changes no key of the target. */
export async function leavingTarget(scene: Scene, action: () => Promise<void>): Promise<void> {
  // An election can move the deadline of a leased key without a write (invariant: steady-time).
  const list = () =>
    JSON.stringify(
      Array.from(
        scene.target.ledger.items(),
        ([key, { value, contentType, revision }]) => [key, value, contentType, revision],
      ),
    );
  const before = list();
  await action();
  require(list() === before, "a refused command writes nothing", `${list()} was ${before}`);
}
