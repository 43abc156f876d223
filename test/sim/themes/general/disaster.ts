// The end of some runs of the theme `general`: most of the remaining machines are destroyed, and an
// operator runs the real `kv recover` as the manual says. Whatever the cluster has been through, the
// command must save every partition of which a survivor has a replica. The theme `tools` checks the
// contents of the file.

import { META_PARTITION } from "../../../../src/base/ids.ts";
import { requireThat } from "../../workloads/burst.ts";
import { replicasOf } from "../../world/cluster_state.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { SimNode } from "../../world/sim_node.ts";
import { Machine, Process, type Wire } from "../tools/machine.ts";
import { STEP_DOWN_MS } from "../tools/routes/recover.ts";
import { Shell } from "../tools/shell.ts";
import type { Stage } from "./stage.ts";

const CHECK = "the survivors' data can be recovered";
/** Times after which the operator arrives. After the longer one, the survivors' timers have run out. */
const DELAYS_MS = [STEP_DOWN_MS, 40_000];
const RUN_MS_MAX = 300_000;
const FAST_WIRE: Wire = { delayMs: (delayMs) => delayMs, breaks: () => false };

/** The JSON output of `kv recover`. */
interface Report {
  readonly partitions: readonly { readonly partition: number; readonly applied: number }[];
}

export class Disaster {
  /** Replacements for the globals that the command uses. */
  readonly globals: Readonly<Record<string, unknown>>;
  readonly #stage: Stage;
  readonly #random: SeededRandom;
  readonly #shell: Shell;

  constructor(stage: Stage, random: SeededRandom) {
    const { checks: { truth: { cluster: { network } } }, nodes, scheduler, trace } = stage;
    this.#stage = stage;
    this.#random = random;
    const machine = new Machine({ scheduler, network, nodes, random });
    this.globals = machine.globals();
    this.#shell = new Shell({
      machine,
      operator: machine.current = new Process(machine, "operator", FAST_WIRE),
      nemesis: { wire: FAST_WIRE, hasFaultSince: () => false, noteActivity() {}, heal() {} },
      random,
      trace,
      interruptChance: 0,
      limits: {},
      commonArgs: [],
      onRequest() {},
    });
  }

  fail(invariant: string, message: string): void {
    this.#stage.fail(invariant, message);
  }

  async execute(): Promise<void> {
    const { checks, injector, nodes, scheduler } = this.#stage;
    const members = checks.listServing().nodes
      .filter(({ config, mayBeDamaged }) => config.role !== "read-replica" && !mayBeDamaged);
    if (members.length < 2) return;
    const count = members.length < 5 ? 1 : 2;
    const survivors = [...new Set(Array.from({ length: count }, () => this.#random.pick(members)))];
    nodes.forEach((node, index) => {
      if (survivors.includes(node)) return;
      injector.machines.strike(node, { kind: "destroy", node: index, silent: false });
    });
    await scheduler.runFor(this.#random.pick(DELAYS_MS));
    await scheduler.settle(this.#recover(survivors), RUN_MS_MAX);
  }

  async #recover(survivors: readonly SimNode[]): Promise<void> {
    const replicas = replicasOf(survivors)
      .filter(({ partition, replica }) => partition !== META_PARTITION && !replica.needsSnapshot)
      .filter(({ replica }) => replica.appliedIndex > 0)
      .map(({ partition, replica: { appliedIndex, isLeader } }) => (
        { partition, appliedIndex, isLeader }
      ));
    const urls = survivors.map(({ config }) => `http://${config.http}`).join();
    const lost = listLostNames(survivors).join();
    const args = ["recover", "left.kvb", "--lost", lost, "-e", urls, "-o", "json"];
    const { code, out, err } = await this.#shell.run(args);
    const isWhole = this.#stage.partitions
      .every((id) => replicas.some(({ partition, isLeader }) => partition === id && isLeader));
    if (isWhole) return requireThat(CHECK, err.includes("Nothing to recover"), () => out + err);
    requireThat(CHECK, code === 0, () => `kv ${args.join(" ")}: exit code ${code}: ${err}`);
    const { partitions }: Report = JSON.parse(out);
    for (const { partition, appliedIndex } of replicas) {
      const applied = partitions.find((saved) => saved.partition === partition)?.applied ?? -1;
      const describe = () => `partition ${partition} was applied up to ${appliedIndex}: ${out}`;
      requireThat(CHECK, applied >= appliedIndex, describe);
    }
  }
}

/** Returns the members that the operator must name: those that were lost with data replicas. */
function listLostNames(survivors: readonly SimNode[]): string[] {
  const running = survivors.map(({ process }) => process!.running!.node);
  const { map } = running.map(({ topology }) => topology)
    .reduce((a, b) => b.epoch > a.epoch ? b : a);
  const hosts = map.partitions.slice(META_PARTITION + 1)
    .flatMap(({ replicas, learners, move }) => [...replicas, ...learners, ...move?.adding ?? []])
    .map(({ nodeId }) => nodeId);
  return map.members
    .filter(({ nodeId }) => hosts.includes(nodeId) && running.every((one) => one.nodeId !== nodeId))
    .map(({ name }) => name);
}
