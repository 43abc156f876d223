// Selects the target nodes of a fault.

import { shuffled } from "../base/random.ts";
import type { Deposed, Layer, NemesisContext, System, SystemNode } from "../types.ts";
import { canInferLeader, inferLeader } from "./inferred_leader.ts";

/** A rule for selecting target nodes. */
export type Choice = "one" | "minority" | "majority" | "all" | "leader";

/** The rules that most nemeses pick from at random. */
export const CHOICES: readonly Choice[] = ["one", "minority", "majority", "leader", "all"];

/** Returns the size of the largest minority of `count` nodes, but at least 1. */
export function minoritySize(count: number): number {
  return Math.max(1, Math.floor((count - 1) / 2));
}

/** How often each node was the first target, per system. Keys have the form "LAYER NODE". */
const firsts = new WeakMap<System, Map<string, number>>();

/**
 * Returns the nodes in random order, with those least often chosen first in `layer` at the front.
 * Every node, and thus the leader, is soon targeted, even if the system does not report a leader.
 */
export function inTurn({ system, random }: NemesisContext, layer: Layer): SystemNode[] {
  const counts = firsts.get(system) ?? new Map<string, number>();
  firsts.set(system, counts);
  const countOf = ({ name }: SystemNode) => counts.get(`${layer} ${name}`) ?? 0;
  const nodes = shuffled(random, system.nodes).sort((a, b) => countOf(a) - countOf(b));
  counts.set(`${layer} ${nodes[0]!.name}`, countOf(nodes[0]!) + 1);
  return nodes;
}

/** Index of the node that is next taken for the leader, per system that reports none. */
const guesses = new WeakMap<System, number>();

/** Returns the reported leader, or else the inferred one, or else the next node in a rotation. */
export async function findLeader({ system }: NemesisContext): Promise<Deposed> {
  const leader = await system.leader();
  if (leader !== undefined) return { node: leader, isGuess: false };
  const hub = await canInferLeader(system) ? await inferLeader(system) : undefined;
  if (hub !== undefined) return { node: hub, isGuess: false, isInferred: true };
  const index = guesses.get(system) ?? 0;
  guesses.set(system, index + 1);
  return { node: system.nodes[index % system.nodes.length]!, isGuess: true };
}

/** Makes `node` the next guess, because no other node served while it was cut off. */
export function guessAgain(system: System, node: SystemNode): void {
  guesses.set(system, Math.max(0, system.nodes.indexOf(node)));
}

/**
 * Selects the nodes for `choice`. If no leader is known, "leader" selects the next node in turn.
 */
export async function choose(arena: NemesisContext, choice: Choice): Promise<SystemNode[]> {
  const { system } = arena;
  const { nodes } = system;
  const minority = minoritySize(nodes.length);
  if (choice === "all") return [...nodes];
  if (choice === "leader") return [(await findLeader(arena)).node];
  const count = { one: 1, minority, majority: Math.floor(nodes.length / 2) + 1 }[choice];
  return inTurn(arena, "nodes").slice(0, count);
}

export function nodeNames(nodes: readonly SystemNode[]): string[] {
  return nodes.map(({ name }) => name);
}
