// Tests what a node tells its peers when it refutes a suspicion.

import { assertEquals } from "@std/assert";
import { Gossip, NO_LOAD } from "../../src/gossip/mod.ts";
import { SeededRandom } from "../sim/world/random.ts";

/** Returns a node's own update after a peer has suspected it. It first publishes `load`, if given. */
function refute(load?) {
  let news;
  const gossip = new Gossip({
    nodeId: "a",
    boots: 1,
    random: new SeededRandom(1),
    distanceMs: () => 0,
    send: (_to, envelope) => (news = envelope.news, true),
    onStatus() {},
    onEpoch() {},
  });
  gossip.setMembers(["a", "b"], 0);
  if (load !== undefined) gossip.setLocalState(1, load, 0);
  const suspicion = {
    nodeId: "a",
    status: "suspect",
    by: "b",
    incarnation: 2 ** 27,
    version: 0,
    epoch: 0,
    load: NO_LOAD,
  };
  gossip.receive("b", { message: { kind: "ping", sequence: 1 }, news: [suspicion] }, 10);
  const own = news.find(({ nodeId }) => nodeId === "a");
  assertEquals([own.status, own.incarnation > suspicion.incarnation], ["alive", true]);
  return own;
}

Deno.test("a node that refutes a suspicion before it knows its load reports none", () => {
  assertEquals(refute().version, 0, "peers would take the node's disk for full");
});

Deno.test("a refutation keeps the load that the node has published", () => {
  const { version, load } = refute({ ...NO_LOAD, diskFreeBytes: 1e9 });
  assertEquals([version > 0, load.diskFreeBytes], [true, 1e9]);
});
