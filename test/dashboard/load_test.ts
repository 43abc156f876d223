// Tests the load rates of the heat map, and the warning about members that lead nothing.

import { assertEquals } from "@std/assert";
import { findIdleMembers, NO_LOAD } from "../../src/base/views/load_view.ts";
import { LoadRates } from "../../src/dashboard/page/load_rates.ts";

Deno.test("rates add up a partition's replicas, survive a restart and omit older members", () => {
  const rates = new LoadRates();
  const push = (...reports) => {
    const members = reports.map(([uptimeMs], i) => ({ nodeId: `id${i}`, uptimeMs }));
    const replicas = reports.map(([, reads], member) => ({
      member,
      load: reads && { ...NO_LOAD, reads },
    }));
    const row = { partition: 1, replicas };
    rates.push({ members, partitions: [row] });
    return [rates.findPartition(row).reads, rates.findReplica(1, 2)];
  };
  assertEquals(push([5000, 100], [9000, 7], [1000]), [0, undefined]);
  assertEquals(push([6000, 400], [9500, 17], [2000]), [320, undefined]);
  // The second member's report is repeated, and the first member has restarted.
  assertEquals(push([100, 1], [9500, 17], [3000]), [20, undefined]);
  assertEquals(push([1100, 51], [9500, 17], [4000]), [70, undefined]);
});

Deno.test("a member is idle only if it could lead, and the partitions are too few", () => {
  const find = (routing, last = {}, view = {}) => {
    const members = ["a", "b", "c"].map((name) => (
      { nodeId: name, name, zone: name, state: "active", reachable: true, ...name === "c" && last }
    ));
    return findIdleMembers({ members, routing, ...view });
  };
  const two = [{ leader: "a" }, { leader: "b" }];
  assertEquals(find(two), ["c"]);
  assertEquals(find([...two, { leader: "a" }]), []);
  assertEquals(find([{ leader: "a" }, {}]), []);
  assertEquals(find(two.map(({ leader }) => ({ leader, preferredZone: leader }))), []);
  assertEquals(find(two, {}, { leaderPlacement: { placement: "gathered" } }), []);
  for (const last of [{ role: "read-replica" }, { state: "drained" }, { reachable: false }]) {
    assertEquals(find(two, last), []);
  }
});
