// Table-driven tests of the health summary's headline, severity and ordering of findings.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { summarizeHealth, type Tone } from "../../src/dashboard/health.ts";
import type { DashboardView } from "../../src/dashboard/view.ts";
import { member, viewOf, withMember, withPartitions } from "./views.ts";

const HEALTHY = viewOf(3, 8);
const DEAD = { reachable: false, status: "dead", statusForMs: 12_000 } as const;
const of = (partition: number) => (row: { partition: number }) => row.partition === partition;

/** A view in which n2 is dead and its partitions have elected new leaders. */
const SURVIVED = withPartitions(
  withMember(HEALTHY, "n2", DEAD),
  ({ leader }) => leader === 1,
  (row) => ({ leader: 0, replicas: row.replicas.map((cell) => ({ ...cell, role: "voter" })) }),
);

const CASES: readonly {
  readonly name: string;
  readonly view: DashboardView;
  readonly tone: Tone;
  readonly sentence: string;
  readonly doing: string;
  readonly forMs?: number;
  readonly more?: readonly string[];
}[] = [
  {
    name: "the cluster is healthy",
    view: HEALTHY,
    tone: "well",
    sentence: "The cluster is healthy.",
    doing: "3 nodes and 8 partitions",
  },
  {
    name: "the node has no cluster yet",
    view: { ...HEALTHY, members: [], partitions: [] },
    tone: "busy",
    sentence: "This node does not belong to a cluster yet.",
    doing: "is waiting",
  },
  {
    name: "a far read replica is cut off",
    view: {
      ...HEALTHY,
      members: [
        ...HEALTHY.members,
        member("e1", { ...DEAD, role: "read-replica", distanceMs: 150 }),
      ],
    },
    tone: "degraded",
    sentence: "The read replica e1 is unreachable.",
    doing: "The other nodes are not affected",
    more: [],
  },
  {
    name: "a member is far away",
    view: withMember(HEALTHY, "n2", { distanceMs: 120 }),
    tone: "well",
    sentence: "The cluster is healthy.",
    doing: "3 nodes and 8 partitions",
    more: ["n2 is far from this node: 120\u00a0ms round trip."],
  },
  {
    name: "a leader has crashed and has no successor yet",
    view: withMember(HEALTHY, "n2", { reachable: false }),
    tone: "broken",
    sentence: "n2 stopped responding while leading partitions 1, 4 and 7.",
    doing: "electing new leaders",
    more: ["n2 is unreachable."],
  },
  {
    name: "an election is in progress",
    view: withPartitions(
      HEALTHY,
      of(3),
      () => ({ leader: undefined, leaderlessMs: 900 }),
    ),
    tone: "broken",
    sentence: "Partition 3 has no leader.",
    doing: "electing a new leader",
    forMs: 900,
  },
  {
    name: "leadership is being transferred",
    view: withPartitions(HEALTHY, of(3), () => ({ leader: undefined, leaderlessMs: 4 })),
    tone: "well",
    sentence: "The cluster is healthy.",
    doing: "3 nodes and 8 partitions.",
    more: ["Partition 3 is changing its leader."],
  },
  {
    name: "a leader was just lost and a voter is unreachable",
    view: withPartitions(
      withMember(HEALTHY, "n2", { reachable: false }),
      ({ leader }) => leader === 1,
      () => ({ leader: undefined, leaderlessMs: 4 }),
    ),
    tone: "broken",
    sentence: "Partitions 1, 4 and 7 have no leader.",
    doing: "electing new leaders",
  },
  {
    name: "the meta group has no leader",
    view: withPartitions(HEALTHY, of(0), () => ({ leader: undefined, leaderlessMs: 900 })),
    tone: "broken",
    sentence: "The meta group has no leader.",
    doing: "electing a new leader",
  },
  {
    name: "quorum is lost",
    view: withPartitions(
      withMember(withMember(HEALTHY, "n2", DEAD), "n3", DEAD),
      of(5),
      () => ({ leader: undefined, leaderlessMs: 60_000 }),
    ),
    tone: "broken",
    sentence: "Partitions 1, 2, 4, 5 and 2 more have lost their majority.",
    doing: "once enough of n2 and n3 are reachable again",
    forMs: 60_000,
  },
  {
    name: "a transaction is being recovered",
    view: withPartitions(HEALTHY, of(3), () => ({
      locks: { forMs: 4000, count: 2, keys: ['"a"', '"b"'], partitions: [3, 5] },
    })),
    tone: "degraded",
    sentence: "2 keys of partition 3 are locked by an unfinished transaction.",
    doing: "it spans partitions 3 and 5",
    forMs: 4000,
  },
  {
    name: "a node is dead, and no other can take its replicas",
    view: SURVIVED,
    tone: "degraded",
    sentence: "n2 has been unreachable for 12\u00a0s.",
    doing: "another failure would stop 8 partitions. No other node can take its replicas",
  },
  {
    name: "a node is dead, and its replicas can be rebuilt",
    view: withPartitions(
      withMember(viewOf(5, 8), "n2", DEAD),
      ({ leader }) => leader === 1,
      ({ replicas }) => ({ leader: replicas.find((one) => one.member !== 1)!.member }),
    ),
    tone: "degraded",
    sentence: "n2 has been unreachable for 12\u00a0s.",
    doing: "Unless it returns within 4\u00a0min 48\u00a0s, its replicas will be rebuilt",
  },
  {
    name: "a leader's disk is full",
    view: withMember(
      {
        ...HEALTHY,
        happenings: [{
          atMs: HEALTHY.atMs - 4000,
          kind: "disk-low",
          member: "n3",
          count: 1,
          partitions: [],
        }],
      },
      "n3",
      { diskLow: true, diskFreeBytes: 12e6 },
    ),
    tone: "broken",
    sentence: "The disk of n3 is full (12.0\u00a0MB left).",
    doing: "are rejected with “disk-full”. No data is lost and reads continue",
    forMs: 4000,
  },
  {
    name: "a follower's disk is full",
    view: withMember(HEALTHY, "n3", { diskLow: true, leads: 0 }),
    tone: "degraded",
    sentence: "The disk of n3 is full (70.0\u00a0GB left).",
    doing: "Its partitions are led elsewhere",
  },
  {
    name: "memory is almost full",
    view: withMember(HEALTHY, "n3", { memoryFill: 0.937 }),
    tone: "degraded",
    sentence: "The memory of n3 is almost full (93\u00a0%).",
    doing: "At 100\u00a0% writes that store values are rejected",
  },
  {
    name: "memory is full on a node with replicas",
    view: withMember(HEALTHY, "n3", { memoryFill: 1.01, memoryFull: true }),
    tone: "broken",
    sentence: "The memory of n3 is full.",
    doing: "are rejected with “memory-full”. No data is lost; reads, deletes and expiry continue",
  },
  {
    name: "memory is full on a node without replicas",
    view: withMember(HEALTHY, "n3", { memoryFill: 1.01, memoryFull: true, replicas: 0 }),
    tone: "degraded",
    sentence: "The memory of n3 is full.",
    doing: "It holds no partitions and will not be assigned any",
  },
  {
    name: "memory is full on a node without tiering",
    view: withMember(HEALTHY, "n3", { memoryFill: 1.01, memoryFull: true }),
    tone: "broken",
    sentence: "The memory of n3 is full.",
    doing: "or turn on --tiering",
  },
  {
    name: "a value file is damaged",
    view: withMember(HEALTHY, "n2", { tiering: { state: "on", damagedFiles: 1 } }),
    tone: "degraded",
    sentence: "Value files of n2 are damaged.",
    doing: "are repaired from other replicas",
  },
  {
    name: "a replica is corrupt",
    view: withPartitions(HEALTHY, of(2), ({ replicas }) => ({
      replicas: replicas.map((cell) =>
        cell.member === 0 ? { ...cell, trouble: "corrupt: x" } : cell
      ),
    })),
    tone: "degraded",
    sentence: "n1 lost acknowledged data of partition 2.",
    doing: "no longer vote",
  },
  {
    name: "one sync was slow",
    view: {
      ...HEALTHY,
      happenings: [{
        atMs: HEALTHY.atMs,
        kind: "disk-slow",
        member: "n2",
        count: 1,
        partitions: [],
        durationMs: 1000,
      }],
    },
    tone: "well",
    sentence: "The cluster is healthy.",
    doing: "every partition has a leader",
  },
  {
    name: "a disk is slow",
    view: {
      ...withMember(HEALTHY, "n2", { diskSlow: true }),
      happenings: [{
        atMs: HEALTHY.atMs - 5000,
        kind: "disk-slow",
        member: "n2",
        count: 3,
        partitions: [],
        durationMs: 1700,
      }],
    },
    tone: "degraded",
    sentence: "The disk of n2 is slow: a sync took 2\u00a0s.",
    doing: "majority",
    forMs: 5000,
  },
  {
    name: "a disk is slow, and leadership has moved away",
    view: withMember(HEALTHY, "n2", { diskSlow: true, leads: 0 }),
    tone: "degraded",
    sentence: "The disk of n2 is slow.",
    doing: "Other nodes lead its partitions until it has been fast for a minute.",
  },
  {
    name: "a member lags behind a narrow link",
    view: withMember(HEALTHY, "n2", { lag: 40, isLinkLimited: true }),
    tone: "busy",
    sentence: "n2 lags, because its link is at its limit.",
    doing: "add bandwidth",
  },
  {
    name: "a leader has resigned behind a narrow link",
    view: {
      ...HEALTHY,
      tolerance: {
        tolerates: { node: { failures: 1, limit: "" } },
        brokenLinks: [],
        narrowLinks: [{ name: "n1", to: ["n2", "n3"] }],
        stalledDisks: [],
        silent: [],
      },
    },
    tone: "degraded",
    sentence: "The link from n1 to n2 and n3 was too narrow for the writes.",
    doing: "n1 has given up the lead",
  },
  {
    name: "a node is overloaded",
    view: {
      ...HEALTHY,
      tolerance: {
        ...{
          tolerates: { node: { failures: 1, limit: "" } },
          brokenLinks: [],
          stalledDisks: [],
          silent: [],
        },
        overloaded: [{ name: "n2", waiting: 840, delayMs: 1200, rejected: 7 }],
      },
    },
    tone: "degraded",
    sentence: "n2 is overloaded: 840 waiting, for about 1200 ms; 7 rejected since its start.",
    doing: "add CPU time",
  },
  {
    name: "a node has just started and knows no leaders",
    view: {
      ...withPartitions(withMember(SURVIVED, "n1", { uptimeMs: 900 }), () => true, () => ({
        leader: undefined,
      })),
      waitsFor: "partition 1: no leader",
    },
    tone: "busy",
    sentence: "This node has just started.",
    doing: "connecting to the other nodes",
  },
  {
    name: "a node is loading, and knows its map",
    view: { ...SURVIVED, waitsFor: "loading its data" },
    tone: "busy",
    sentence: "This node is loading its data.",
    doing: "the other nodes serve",
  },
  {
    name: "a node is loading",
    view: { ...HEALTHY, members: [], partitions: [], waitsFor: "loading its data" },
    tone: "busy",
    sentence: "This node is loading its data.",
    doing: "the other nodes serve",
  },
  {
    name: "a disk was slow long ago",
    view: {
      ...HEALTHY,
      happenings: [{
        atMs: HEALTHY.atMs - 500_000,
        kind: "disk-slow",
        member: "n2",
        count: 3,
        partitions: [],
        durationMs: 1700,
      }],
    },
    tone: "well",
    sentence: "The cluster is healthy.",
    doing: "",
  },
  {
    name: "a node is being drained",
    view: {
      ...withMember(HEALTHY, "n3", { state: "draining", replicas: 5 }),
      plan: { waiting: 3, blocked: [{ partition: 2, reason: "no node has room" }] },
    },
    tone: "busy",
    sentence: "n3 is being drained: 5 replicas remaining.",
    doing: "Blocked: no node has room.",
  },
  {
    name: "a node is drained",
    view: withMember(HEALTHY, "n3", { state: "drained", replicas: 0 }),
    tone: "well",
    sentence: "The cluster is healthy.",
    doing: "3 nodes",
    more: ["n3 is drained: it holds no replicas."],
  },
  {
    name: "a partition has started to move",
    view: {
      ...HEALTHY,
      moves: [{
        partition: 3,
        beganEpoch: 14,
        to: ["n4"],
        from: ["n1"],
        phase: "learning",
        cancelled: false,
        behind: 253,
        empty: true,
      }],
    },
    tone: "busy",
    sentence: "Partition 3 is moving from n1 to n4.",
    doing: "Its leader is preparing a snapshot. All requests are still served.",
  },
  {
    name: "a move fits no member",
    view: {
      ...HEALTHY,
      tolerance: {
        tolerates: { node: { failures: 1, limit: "" } },
        brokenLinks: [],
        stalledDisks: [],
        silent: [],
        unfitMoves: [{ partition: 3, reason: "n2 needs 41 MiB more", missingBytes: 42_000_000 }],
      },
    },
    tone: "degraded",
    sentence: "Partition 3 does not fit: n2 needs 41 MiB more.",
    doing: "Add a node or space, or delete keys.",
  },
  {
    name: "a partition is moving",
    view: {
      ...HEALTHY,
      moves: [{
        partition: 3,
        beganEpoch: 14,
        to: ["n4"],
        from: ["n1"],
        phase: "learning",
        cancelled: false,
        sentBytes: 3_000_000,
        sizeBytes: 12_000_000,
      }],
      plan: { waiting: 2, blocked: [] },
    },
    tone: "busy",
    sentence: "Partition 3 is moving from n1 to n4.",
    doing: "3.0\u00a0MB of 12.0\u00a0MB sent. 2 more steps wait.",
  },
  {
    name: "a replica is catching up",
    view: withPartitions(HEALTHY, of(6), ({ replicas }) => ({
      replicas: replicas.map((cell) => cell.role === "voter" ? { ...cell, behind: 50_000 } : cell),
    })),
    tone: "busy",
    sentence: "A replica of partition 6 is catching up.",
    doing: "Requests are served",
  },
  {
    name: "a clock is wrong",
    view: withMember(HEALTHY, "n2", { clockErrorMs: -86_400_000 }),
    tone: "well",
    sentence: "The cluster is healthy.",
    doing: "",
    more: ["The clock of n2 is 1\u00a0day behind."],
  },
  {
    name: "versions differ",
    view: withMember(withMember(HEALTHY, "n2", { version: "0.10.0" }), "n3", { version: "0.9.0" }),
    tone: "well",
    sentence: "The cluster is healthy.",
    doing: "",
    more: ["The nodes run different versions: 0.1.0, 0.9.0 and 0.10.0."],
  },
  {
    name: "there is only one node",
    view: viewOf(1, 4),
    tone: "well",
    sentence: "The cluster is healthy.",
    doing: "1 node and 4 partitions",
    more: ["The cluster has only one node."],
  },
];

for (const { name, view, tone, sentence, doing, forMs, more } of CASES) {
  Deno.test(`healthOf() describes the state when ${name}`, () => {
    const health = summarizeHealth(view);
    assertEquals([health.sentence, health.tone], [sentence, tone]);
    assertStringIncludes(health.doing, doing);
    if (forMs !== undefined) assertEquals(health.forMs, forMs);
    for (const words of more ?? []) {
      assert(health.more.some(({ what }) => what === words), JSON.stringify(health.more));
    }
  });
}

Deno.test("healthOf() explains how to unlock keys that wait for a lost partition", () => {
  const lost = withPartitions(HEALTHY, of(5), (row) => ({
    leader: undefined,
    replicas: row.replicas.map((one) => ({ ...one, trouble: "corrupt: rot" })),
  }));
  const locks = { forMs: 90_000, count: 9, keys: ['"a"'], partitions: [3, 5] };
  const { more } = summarizeHealth(withPartitions(lost, of(3), () => ({ locks })));
  const finding = more.find(({ what }) => what.startsWith("9 keys of partition 3"))!;
  assertStringIncludes(finding.doing, 'Requests for "a" and others wait');
  assertStringIncludes(finding.doing, "kv transactions abort 5 unlocks them");
});

Deno.test("healthOf() orders findings by severity", () => {
  let view = withMember(HEALTHY, "n3", { diskLow: true });
  view = withMember(view, "n2", { ...DEAD, clockErrorMs: 5000 });
  view = { ...view, members: view.members.map((one) => ({ ...one, leads: 0 })) };
  const { tone, more } = summarizeHealth(view);
  assertEquals(tone, "broken");
  const order: Tone[] = ["broken", "degraded", "busy", "note"];
  const ranks = more.map((finding) => order.indexOf(finding.tone));
  assertEquals(ranks, ranks.toSorted());
  assertEquals(more.length, 3);
});

Deno.test("with a majority lost, nothing promises enough replicas, an election or a repair", () => {
  for (const size of [3, 5]) {
    const view = ["n2", "n3"].reduce((view, name) => withMember(view, name, DEAD), viewOf(size, 8));
    const { sentence, doing, more } = summarizeHealth(view);
    assertStringIncludes(sentence, "lost their majority");
    const all = [doing, ...more.map((finding) => finding.doing)].join("\n");
    assertStringIncludes(all, "Too few other replicas remain");
    assert(!/Enough other|be rebuilt on/.test(all), all);
    if (size === 3) assert(!all.includes("electing"), all);
  }
});

Deno.test("the replicas of a lost host are not promised to the two other hosts", () => {
  const view = [..."abcab"].reduce(
    (view, host, i) => withMember(view, `n${i + 1}`, { host, ...host === "c" && DEAD }),
    viewOf(5, 8),
  );
  const { doing, more } = summarizeHealth(view);
  assertStringIncludes([doing, ...more.map((one) => one.doing)].join(), "wait for a third host");
});

const withMargin = (failures, limit) => ({
  ...HEALTHY,
  tolerance: {
    tolerates: { node: { failures, limit } },
    brokenLinks: [],
    stalledDisks: [],
    silent: [],
  },
});

Deno.test("the banner does not vouch for leaders or health against the margin beside them", () => {
  const { doing } = summarizeHealth(withMargin(0, "without n1, partition 3 has no leader"));
  assert(!doing.includes("every partition has a leader"), doing);
  const { tone, sentence } = summarizeHealth(withMargin(-1, "partition 3 has no working majority"));
  assertEquals([tone, sentence], ["degraded", "Partition 3 has no working majority."]);
});

Deno.test("between two moves the cluster is working, and serves all requests unless it does not", () => {
  const moving = { ...HEALTHY, plannedMoves: 2 };
  const { tone, doing } = summarizeHealth(moving);
  assertEquals([tone, doing], ["busy", "2 steps remain. All requests are still served."]);
  const { more } = summarizeHealth(
    withPartitions(moving, of(3), () => ({ leader: undefined, leaderlessMs: 900 })),
  );
  assertEquals(more.map(({ doing }) => doing), ["2 steps remain."]);
});

Deno.test("a new member that does not respond yet is joining, but only at first", () => {
  const members = [...HEALTHY.members, member("n4", { reachable: false, replicas: 0, leads: 0 })];
  const findTone = (agoMs) => {
    const joined = { atMs: HEALTHY.atMs - agoMs, kind: "joined", member: "n4", partitions: [] };
    return summarizeHealth({ ...HEALTHY, members, happenings: [joined] }).tone;
  };
  assertEquals([findTone(500), findTone(60_000)], ["busy", "degraded"]);
});
