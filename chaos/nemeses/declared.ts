// Runs the faults that a system declares for itself (`DeclaredFault` in `system_module.ts`). The
// runner chooses the target and controls its process, and the system supplies the steps.

import { pick } from "../base/random.ts";
import type { ActiveFault, FaultOutline, Nemesis, NemesisContext, SystemNode } from "../types.ts";
import { killNodes } from "./evidence.ts";
import { choose, findLeader } from "./targets.ts";

function describeError(cause: unknown): string {
  return cause instanceof Error ? cause.message : String(cause);
}

async function chooseTarget(arena: NemesisContext, { target }: FaultOutline): Promise<SystemNode> {
  if (target !== "follower") {
    const isLeader = target === "leader" || target === undefined && arena.random() < 0.5;
    return (await choose(arena, isLeader ? "leader" : "one"))[0]!;
  }
  const { node: leader } = await findLeader(arena);
  const followers = arena.system.nodes.filter((node) => node !== leader);
  return followers.length === 0 ? leader : pick(arena.random, followers);
}

async function inject(arena: NemesisContext, outline: FaultOutline): Promise<ActiveFault> {
  const { system } = arena;
  const { name, steps } = outline;
  const node = await chooseTarget(arena, outline);
  const perform = async (step: FaultOutline["steps"][number]) =>
    steps.includes(step) ? await system.performFaultStep!(name, step, node) : undefined;
  const complete = (step: "whileStopped" | "heal") =>
    perform(step).catch((cause) => {
      throw new Error(`Cannot complete the fault ${name}: ${step} failed: ${describeError(cause)}`);
    });
  const fault = { targets: [node.name], detail: `${name} on ${node.name}` };
  const withoutEffect = (detail: string) => ({
    ...fault,
    verify: () => ({ bit: false, detail }),
    heal() {},
  });
  let evidence: unknown;
  try {
    evidence = await perform("inject");
  } catch (cause) {
    return withoutEffect(`inject failed: ${describeError(cause)}`);
  }
  if (evidence === false) return withoutEffect("inject reported no effect");
  // Only the system can observe its own fault, so a step that completes is the evidence.
  let bit = true;
  if (steps.includes("whileStopped")) {
    ({ bit } = await killNodes(system, [node]));
    try {
      await complete("whileStopped");
    } finally {
      await system.restart(node);
    }
  }
  return {
    ...fault,
    verify: () => ({ bit, detail: typeof evidence === "string" ? evidence : "" }),
    heal: async () => void await complete("heal"),
  };
}

export function declaredNemesis(outline: FaultOutline): Nemesis {
  return {
    name: outline.name,
    summary: "A fault that the system declares",
    needs: [],
    // A fault that stops its node must not overlap with a kill, which could restart that node.
    layer: outline.steps.includes("whileStopped") ? "nodes" : "machines",
    pace: { quietMs: [800, 2000], faultMs: [500, 2000] },
    inject: (arena) => inject(arena, outline),
  };
}
