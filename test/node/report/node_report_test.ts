// Tests of a node's status report.

import { assertEquals } from "@std/assert";
import { NodeMetrics } from "../../../src/node/metrics.ts";
import { FollowerLag } from "../../../src/node/report/follower_lag.ts";
import { nodeReport } from "../../../src/node/report/node_report.ts";
import {
  C,
  createConfiguration,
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
  const topology = createTopology(createMap());
  return nodeReport({
    cacheEviction: { isOn: () => false },
    config: {},
    platform: { process, clock: { monotonicMs: () => 900 }, disk: { freeBytes: () => 1 } },
    wal: { sizeBytes: 10, retainedBytes: 5, space: { roomBytes: 1, measure() {} } },
    metadata: { record: { boots: 2 } },
    meters: new NodeMetrics(),
    topology,
    followerLag: new FollowerLag(topology, hosting),
    hosting,
    memory: { state: {}, dataBytesMax, describeUse: () => undefined },
    liveness: {},
    watchdog: { listStalledMoves: () => [] },
    rebalancer: { listUnfitMoves: () => [] },
    memberHealth: { listDead: () => [] },
    linkCosts: { listOwn: () => [], listNarrow: () => [] },
    transport: { status: () => [] },
    router: {},
    admission: { describe: () => undefined },
    cpuPressure: { isSlow: () => false },
    elections: { leaderlessMs: () => leaderlessMs },
    startedMs: 100,
  }, redis);
}

const replicaOf = (hosted, options) => reportOf([hosted], options).replicas[0];

const META = { partition: 0, replicaId: 1, role: "voter", term: 3, commitIndex: 10, unapplied: 0 };
const DATA = {
  ...META,
  partition: 1,
  keys: 6,
  dataBytes: 600,
  diskBytes: 270,
  coldIndexBytes: 40,
  load: { reads: 8 },
};

Deno.test("the room for data excludes values in memory, or with tiering only the index", () => {
  const room = (tiering) =>
    reportOf([createHosted(1), createHosted(2)], { dataBytesMax: 1000, tiering }).memoryRoomBytes;
  assertEquals([room("off"), room("on")], [200, 920]);
});

Deno.test("a replica's role follows its configuration, in which outgoing voters still vote", () => {
  const roles = [{ votersOutgoing: [1] }, { learners: [1] }, {}].map((confState) =>
    replicaOf(createHosted(0, { configuration: createConfiguration([2], confState) })).role
  );
  assertEquals(roles, ["voter", "learner", "none"]);
});

Deno.test("a leader lists the known nodes that lag", () => {
  const status = { progress: createProgress(10, 10, 9, 0) };
  const expected = { ...DATA, role: "leader", behind: { [C]: 1 }, voterSets: [[1, 2, 3]] };
  assertEquals(replicaOf(createHosted(1, { isLeader: true, status })), expected);
});

Deno.test("a follower that has acknowledged nothing is behind by the whole log for safety checks", () => {
  const progress = [...createProgress(10, 10), { id: 3, match: 0, next: 9 }];
  const { behind, behindMin } = replicaOf(
    createHosted(1, { isLeader: true, status: { progress } }),
  );
  assertEquals([behind, behindMin], [{ [C]: 10 }, { [C]: 2 }]);
});
