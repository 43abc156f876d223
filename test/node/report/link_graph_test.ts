// Tests of the prediction of which members can reach each other, and through which relays.

import { assertEquals } from "@std/assert";
import { LinkGraph } from "../../../src/node/report/link_graph.ts";

const link = (nodeId, outbound, isUsable) => ({ nodeId, outbound, isUsable });

/** Returns the relays from a to b. A member that `links` maps to undefined is an older version. */
function findRelays(links, stopped = "") {
  const all = Object.entries({ a: [], b: [], c: [], ...links });
  const graph = new LinkGraph(new Map(all.map(([id, brokenLinks]) => [id, { brokenLinks }])));
  return graph.findRelays("a", "b", new Set(stopped))?.join("");
}

Deno.test("each direction that cannot be dialed needs a relay", () => {
  const rows = [
    [[], ""],
    [[link("b", "direct", true)], ""],
    [[link("b", "relayed", true)], "c"],
    [[link("b", "direct", false)], "c"],
    [[link("b", "relayed", false)], "cc"],
    [[link("b", "down", false)], "c"],
    [[link("silent", "down", false)], ""],
  ];
  for (const [a, relays] of rows) assertEquals(findRelays({ a }), relays, JSON.stringify(a));
});

Deno.test("a relay must run, have both links with the sender, and dial the receiver", () => {
  const [toA, toB, toC] = [..."abc"].map((nodeId) => link(nodeId, "relayed", true));
  assertEquals(findRelays({ a: [toB], d: [] }, "c"), "d");
  for (const links of [{ a: [toB, toC] }, { c: [toA] }, { c: [toB] }]) {
    assertEquals(findRelays({ a: [toB], ...links }), undefined);
  }
});
