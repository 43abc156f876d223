// Mutants of the rules that keep moves from doing harm, and every repairable group repaired.

import { killedBy, type Mutant } from "../types.ts";

const harmTest = killedBy("test/sim/scenarios/cluster/harmless_moves_long_test.ts");
const repairTest = killedBy("test/sim/scenarios/cluster/failing_members_long_test.ts");
const planTest = killedBy("test/partition/optional_steps_test.ts");

export const HARMFUL_REPAIR_MUTANTS: readonly Mutant[] = [
  {
    name: "degraded-group-is-balanced-onto-a-successor",
    breaks: "a group that lacks a voter gives up no working voter",
    recipe: harmTest("successors"),
    file: "src/partition/plan.ts",
    target: 'import { bypassesRepair, findHarm } from "./optional_steps.ts";',
    replacement: `import type * as rules from "./optional_steps.ts";
const bypassesRepair: typeof rules.bypassesRepair = () => false;
const findHarm: typeof rules.findHarm = () => undefined;`,
    also: {
      file: "src/partition/reconcile.ts",
      target: "move.isOptional && isUntouched",
      replacement: "self < 0 && isUntouched",
    },
  },
  {
    name: "degraded-group-takes-optional-steps",
    breaks: "a group that lacks a voter is repaired first",
    recipe: planTest("lacks"),
    file: "src/partition/optional_steps.ts",
    target: "if (!onlyDrops) return",
    replacement: "if (!onlyDrops && after.length === 0) return",
  },
  {
    name: "new-nodes-get-a-majority",
    breaks: "a group survives the loss of all new machines together",
    recipe: harmTest("together"),
    file: "src/partition/optional_steps.ts",
    target: " && !status.unproven.has(member.nodeId)",
    replacement: "",
  },
  {
    name: "restart-proves-a-new-node",
    breaks: "a new machine is proven only by working without a break",
    recipe: harmTest("restart"),
    file: "src/node/cluster/probation.ts",
    target: "this.#workedMs >= deadAfterMs",
    replacement: "this.#workedMs >= deadAfterMs || metadata.record.boots > 1",
  },
  {
    name: "returning-new-node-is-replaced",
    breaks: "a new member that returns in time keeps its replicas",
    recipe: harmTest("returns"),
    file: "src/node/cluster/outages.ts",
    target: "member.hasFailed(this.#deps.deadAfterMs)",
    replacement:
      "member.hasFailed(this.#deps.deadAfterMs) || (member.outage?.downMs ?? 0) > 10_000",
  },
  {
    name: "deferred-growth-keeps-a-node-unready",
    breaks: "a new node does not wait for replicas that the planner defers",
    recipe: harmTest("ready"),
    file: "src/node/report/readiness.ts",
    target: "unproven: new Set(unproven),",
    replacement: "",
  },
  {
    name: "requested-move-is-held-back",
    breaks: "an operator's move proceeds in a group that lacks a voter",
    recipe: harmTest("operator"),
    file: "src/partition/reconcile.ts",
    target: "move.isOptional && isUntouched",
    replacement: "isUntouched",
  },
  {
    name: "small-groups-wait-for-proven-nodes",
    breaks: "groups of one or two voters are balanced onto a new node at once",
    recipe: planTest("share"),
    file: "src/partition/optional_steps.ts",
    target: "if (before.length <",
    replacement: "if (grows && before.length <",
  },
  {
    name: "running-move-bypasses-a-failed-voter",
    breaks: "a leader promotes no replica in place of a working voter while another is missing",
    recipe: harmTest("meta"),
    file: "src/partition/reconcile.ts",
    target: "move.isOptional && isUntouched",
    replacement: "self < 0 && isUntouched",
  },
  {
    name: "optional-move-delays-a-repair",
    breaks: "an optional move is cancelled when its group loses a voter",
    recipe: planTest("cancelled"),
    file: "src/partition/plan.ts",
    target: "!hopeless && !isHarmful &&",
    replacement: "!hopeless && (!isHarmful || partition >= 0) &&",
  },
  {
    name: "hanging-moves-block-other-repairs",
    breaks: "a move without a majority holds no slot",
    recipe: repairTest("majority"),
    file: "src/partition/move_admission.ts",
    target: "waiting.has(partition)",
    replacement: "waiting.has(-1 - partition)",
  },
  {
    name: "crash-loop-is-never-repaired",
    breaks: "a member that crashes in a loop is replaced",
    recipe: repairTest("loop"),
    file: "src/node/cluster/outages.ts",
    target: "this.workedMs >= recoveryMs",
    replacement: "this.workedMs >= 0 * recoveryMs",
  },
  {
    name: "brief-crash-loop-is-never-repaired",
    breaks: "a member that connects in a crash loop, but never responds, is replaced",
    recipe: repairTest("answered"),
    file: "src/node/cluster/outages.ts",
    target: "member.noteLink(transport.isConnected(nodeId));",
    replacement: "",
  },
  {
    name: "endless-start-is-never-repaired",
    breaks: "a member that never finishes starting is replaced",
    recipe: repairTest("starting"),
    file: "src/node/cluster/outages.ts",
    target: "Math.max(outage.downMs, outage.startMs)",
    replacement: "outage.downMs",
  },
  {
    name: "returning-member-is-replaced",
    breaks: "a member that returns in time keeps its replicas, even if it starts slowly",
    recipe: repairTest("returns"),
    file: "src/node/cluster/outages.ts",
    target: "Math.max(outage.downMs, outage.startMs)",
    replacement: "outage.downMs + outage.startMs",
  },
  {
    name: "broken-disk-is-never-repaired",
    breaks: "a member whose disk hangs or stays full is replaced",
    recipe: repairTest("disk"),
    file: "src/node/routing/leader_discovery.ts",
    target: 'fault ?? "working"',
    replacement: 'fault === "starting" ? fault : "working"',
  },
  {
    name: "full-disk-counts-as-a-voter",
    breaks: "the reports count only voters that can take a write",
    recipe: repairTest("stoppable"),
    file: "src/node/report/tolerance.ts",
    target: "!findReportedFault(reports, ref.nodeId) &&",
    replacement: 'findReportedFault(reports, ref.nodeId) !== "stalled" &&',
  },
  {
    name: "watchdog-cancels-a-healthy-repair",
    breaks: "the time in which a leader writes a snapshot is no stall",
    recipe: repairTest("snapshot"),
    file: "src/node/cluster/move_watchdog.ts",
    target: "if (progress.isPreparingSnapshot) {",
    replacement: "if (progress.isPreparingSnapshot && lag < 0) {",
  },
];
