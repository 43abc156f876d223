// Tests the deadlines that a leader postpones, with the check that the whole-API model applies
// (invariant: expiry-holds).

import { assertEquals } from "@std/assert";
import { ExpiryHoldRecorder } from "../../workloads/api/expiry_holds.ts";
import { withIdleCluster } from "../checked_cluster.ts";

Deno.test("a leader postpones only a reserved key, and within the bound", () =>
  withIdleCluster({ nodes: 1, partitions: 1 }, async (cluster) => {
    const [node] = cluster.nodes;
    const { data } = node.process.running.node.hosting.data(1);
    const violations = [];
    const recorder = new ExpiryHoldRecorder((message) => violations.push(message));
    recorder.tap(data);
    for (const key of ["reserved", "other"]) {
      await cluster.fetch(node, `/key/${key}?ttl=0.4`, { method: "PUT", body: "v" });
    }
    const accesses = [{ start: "reserved", isRange: false, writes: true }];
    const request = { action: "reserve", id: 1, owner: "", accesses, holdsExpiry: true };
    node.process.incarnation.run(() => data.reserve(request, Infinity, () => {}));
    await cluster.run(2000);
    assertEquals(violations, []);
    assertEquals([...new Set(recorder.holds.map(({ key }) => key))], ["reserved"]);
  }));
