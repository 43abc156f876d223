// Tests of the routing table that clients receive.

import { assertEquals } from "@std/assert";
import { routingView } from "../../../src/node/routing/routing_view.ts";

Deno.test("the routing table lists active readers and a preferred zone only where they exist", () => {
  const entry = { slots: [{ start: 0, end: 9 }], replicas: [{ nodeId: "a" }], learners: [] };
  const learners = ["active", "leaving", "gone"].map((nodeId) => ({ nodeId }));
  const partitions = [{}, {}, { learners, preferredZone: "z" }]
    .map((own, partition) => ({ ...entry, ...own, partition }));
  const member = (state) => state === "gone" ? undefined : { state };
  const common = { slots: [[0, 9]], replicas: ["a"] };
  assertEquals(routingView({ map: { partitions }, member }, new Map([[1, "a"]])), [
    { partition: 1, ...common, leader: "a" },
    { partition: 2, ...common, leader: undefined, readers: ["active"], preferredZone: "z" },
  ]);
});
