// Tests what becomes of the members whose name, address or place another node needs.

import { assertEquals } from "@std/assert";
import { MEMBERS_MAX, READ_REPLICAS_MAX } from "../../../../src/base/limits.ts";
import {
  displaceDeadMembers,
  releaseAddresses,
} from "../../../../src/node/cluster/membership/displacement.ts";
import {
  A,
  B,
  C,
  createDetails,
  createLevelLog,
  createMap,
  createMemberHealth,
  createTopology,
} from "../../fake_members.ts";

/** Creates members x0, x1, …, whose node IDs are their names. */
const createExtras = (count, changes = {}) =>
  Array.from({ length: count }, (_, i) => (
    { nodeId: `x${i}`, ...createDetails(`x${i}`), state: "active", ...changes }
  ));

/**
 * Returns whom the leader a removes, and the addresses that it leaves to the members that it
 * updates. `dead` starts with the member that died first.
 */
async function listRemoved(
  { voters = "abcde", extras = [], dead = [], down = [], details = {}, ask = "join" },
) {
  const map = createMap(["abcde", voters]);
  const removed = [];
  const deps = {
    nodeId: A,
    log: createLevelLog().log,
    topology: createTopology({ ...map, members: [...map.members, ...extras] }),
    leaders: { metaLeader: () => A },
    memberHealth: createMemberHealth([...down, ...dead], dead),
    transport: { isConnected: (nodeId) => !dead.includes(nodeId) && !down.includes(nodeId) },
    metaProposals: {
      propose: ({ nodeId, details }) =>
        removed.push(details === undefined ? nodeId : [details.peer, details.http]),
    },
  };
  const claim = { ask, nodeId: "new", details: { ...createDetails("new"), ...details } };
  if (ask === "join") await displaceDeadMembers(deps, claim);
  else await releaseAddresses(deps, claim.nodeId, claim.details);
  return removed;
}

Deno.test("members lose their name or an address only if all of them are dead", async () => {
  const details = { name: "b", http: "c:80" };
  const released = ["c:1", `${C}.invalid:1`];
  assertEquals(await listRemoved({ details, dead: [B, C] }), [released, B]);
  assertEquals(await listRemoved({ details, dead: [B, C], ask: "moved" }), [released]);
  assertEquals(await listRemoved({ details, down: [C], ask: "moved" }), []);
  assertEquals(await listRemoved({ details, dead: [B], down: [C] }), []);
  assertEquals(await listRemoved({ details, dead: [B] }), []);
  assertEquals(await listRemoved({ details: { name: "a", peer: "a:1" } }), []);
});

Deno.test("a dead member stays if a partition can only wait for its return", async () => {
  for (const voters of ["b", "abc"]) {
    assertEquals(await listRemoved({ voters, details: { name: "b" }, dead: [B, C] }), []);
  }
});

Deno.test("a full map loses the longest dead member without voters, and one at a time", async () => {
  const extras = createExtras(MEMBERS_MAX - 5);
  const dead = [B, "x7", "x2"];
  assertEquals(await listRemoved({ extras, dead, down: ["x1"] }), ["x7"]);
  assertEquals(await listRemoved({ extras, dead: [B] }), [B]);
  assertEquals(await listRemoved({ extras, down: ["x1"] }), []);
  assertEquals(await listRemoved({ extras: extras.slice(1), dead }), []);
  const leaving = extras.with(2, { ...extras[2], state: "leaving" });
  assertEquals(await listRemoved({ extras: leaving, dead }), []);
});

Deno.test("a read replica beyond their limit takes the place of a dead one", async () => {
  const role = { role: "read-replica" };
  const extras = createExtras(READ_REPLICAS_MAX, role);
  assertEquals(await listRemoved({ extras, dead: [B, "x3"], details: role }), ["x3"]);
  assertEquals(await listRemoved({ extras, dead: [B], details: role }), []);
});
