// File corruption nemesis. It stops a minority of nodes, corrupts their files and restarts them.
//
// The fault takes effect if the nodes log the damage. Healing waits until the cluster has rebuilt
// the affected replicas, because a further loss could otherwise affect a majority. That applies to
// Pontoon; `unknown_files.ts` handles every other system.

import { shuffled } from "../base/random.ts";
import type { Ability, ActiveFault, Nemesis, NemesisContext, SystemNode } from "../types.ts";
import { until } from "../../scripts/support/wait.ts";
import { DAMAGES } from "./corrupt_files.ts";
import { choose, nodeNames } from "./targets.ts";
import { type Damage, damageUnknownFiles } from "./unknown_files.ts";

const SETTLE_TIMEOUT_MS = 60_000;
const TERMINATE_TIMEOUT_MS = 15_000;
const NOTICE_TIMEOUT_MS = 15_000;
/** Matches the log lines of a node that has detected corruption. */
const NOTICED = /damaged|lost acknowledged data/;

function logLength(node: SystemNode): number {
  return Deno.statSync(node.logFile).size;
}

function logSince(node: SystemNode, length: number): string {
  return new TextDecoder().decode(Deno.readFileSync(node.logFile).subarray(length));
}

/** Applies the first applicable kind of corruption, trying the kinds in random order. */
function damage(
  node: SystemNode,
  only: string | undefined,
  arena: NemesisContext,
): string | undefined {
  const ways = only === undefined ? shuffled(arena.random, Object.keys(DAMAGES)) : [only];
  for (const way of ways) {
    const done = DAMAGES[way]!(node.dataDir, arena.random);
    if (done !== undefined) return `${node.name}: ${done}`;
  }
  return undefined;
}

async function injectCorruption(
  arena: NemesisContext,
  only?: string,
): Promise<ActiveFault | undefined> {
  const { system } = arena;
  if (system.abilities.has("unknown-files")) return await damageUnknownFiles(arena, only as Damage);
  const membership = system.membership!;
  await membership.settled(SETTLE_TIMEOUT_MS);
  const targets = await choose(arena, "minority");
  const logs = new Map(targets.map((node) => [node, logLength(node)]));
  // A clean shutdown advances the durable mark to the end of the log, so all of it can be
  // corrupted.
  for (const node of targets) await system.terminate(node, TERMINATE_TIMEOUT_MS);
  const done = targets.map((node) => damage(node, only, arena));
  for (const node of targets) await system.restart(node);
  const details = done.filter((detail) => detail !== undefined);
  if (details.length === 0) return undefined;
  return {
    targets: nodeNames(targets),
    detail: details.join(", "),
    async verify() {
      const noticed = () =>
        targets.filter((node, i) =>
          done[i] !== undefined && NOTICED.test(logSince(node, logs.get(node)!))
        );
      // A node does not read a snapshot that it does not need, so stop waiting once all nodes
      // serve.
      await until("the corruption is detected", NOTICE_TIMEOUT_MS, async () => {
        if (noticed().length === details.length) return true;
        const said = await Promise.all(targets.map((node) => system.status(node)));
        return said.every((status) => status !== undefined && status.length > 0);
      }).catch(() => {});
      const count = noticed().length;
      return { bit: count === details.length, detail: `${count} of ${details.length} detected` };
    },
    heal: () => membership.settled(SETTLE_TIMEOUT_MS),
  };
}

const DAMAGE: Nemesis = {
  name: "damage",
  summary: "Truncates, bit-flips or deletes durable files of a stopped minority",
  needs: ["processes", "files"],
  layer: "nodes",
  pace: { quietMs: [1000, 2000], faultMs: [0, 500] },
  inject: (arena) => injectCorruption(arena),
};

/** What each kind of damage needs besides files. Segments and snapshots exist only in Pontoon. */
function findNeeds(way: string): readonly Ability[] {
  if (way === "flip" || way === "truncate") return [];
  return way in DAMAGES ? ["membership"] : ["unknown-files"];
}

export const DAMAGE_SINGLES: readonly Nemesis[] = [...Object.keys(DAMAGES), "torn", "lost-disk"]
  .map((way) => ({
    ...DAMAGE,
    name: way === "lost-disk" ? way : `damage-${way}`,
    summary: `Corrupts files of a stopped minority, always with ${way}`,
    needs: [...DAMAGE.needs, ...findNeeds(way)],
    inject: (arena) => injectCorruption(arena, way),
  }));

export const DAMAGE_NEMESES: readonly Nemesis[] = [DAMAGE];
