// Tests of the faults aimed at elections, and of the rotation of leaders, on a model of a cluster.

import { assert, assertEquals } from "@std/assert";
import { leadInTurn } from "../../chaos/run/leader_rotation.ts";
import { findNemeses } from "../../chaos/nemeses/mod.ts";
import { seededRandom } from "../../chaos/base/random.ts";
import type { Link, LinkEffect, System, SystemNode } from "../../chaos/types.ts";

/** Three nodes that elect the next reachable node as soon as their leader is unreachable. */
class Cluster {
  readonly nodes = ["n1", "n2", "n3"].map((name) => ({ name }) as SystemNode);
  readonly abilities = new Set(["slow-links"]);
  readonly effects = new Map<string, string>();
  readonly down = new Set<SystemNode>();
  /** The terms in which each node was started. */
  readonly starts: string[] = [];
  readonly links = {
    set: (links: readonly Link[], effect: LinkEffect | undefined) => {
      for (const { from, to } of links) {
        if (effect === undefined) this.effects.delete(`${from}>${to}`);
        else this.effects.set(`${from}>${to}`, effect.kind);
      }
    },
  };
  #leader = this.nodes[0];
  #term = 1;

  #isReachable(node: SystemNode): boolean {
    return !this.down.has(node) &&
      this.nodes.some((other) =>
        other !== node && !this.down.has(other) &&
        !["blackhole", "hold"].includes(this.effects.get(`${node.name}>${other.name}`)!)
      );
  }

  status(node: SystemNode) {
    const next = [0, 1, 2].map((i) => this.nodes[(this.nodes.indexOf(this.#leader) + i) % 3])
      .find((one) => this.#isReachable(one)) ?? this.#leader;
    if (next !== this.#leader) [this.#leader, this.#term] = [next, this.#term + 1];
    return this.#isReachable(node) ? [{ term: this.#term, leader: this.#leader.name }] : undefined;
  }

  leader = () => this.#leader;
  kill = (node: SystemNode) => this.down.add(node);
  pause = this.kill;
  resume = (node: SystemNode) => this.down.delete(node);
  restart(node: SystemNode) {
    if (this.down.delete(node)) this.starts.push(`${node.name} in term ${this.#term}`);
  }
}

/** Injects and heals a fault. Returns the cluster, and what each aimed read would have met. */
async function inject(name: string) {
  const cluster = new Cluster();
  const readOnly = new Set<string>();
  const reads: string[] = [];
  const fault = await findNemeses([name])[0].inject({
    ...{ system: cluster as unknown as System, random: seededRandom(1), readOnly },
    stopped: () => false,
    aimReads(node) {
      const links = [...cluster.effects].filter(([link]) => link.startsWith(node.name));
      const isOnlyRead = readOnly.has(node.name) ? " only" : "";
      reads.push(`${node.name}${isOnlyRead}: ${links.map(([, kind]) => kind).sort().join(", ")}`);
      return Promise.resolve();
    },
  });
  assert((await fault!.verify()).bit);
  await fault!.heal();
  assertEquals([cluster.effects.size, cluster.down.size, readOnly.size], [0, 0, 0]);
  return { cluster, reads, targets: fault!.targets };
}

Deno.test("each new leader gets only reads, while its link to its voter is slow", async () => {
  const [slow, cut] = await Promise.all([inject("slow-new-leader"), inject("cut-new-leader")]);
  assertEquals(slow.reads, ["n2 only: blackhole, slow"]);
  assertEquals(cut.reads, ["n2", "n3", "n1"].map((name) => `${name} only: blackhole, slow`));
});

Deno.test("a deposed leader gets reads while the replies to it are still held", async () => {
  const { reads } = await inject("late-replies");
  assertEquals(reads, ["n2: hold, slow", "n1: hold, hold"]);
});

Deno.test("a voter restarts in the term in which it voted, and meets another candidate", async () => {
  const { cluster, targets } = await inject("restart-voter");
  assertEquals(cluster.starts, ["n1 in term 2", "n3 in term 2"]);
  assertEquals(targets, ["n1", "n2"]);
});

Deno.test("the final reads are repeated under every other leader", async () => {
  const cluster = new Cluster();
  const leaders: string[] = [];
  const neverLed = await leadInTurn(cluster as unknown as System, {
    stopped: () => false,
    read: () => Promise.resolve(void leaders.push(cluster.leader().name)),
    onPause() {},
  });
  assertEquals([leaders, neverLed, cluster.down.size], [["n2", "n3"], 0, 0]);
});
