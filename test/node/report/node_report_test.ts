// Tests of a node's status report.

import { assertEquals } from "@std/assert";
import { NodeMetrics } from "../../../src/node/metrics.ts";
import { nodeReport } from "../../../src/node/report/node_report.ts";
import {
  C,
  createConfiguration,
  createDamaged,
  createHosted,
  createHosting,
  createMap,
  createProgress,
  createTopology,
} from "../fake_members.ts";

function reportOf(hosted, options = {}) {
  const { process = {}, dataBytesMax = Infinity, tiering = "off", redis, leaderlessMs } = options;
  const hosting = { ...createHosting(hosted), snapshotTransfers: { sends: () => [] } };
  hosting.tiering.activation.state = tiering;
  hosting.tiering.valueStore.stats = () => ({ files: 0, readDuration: { count: 0 } });
  return nodeReport({
    config: {},
    platform: { process, clock: { monotonicMs: () => 900 }, disk: { freeBytes: () => 1 } },
    wal: { sizeBytes: 10, retainedBytes: 5 },
    metadata: { record: { boots: 2 } },
    meters: new NodeMetrics(),
    topology: createTopology(createMap()),
    hosting,
    memory: { state: {}, dataBytesMax },
    liveness: {},
    linkCosts: { listOwn: () => [] },
    router: {},
    elections: { leaderlessMs: () => leaderlessMs },
    startedMs: 100,
  }, redis);
}

const replicaOf = (hosted, options) => reportOf([hosted], options).replicas[0];

const META = { partition: 0, replicaId: 1, role: "voter", term: 3, commitIndex: 10, unapplied: 0 };
const DATA = { ...META, partition: 1, keys: 6, dataBytes: 600, load: { reads: 8 } };

Deno.test("a report omits the memory, the limit and the Redis port that a node lacks", () => {
  const pick = (report) =>
    Object.entries(report).filter(([name]) => /^(memoryBytes|memoryRoomBytes|redis)$/.test(name));
  assertEquals(pick(reportOf([])), []);
  const report = reportOf([], { process: { memoryBytes: () => 7 }, dataBytesMax: 8, redis: "a:9" });
  assertEquals(pick(report), [["memoryBytes", 7], ["memoryRoomBytes", 8], ["redis", "a:9"]]);
  assertEquals([report.uptimeMs, report.logBytes], [800, 15]);
});

Deno.test("the room for data excludes values in memory, or with tiering only the index", () => {
  const room = (tiering) =>
    reportOf([createHosted(1), createHosted(2)], { dataBytesMax: 1000, tiering }).memoryRoomBytes;
  assertEquals([room("off"), room("on")], [200, 920]);
});

Deno.test("a replica reports only the conditions that apply to it", () => {
  const rows = [
    [0, {}, 50, META],
    [1, { appliedIndex: 6 }, undefined, { ...DATA, unapplied: 4 }],
    [0, { asleep: true }, undefined, { ...META, asleep: true }],
    [0, { leader: 0 }, undefined, META],
    [0, { leader: 0 }, 50, { ...META, leaderlessMs: 50 }],
    [0, { awaitingSnapshot: true }, undefined, { ...META, trouble: "awaiting-snapshot" }],
  ];
  for (const [partition, changes, leaderlessMs, expected] of rows) {
    assertEquals(replicaOf(createHosted(partition, changes), { leaderlessMs }), expected);
  }
  const damaged = { ...META, role: "none", term: 0, commitIndex: 0 };
  assertEquals(replicaOf(createDamaged(0)), { ...damaged, trouble: "corrupt: bad checksum" });
});

Deno.test("a replica's role follows its configuration, in which outgoing voters still vote", () => {
  const roles = [{ votersOutgoing: [1] }, { learners: [1] }, {}].map((confState) =>
    replicaOf(createHosted(0, { configuration: createConfiguration([2], confState) })).role
  );
  assertEquals(roles, ["voter", "learner", "none"]);
});

Deno.test("a leader lists the known nodes that lag", () => {
  const status = { progress: createProgress(10, 10, 9, 0) };
  const expected = { ...DATA, role: "leader", behind: { [C]: 1 } };
  assertEquals(replicaOf(createHosted(1, { isLeader: true, status })), expected);
});

Deno.test("only a leader reports locks, from an age of 3 s", () => {
  const locksOf = (isLeader, lockedMs) => {
    const hosted = createHosted(1, { isLeader });
    hosted.data.lockedMs = lockedMs;
    hosted.data.store.transactions = {
      locks: { size: 4, within: () => [..."wxyz"].values() },
      oldest: { envelope: { command: { participants: [1, 2] } } },
    };
    return replicaOf(hosted).locks;
  };
  assertEquals([locksOf(true, 2999), locksOf(false, 3000)], [undefined, undefined]);
  assertEquals(locksOf(true, 3000), {
    forMs: 3000,
    count: 4,
    keys: [..."wxy"],
    partitions: [1, 2],
  });
});
