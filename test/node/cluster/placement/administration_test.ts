// Tests of which admin operations are rejected, and of the commands that the others propose.

import { assertEquals } from "@std/assert";
import { Administration } from "../../../../src/node/cluster/placement/administration.ts";
import { failure, unknownMember, unknownPartition } from "../../../../src/node/api/errors.ts";
import { ALL_HEALTHY, Capacity } from "../../../../src/partition/mod.ts";
import { createMap, createMembers, createTopology, D } from "../../fake_members.ts";
import { FAILURE } from "../../peer/peer_messages.ts";

const ACCEPTED = { ok: true, epoch: 9 };

const conflict = (detail) => failure("conflict", "none", detail);

/** Creates the administration of a cluster in which d is a spare member. */
function createAdmin({ down = [], result = ACCEPTED, ...changes } = {}) {
  const proposed = [];
  const propose = (command) => {
    proposed.push(command);
    return result;
  };
  const admin = new Administration({
    topology: createTopology(createMap([{ voters: "abc", learners: "d" }, "abc"], changes)),
    health: { status: () => ({ ...ALL_HEALTHY, down: new Set(down) }) },
    membership: { admit: (...args) => args },
    metaProposals: { propose },
    fetchCapacity: () => new Capacity(),
  });
  return { admin, proposed };
}

Deno.test("a drain needs a place for the replicas, unless it has already started", async () => {
  const remove = (members) =>
    createAdmin({ down: [D], members }).admin.changeMembers({ kind: "remove", node: "b" }, 50);
  const { code, detail } = await remove(createMembers("abcd"));
  assertEquals([code, detail.split(":")[0]], ["conflict", "cannot drain or remove b now"]);
  assertEquals(await remove(createMembers("abcd", { b: { state: "draining" } })), ACCEPTED);
});

Deno.test("a new replication factor below 3 needs force", async () => {
  const rows = [[3, 2, false, false], [3, 2, true, true], [2, 2, false, true], [5, 3, false, true]];
  for (const [replication, copies, force, ok] of rows) {
    const { admin, proposed } = createAdmin({ replication });
    assertEquals((await admin.setCopies(copies, force, 50)).ok, ok);
    assertEquals(proposed, ok ? [{ kind: "setReplication", copies }] : []);
  }
});

Deno.test("a replication factor reports the missing members and the failures it survives", async () => {
  const set = (options) => createAdmin(options).admin.setCopies(5, false, 50);
  const members = createMembers("abcd", { d: { state: "draining" } });
  assertEquals(await set({ members }), { ...ACCEPTED, missing: 2, survives: 2 });
  assertEquals(await set({ result: FAILURE }), FAILURE);
});

Deno.test("a move needs a partition, a source with a voter and a reachable target", async () => {
  const rows = [
    [[9, "b", "d"], unknownPartition(9)],
    [[1, "y", "d"], unknownMember("y")],
    [[1, "b", "z"], unknownMember("z")],
    [[1, "d", "b"], conflict("d has no voting replica of partition 1")],
    [[1, "b", "d"], conflict("d is unreachable")],
  ];
  for (const [move, expected] of rows) {
    assertEquals(await createAdmin({ down: [D] }).admin.moveReplica(...move, 50), expected);
  }
  const { admin, proposed } = createAdmin();
  assertEquals(await admin.moveReplica(1, "b", "d", 50), ACCEPTED);
  assertEquals(proposed, [
    { kind: "beginMove", partition: 1, add: [D], remove: [2], replace: [], expected: [1, 2, 3] },
  ]);
});

Deno.test("a preferred zone needs a data partition and a member there that can lead", async () => {
  const labels = { a: { zone: "core" }, d: { zone: "edge", role: "read-replica" } };
  const members = createMembers("abcd", { ...labels, b: labels.a, c: labels.a });
  const { admin, proposed } = createAdmin({ members });
  const rows = [
    [0, "core", unknownPartition(0)],
    [9, "core", unknownPartition(9)],
    [1, "moon", conflict("no member is in zone moon")],
    [1, "edge", conflict("no member is in zone edge but read replicas, which never lead")],
    [1, "core", ACCEPTED],
    [1, undefined, ACCEPTED],
  ];
  for (const [partition, zone, expected] of rows) {
    assertEquals(await admin.preferZone(partition, zone, 50), expected);
  }
  const command = { kind: "preferZone", partition: 1 };
  assertEquals(proposed, [{ ...command, zone: "core" }, command]);
});
