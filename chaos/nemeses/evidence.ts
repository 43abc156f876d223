// A fault counts only with evidence that it happened. A nemesis therefore reports what it has
// observed, and never what it has asked for. This file holds the evidence that several share.

import type { FaultEffect, System, SystemNode } from "../types.ts";

/** Returns the evidence of a fault in several parts, which has happened only if every part has. */
export function combineEffects(...parts: readonly FaultEffect[]): FaultEffect {
  return {
    bit: parts.every(({ bit }) => bit),
    detail: parts.map(({ detail }) => detail).filter(Boolean).join(", "),
  };
}

/** Kills `nodes`. A node that had already exited is no evidence. */
export async function killNodes(
  system: System,
  nodes: readonly SystemNode[],
): Promise<FaultEffect> {
  const living = nodes.filter(({ running }) => running);
  await Promise.all(nodes.map((node) => system.kill(node)));
  const count = living.filter(({ running }) => !running).length;
  return { bit: count > 0 && count === living.length, detail: `${count} processes were killed` };
}

/** Pauses `nodes`. `System.pause` confirms with the kernel that a running process has stopped. */
export async function pauseNodes(
  system: System,
  nodes: readonly SystemNode[],
): Promise<FaultEffect> {
  await Promise.all(nodes.map((node) => system.pause(node)));
  const count = nodes.filter(({ running }) => running).length;
  return { bit: count > 0, detail: `${count} processes are stopped` };
}
