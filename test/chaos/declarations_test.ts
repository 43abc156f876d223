// Tests the inputs of a module and its declarations: its members, its followers and its own faults.

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { declaredNemesis } from "../../chaos/nemeses/declared.ts";
import { describeNode, outlineFaults } from "../../chaos/systems/module/declarations.ts";
import { Readiness } from "../../chaos/systems/module/readiness.ts";
import { loopbackLayout } from "../../chaos/systems/network_layout.ts";

Deno.test("every node gets the same member list, with the addresses on which they listen", () => {
  const shape = { proxied: true, peersByHttp: true, ports: ["raft"] };
  const layout = loopbackLayout(["n1", "n2"], "x", shape);
  const nodes = layout.locations.map((place) => describeNode(place, layout));
  const listening = nodes.map(({ name, host, port, ports }) => (
    { name, address: `${host}:${port}`, addresses: { raft: `${host}:${ports.raft}` } }
  ));
  assertEquals(nodes.map(({ members }) => members), [listening, listening]);
});

/** Returns a poll of three nodes, which first lets a minute pass if `isLater`. */
function pollReadiness(serving, listening = [true, true, true]) {
  let nowMs = 0;
  const probes = serving.map((_, i) => ({
    isListening: () => Promise.resolve(listening[i]),
    serves: () => Promise.resolve(serving[i]),
  }));
  const readiness = new Readiness(probes, () => nowMs);
  return async () => {
    nowMs += 60_000;
    let ready;
    for (let round = 0; round < 2; round++) {
      ready = await Promise.all(serving.map((serves, i) => readiness.isReady(i, serves)));
    }
    return ready;
  };
}

Deno.test("a follower that refuses reads is ready while it listens and the primary serves", async () => {
  const [serving, listening] = [[true, false, false], [true, true, true]];
  const poll = pollReadiness(serving, listening);
  assertEquals([await poll(), await poll()], [[true, false, false], [true, true, true]]);
  listening[2] = false;
  assertEquals(await poll(), [true, true, false]);
  serving[0] = false;
  assertEquals(await poll(), [false, false, false]);
});

Deno.test("a node must serve if two nodes have served, or another is not yet listening", async () => {
  const serving = [true, true, false];
  const poll = pollReadiness(serving);
  await poll();
  serving[1] = false;
  const starting = pollReadiness(serving, [true, true, false]);
  for (let i = 0; i < 3; i++) assertEquals([await poll(), await starting()], [serving, serving]);
});

/** Injects a declared fault, and returns it with the nodes on which each step ran. */
async function inject(declared) {
  const nodes = ["n1", "n2"].map((name) => ({ name, running: true }));
  const system = {
    nodes,
    leader: () => nodes[0],
    kill: (node) => node.running = false,
    restart: (node) => node.running = true,
    performFaultStep: (_, step, node) => Promise.try(declared[step], node),
  };
  const nemesis = declaredNemesis(outlineFaults({ own: declared })[0]);
  return await nemesis.inject({ system, random: () => 0, stopped: () => false });
}

Deno.test("the steps of a declared fault find their node running, stopped and restarted", async () => {
  const seen = [];
  const note = ({ name, running }) => `${seen.push(`${name} ${running}`)} step`;
  const fault = await inject({ target: "follower", inject: note, whileStopped: note, heal: note });
  assertEquals(await fault.verify(), { bit: true, detail: "1 step" });
  await fault.heal();
  assertEquals(seen, ["n2 true", "n2 false", "n2 true"]);
});

Deno.test("a failed injection has no effect, and a failed heal ends the run", async () => {
  const fail = () => Promise.reject(new Error("busy"));
  for (const step of [fail, () => false]) {
    const fault = await inject({ inject: step, heal: fail });
    assertEquals((await fault.verify()).bit, false);
    await fault.heal();
  }
  const fault = await inject({ inject() {}, heal: fail });
  await assertRejects(() => fault.heal(), Error, "heal failed: busy");
});

Deno.test("an invalid declaration of a fault is rejected with the reason", () => {
  assertThrows(() => outlineFaults({ "a+b": { inject() {} } }), Error, "only letters");
  assertThrows(() => outlineFaults({ a: { heal() {} } }), Error, "inject or whileStopped");
  assertThrows(
    () => outlineFaults({ a: { inject() {}, target: "n1" } }),
    Error,
    "leader, follower",
  );
});
