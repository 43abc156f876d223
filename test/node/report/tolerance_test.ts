// Tests of the fault tolerance that follows from the members' reports.

import { assertEquals, assertMatch } from "@std/assert";
import type { ReplicaReport } from "../../../src/node/report/node_report.ts";
import { initialMap } from "../../../src/partition/mod.ts";
import { Tolerance } from "../../../src/node/report/tolerance.ts";
import {
  A,
  B,
  C,
  createMap,
  createMembers,
  createMove,
  createRefs,
  D,
  E,
} from "../fake_members.ts";

/** Returns a map with three members and one data partition of the given replication factor. */
function mapOf(replication: number) {
  const members = [1, 2, 3].map((n) => ({
    nodeId: String(n).repeat(32),
    name: `n${n}`,
    peer: `n${n}:1`,
    http: `n${n}:80`,
    weight: 1,
  }));
  const clusterId = "c".repeat(32);
  return initialMap({ level: 1, clusterId, replication, partitionCount: 1, members });
}

const MAP = mapOf(3);
const [, { replicas }] = MAP.partitions;

/**
 * Returns why the second member cannot be stopped. The first leads both groups, and `change` alters
 * the third's data replica.
 */
function obstacle(change: Partial<ReplicaReport>, behind: Record<string, number> = {}) {
  const reports = new Map(MAP.members.map((member, i) => {
    const reported = MAP.partitions.map(({ partition, replicas }): ReplicaReport => ({
      partition,
      replicaId: replicas.find((one) => one.nodeId === member.nodeId)!.replicaId,
      role: i === 0 ? "leader" : "voter",
      term: 3,
      commitIndex: 9,
      unapplied: 0,
      ...(i === 0 ? { behind } : {}),
      ...(i === 2 && partition === 1 ? change : {}),
    }));
    return [member.nodeId, { replicas: reported, brokenLinks: [] }] as const;
  }));
  return new Tolerance(MAP, reports).stopBlocker(new Set([MAP.members[1].nodeId]));
}

Deno.test("a node can be stopped if the other replicas are healthy", () => {
  assertEquals(obstacle({}), undefined);
  assertEquals(obstacle({}, { [MAP.members[2].nodeId]: 20 }), undefined, "a busy group");
});

Deno.test("a learner, or a lagging, damaged or replaced replica, does not count toward the quorum", () => {
  const lost = /partition 1 would lose its majority$/;
  assertMatch(obstacle({ role: "learner" }) ?? "", lost);
  assertMatch(obstacle({ trouble: "corrupt: x" }) ?? "", lost);
  assertMatch(obstacle({ replicaId: replicas.length + 9 }) ?? "", lost);
  assertMatch(obstacle({}, { [MAP.members[2].nodeId]: 5000 }) ?? "", lost);
});

Deno.test("the reason names an only replica and the members that did not respond", () => {
  const map = mapOf(1);
  const [{ nodeId: holder }] = map.partitions[1].replicas;
  const reports = new Map([[
    holder,
    {
      replicas: [{
        partition: 1,
        replicaId: 1,
        role: "leader",
        term: 1,
        commitIndex: 1,
        unapplied: 0,
      }] satisfies ReplicaReport[],
      brokenLinks: [],
    },
  ]]);
  const text = new Tolerance(map, reports).stopBlocker(new Set([holder])) ?? "";
  assertMatch(text, /partition 1 would lose its last complete copy/);
  assertMatch(text, /No response from n\d, n\d$/);
});

/**
 * Returns the tolerance of a cluster with one member per letter of `zones`, in which all members vote
 * and n1 leads. `cuts` lists broken links such as "12", and `change` alters reports by member number.
 */
function toleranceOf(zones: string, cuts: string[] = [], change: Record<number, object> = {}) {
  const id = (n: number | string) => String(n).repeat(32);
  const members = [...zones].map((zone, i) => {
    const name = `n${i + 1}`;
    return { nodeId: id(i + 1), name, peer: `${name}:1`, http: `${name}:80`, weight: 1, zone };
  });
  const replication = members.length;
  const map = initialMap({ level: 1, clusterId: id("c"), replication, partitionCount: 2, members });
  const tolerance = new Tolerance(
    map,
    new Map(members.map(({ nodeId }, i) => {
      const replicas = map.partitions.map(({ partition, replicas }) => ({
        partition,
        replicaId: replicas.find((one) => one.nodeId === nodeId)!.replicaId,
        role: i === 0 ? "leader" : "voter",
        term: 1,
      }));
      const brokenLinks = cuts.filter((cut) => cut.includes(`${i + 1}`)).map((cut) => {
        const nodeId = id(cut.replace(`${i + 1}`, ""));
        return { nodeId, outbound: "relayed", isUsable: true, forMs: 5000 };
      });
      return [nodeId, {
        replicas,
        brokenLinks,
        uptimeMs: 60_000,
        diskRoomBytes: 0,
        ...change[i + 1],
      }];
    })),
  );
  const view = tolerance.view();
  const mayStop = (nodes: string) => !tolerance.stopBlocker(new Set([...nodes].map(id)));
  const margins = [view.tolerates.node.failures, view.tolerates.zone!.failures];
  return { view, margins, stoppable: members.map((_, i) => `${i + 1}`).filter(mayStop), mayStop };
}

Deno.test("the margins count nodes and zones, and name a failure too many", () => {
  assertEquals(toleranceOf("abc").margins, [1, 1]);
  assertEquals(toleranceOf("aabbc").margins, [2, 1]);
  const { margins, view, mayStop } = toleranceOf("aaabc");
  assertEquals([margins, mayStop("45"), mayStop("123")], [[2, 0], true, false]);
  assertMatch(view.tolerates.zone!.limit, /^without zone a, the cluster's map would lose its/);
});

Deno.test("a node that relays a broken link, or is part of every majority, cannot be stopped", () => {
  const { margins, stoppable, view } = toleranceOf("abc", ["12"]);
  assertEquals([margins, stoppable], [[0, 0], ["1", "2"]]);
  assertEquals(view.brokenLinks, [{ between: ["n1", "n2"], isRelayed: true, forMs: 5000 }]);
  const star = toleranceOf("abcde", ["12", "13", "14", "23", "24", "34"]);
  assertEquals([star.stoppable, star.mayStop("12")], [["1", "2", "3", "4"], true]);
});

Deno.test("a stalled disk counts as a failure, and the last disk with space must stay", () => {
  const { margins, stoppable, view } = toleranceOf("abc", [], { 3: { diskStalled: true } });
  assertEquals([margins, stoppable, view.stalledDisks], [[0, 0], ["3"], ["n3"]]);
  const full = { diskLow: true };
  assertEquals(toleranceOf("abc", [], { 2: full, 3: full }).stoppable, ["2", "3"]);
  assertEquals(toleranceOf("abc", [], { 1: full, 2: full, 3: full }).margins, [1, 1]);
});

Deno.test("a disk with too little space to take over from a low leader need not stay", () => {
  const [low, almostLow] = [{ diskLow: true }, { diskRoomBytes: -1 }];
  assertEquals(toleranceOf("abc", [], { 1: low, 2: low, 3: almostLow }).stoppable, ["1", "2", "3"]);
  assertEquals(toleranceOf("abc", [], { 1: almostLow, 2: low, 3: low }).stoppable, ["2", "3"]);
});

/**
 * Returns the tolerance of a map in which a leads every group. `changes` alters the reports by
 * name: `data` changes the data replicas, and null silences the member.
 */
function assess(map, changes = {}) {
  const responding = map.members.filter(({ name }) => changes[name] !== null);
  const reports = responding.map(({ name, nodeId }) => {
    const { data, ...report } = changes[name] ?? {};
    const [{ replicaId }] = createRefs(name);
    const replicas = map.partitions.map(({ partition }) => {
      const role = name === "a" ? "leader" : "voter";
      return { partition, replicaId, role, term: 2, ...partition > 0 && data };
    });
    return [nodeId, { replicas, brokenLinks: [], uptimeMs: 60_000, diskRoomBytes: 0, ...report }];
  });
  return new Tolerance(map, new Map(reports));
}

const blockerOf = (map, changes, ...nodeIds) => assess(map, changes).stopBlocker(new Set(nodeIds));

const FIVE = "abcde";
const NO_MAJORITY = "partition 1 would lose its majority";
const LEARNER = { data: { role: "learner" } };

Deno.test("a voter counts up to a lag of 100 entries, and for less than 1 s without a leader", () => {
  assertEquals(obstacle({ leaderlessMs: 999 }, { [MAP.members[2].nodeId]: 100 }), undefined);
  assertEquals(obstacle({ leaderlessMs: 1000 }), NO_MAJORITY);
  assertMatch(obstacle({}, { [MAP.members[2].nodeId]: 101 }), /would lose its majority$/);
});

Deno.test("lag is taken from the leader of the highest term", () => {
  const rival = (term) => ({ c: { data: { role: "leader", term, behind: { [A]: 500 } } } });
  assertEquals(blockerOf(createMap(), rival(1), B), undefined);
  assertEquals(blockerOf(createMap(), rival(3), B), NO_MAJORITY);
});

Deno.test("half of the voters are no majority", () => {
  const map = createMap([FIVE, "abcd"]);
  assertEquals([blockerOf(map, {}, B), blockerOf(map, {}, B, C)], [undefined, NO_MAJORITY]);
});

Deno.test("a group without a leader blocks only its own voters", () => {
  const [map, changes] = [createMap([FIVE, "abc"]), { a: { data: { role: "voter" } } }];
  assertEquals(blockerOf(map, changes, B), "partition 1 has no leader");
  assertEquals(blockerOf(map, changes, E), undefined);
});

Deno.test("a move needs both of its voter sets, and is named once", () => {
  const map = createMap([FIVE, { voters: "abc", move: createMove("d", "c") }]);
  assertEquals([blockerOf(map, {}, B), blockerOf(map, { d: LEARNER }, C)], [undefined, undefined]);
  assertEquals(blockerOf(map, { d: LEARNER }, B), NO_MAJORITY);
  assertEquals(blockerOf(map, { d: LEARNER }, A, B), NO_MAJORITY);
});

Deno.test("a group without a working majority blocks every node, unless it is led and moving", () => {
  const stuck = "partition 1 has no working majority";
  const moving = createMap([FIVE, { voters: "abc", move: createMove("d", "c") }]);
  const broken = { b: LEARNER, c: LEARNER };
  assertEquals(blockerOf(createMap([FIVE, "abc"]), broken, E), stuck);
  assertEquals(blockerOf(moving, broken, E), undefined);
  assertEquals(blockerOf(moving, { ...broken, a: LEARNER }, E), stuck);
  assertEquals(assess(createMap([FIVE, "abc"]), broken).view().tolerates, {
    node: { failures: -1, limit: stuck },
  });
});

Deno.test("a move does not hide that a led group has lost its majority", () => {
  const moving = createMap([FIVE, { voters: "abc", move: createMove("d", "c") }]);
  const full = { diskFull: true };
  const { tolerates } = assess(moving, { b: full, c: full, d: LEARNER }).view();
  assertEquals(tolerates.node, { failures: -1, limit: "partition 1 has no working majority" });
});

Deno.test("a voter set without a majority counts until the leader has left it", () => {
  const map = createMap([FIVE, { voters: FIVE, move: createMove("", "de") }]);
  const tolerated = (...sets) => {
    const voterSets = sets.map((names) => createRefs(names).map(({ replicaId }) => replicaId));
    const changes = { a: { data: { voterSets } }, c: { data: { trouble: "x" } }, d: null, e: null };
    return assess(map, changes).view().tolerates.node.failures;
  };
  assertEquals([tolerated(FIVE), tolerated("abc", FIVE), tolerated("abc")], [-1, -1, 0]);
});

Deno.test("a node without a vote cannot stop while it is the only relay of a majority", () => {
  const cut = (nodeId) => ({ nodeId, outbound: "relayed", isUsable: true, forMs: 0 });
  const map = createMap(["ab", "ab"], { members: createMembers("abc") });
  assertEquals(
    blockerOf(map, { a: { brokenLinks: [cut(B)] } }, C),
    `the cluster's map would lose its majority; ${NO_MAJORITY}. The link between a and b is broken`,
  );
});

Deno.test("the reason names three partitions, stalled disks and silent members", () => {
  const reasonFor = (count, changes) =>
    blockerOf(createMap([FIVE, ...Array(count).fill("ab")]), changes, B);
  const three = [1, 2, 3].map((n) => `partition ${n} would lose its majority`).join("; ");
  assertEquals([reasonFor(3), reasonFor(5)], [three, `${three}; and 2 more`]);
  assertEquals(reasonFor(1, { d: { diskStalled: true } }), `${NO_MAJORITY}. Stalled disk on d`);
  assertEquals(reasonFor(1, { e: null }), `${NO_MAJORITY}. No response from e`);
});

Deno.test("a link is listed after 3 s between running members, as relayed if both can use it", () => {
  const link = (nodeId, isUsable, forMs = 3000) => ({
    nodeId,
    outbound: "relayed",
    isUsable,
    forMs,
  });
  const members = createMembers("abcd", { d: { role: "read-replica" } });
  const list = (a, b) => {
    const changes = { a: { brokenLinks: [a] }, b, d: { brokenLinks: [link(A, true)] } };
    return assess(createMap(undefined, { members }), changes).view().brokenLinks;
  };
  const unlisted = [
    [link(B, true, 2999)],
    [link(B, true), { uptimeMs: 2999 }],
    [link(B, true), null],
    [link(D, true)],
  ];
  for (const row of unlisted) assertEquals(list(...row), []);
  for (const [fromA, fromB] of [[true, true], [true, false], [false, true]]) {
    assertEquals(list(link(B, fromA), { brokenLinks: [link(A, fromB)] }), [
      { between: ["a", "b"], isRelayed: fromA && fromB, forMs: 3000 },
    ]);
  }
});

Deno.test("a margin is given for each kind of label in use, and an unlabelled node stands alone", () => {
  const members = createMembers("abc", { a: { host: "h" } });
  const { tolerates } = assess(createMap(undefined, { members })).view();
  const limit = "the cluster's map would lose its majority";
  assertEquals(tolerates, {
    node: { failures: 1, limit: `without a and b, ${limit}` },
    host: { failures: 1, limit: `without b and host h, ${limit}` },
  });
});
