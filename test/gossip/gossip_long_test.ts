// Tests SWIM gossip on 3 to 100 simulated nodes: updates reach all nodes in O(log n) rounds,
// crashed nodes are detected, message loss causes no false positives, and reconnected or restarted
// nodes are marked alive again.

import { assert, assertEquals } from "@std/assert";
import { GossipSimulation } from "./simulation.ts";

const SIZES = [3, 5, 10, 30, 100];
const SEEDS = [1, 2, 3];
const LOSS = 0.1;

function logRounds(nodes: number): number {
  return Math.ceil(Math.log2(nodes));
}

Deno.test("a new epoch reaches all nodes in O(log n) rounds with 10% message loss", () => {
  for (const nodes of SIZES) {
    for (const seed of SEEDS) {
      const simulation = new GossipSimulation({ nodes, seed, loss: LOSS });
      simulation.run(5);
      simulation.setLocalState(simulation.nodes[0], 17);
      const rounds = simulation.run(
        100,
        () => simulation.nodes.slice(1).every(({ newestEpoch }) => newestEpoch === 17),
      );
      assert(
        rounds <= 2 * logRounds(nodes) + 2,
        `${nodes} nodes, seed ${seed}: ${rounds} rounds`,
      );
    }
  }
});

Deno.test("all nodes declare a crashed node dead in O(log n) rounds", () => {
  for (const nodes of SIZES) {
    for (const seed of SEEDS) {
      const simulation = new GossipSimulation({ nodes, seed, loss: LOSS });
      simulation.run(5);
      const victim = simulation.nodes[nodes >> 1];
      victim.isUp = false;
      const others = simulation.nodes.filter((node) => node !== victim);
      const rounds = simulation.run(
        200,
        () => others.every(({ gossip }) => gossip.statusOf(victim.nodeId) === "dead"),
      );
      // Some member probes the node within about one round, and then the suspicion timeout must
      // expire.
      assert(rounds <= 24 + 6 * logRounds(nodes), `${nodes} nodes, seed ${seed}: ${rounds} rounds`);
      assertEquals(simulation.falseDeaths, 0, `${nodes} nodes, seed ${seed}`);
    }
  }
});

Deno.test("sinceMs is set on suspicion and not reset when the node is declared dead", () => {
  const simulation = new GossipSimulation({ nodes: 5, seed: 1, loss: 0 });
  simulation.run(5);
  const victim = simulation.nodes[2];
  const [observer] = simulation.nodes;
  const belief = () => observer.gossip.members().find(({ nodeId }) => nodeId === victim.nodeId)!;
  victim.isUp = false;
  simulation.run(200, () => belief().status === "suspect");
  const { sinceMs } = belief();
  simulation.run(200, () => belief().status === "dead");
  assertEquals([belief().status, belief().sinceMs], ["dead", sinceMs]);
  victim.isUp = true;
  simulation.run(200, () => belief().status === "alive");
  assert(belief().sinceMs > sinceMs, "sinceMs must be reset when the node is alive again");
});

Deno.test("no live node is declared dead in 200 rounds with 10% message loss", () => {
  let observations = 0;
  for (const nodes of SIZES) {
    const simulation = new GossipSimulation({ nodes, seed: 42, loss: LOSS });
    simulation.run(200);
    assertEquals(simulation.falseDeaths, 0, `${nodes} nodes`);
    observations += nodes * 200;
  }
  assert(observations > 20_000);
});

Deno.test("all nodes mark a restarted node alive in O(log n) rounds", () => {
  for (const nodes of SIZES) {
    const simulation = new GossipSimulation({ nodes, seed: 7, loss: LOSS });
    const [victim, ...others] = simulation.nodes;
    victim.isUp = false;
    simulation.run(
      200,
      () => others.every(({ gossip }) => gossip.statusOf(victim.nodeId) === "dead"),
    );
    simulation.restart(victim);
    const rounds = simulation.run(
      100,
      () => others.every(({ gossip }) => gossip.statusOf(victim.nodeId) === "alive"),
    );
    assert(rounds <= 2 * logRounds(nodes) + 4, `${nodes} nodes: ${rounds} rounds`);
  }
});

Deno.test("both sides of a network partition mark each other alive after it heals", () => {
  for (const nodes of [4, 10, 30]) {
    const simulation = new GossipSimulation({ nodes, seed: 9 });
    simulation.run(5);
    const left = simulation.nodes.slice(0, nodes / 2);
    const right = simulation.nodes.slice(nodes / 2);
    for (const a of left) {
      for (const b of right) {
        simulation.cut(a, b);
        simulation.cut(b, a);
      }
    }
    const parted = () =>
      left.every(({ gossip }) => right.every((b) => gossip.statusOf(b.nodeId) === "dead")) &&
      right.every(({ gossip }) => left.every((a) => gossip.statusOf(a.nodeId) === "dead"));
    assert(simulation.run(600, parted) < 600, `${nodes} nodes: the partition was never detected`);
    simulation.heal();
    const healed = () =>
      simulation.nodes.every(({ gossip }) =>
        gossip.members().every(({ status }) => status === "alive")
      );
    const rounds = simulation.run(300, healed);
    assert(rounds <= 60, `${nodes} nodes: ${rounds} rounds to heal`);
  }
});

Deno.test("a node that only one peer cannot reach is not declared dead", () => {
  const simulation = new GossipSimulation({ nodes: 5, seed: 3 });
  const [a, b] = simulation.nodes;
  simulation.cut(a, b);
  simulation.cut(b, a);
  simulation.run(300);
  assertEquals(simulation.falseDeaths, 0);
  assertEquals(a.gossip.statusOf(b.nodeId), "alive");
});

Deno.test("a node that resumes after a pause blames no peer, and is soon alive again", () => {
  for (let seed = 1; seed <= 40; seed++) {
    const simulation = new GossipSimulation({ nodes: 5, seed });
    simulation.run(5 + seed / 10);
    const [paused, ...others] = simulation.nodes;
    paused.isPaused = true;
    simulation.run(6);
    paused.isPaused = false;
    // The peers may rightly declare the paused node dead before its refutation reaches them.
    const isAnyPeerDoubted = () =>
      others.some(({ nodeId }) => paused.gossip.statusOf(nodeId) !== "alive");
    assertEquals(simulation.run(40, isAnyPeerDoubted), Infinity, `seed ${seed}`);
    assert(
      others.every(({ gossip }) => gossip.statusOf(paused.nodeId) === "alive"),
      `seed ${seed}`,
    );
  }
});

Deno.test("dead members do not delay the detection of a crash, even on nodes that never met them", () => {
  for (const seed of SEEDS) {
    const simulation = new GossipSimulation({ nodes: 60, seed });
    for (const node of simulation.nodes) node.isUp = false;
    const [victim, ...others] = ["x", "y", "z"].map((name) => simulation.add(name));
    // A node greets each peer to which it gets a link.
    for (const { gossip } of others) gossip.contact(victim.nodeId);
    others[0].gossip.contact(others[1].nodeId);
    simulation.run(20);
    victim.isUp = false;
    const isNoticed = () =>
      others.every(({ gossip }) => gossip.statusOf(victim.nodeId) !== "alive");
    assert(simulation.run(200, isNoticed) <= 10, `seed ${seed}`);
  }
});

Deno.test("a node's latest epoch wins even when updates are delayed and reordered", () => {
  const simulation = new GossipSimulation({ nodes: 10, seed: 5, loss: LOSS, delayMs: [1, 2000] });
  const [reported, ...others] = simulation.nodes;
  for (let i = 1; i <= 20; i++) {
    simulation.setLocalState(reported, i);
    simulation.run(4);
  }
  simulation.run(40);
  for (const { gossip } of others) {
    assertEquals(gossip.members().find(({ nodeId }) => nodeId === reported.nodeId)?.epoch, 20);
  }
});

Deno.test("members that are known to be slow are not suspected for responding late", () => {
  const areSuspected = [1, 3].map((timeoutMultiplier) => {
    const delayMs = [300, 400] as const;
    const simulation = new GossipSimulation({ nodes: 3, seed: 1, delayMs, timeoutMultiplier });
    simulation.run(40);
    return simulation.falseSuspicions > 0;
  });
  assertEquals(areSuspected, [true, false]);
});
