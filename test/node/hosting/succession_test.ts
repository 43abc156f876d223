// Tests the order in which the voters campaign after they have lost their leader's node.

import { assertEquals, assertLess } from "@std/assert";
import { planSuccession } from "../../../src/node/hosting/succession.ts";

const NODES = [..."abcde"];

/** Returns the first turn of each running node, after the loss of node `a`. */
function listFirstTurns(weights, down = []) {
  const replicas = NODES.map((nodeId) => ({ nodeId }));
  const topology = {
    map: { leaderPlacement: "gathered", partitions: [{ replicas }] },
    index: { replicaSets: [0] },
    member: (nodeId) => ({ weight: weights[NODES.indexOf(nodeId)] }),
  };
  const transport = { isUp: (nodeId) => !down.includes(nodeId), closestMs: () => 1 };
  return NODES.slice(1).filter(transport.isUp)
    .map((nodeId) => planSuccession({ nodeId, topology, transport }, 0, "a").turns[0]);
}

Deno.test("the voters wait for a heavier successor, unless it is down", () => {
  const [heavy, ...light] = listFirstTurns([5, 1, 1, 1, 3]).toReversed();
  assertLess(heavy, Math.min(...light));
  assertEquals(listFirstTurns([5, 1, 1, 1, 3], ["e"]), listFirstTurns([1, 1, 1, 1, 1], ["e"]));
});
