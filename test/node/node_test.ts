// Tests of how a node connects its components: maps, links, startup, readiness and the stop.

import { assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../src/base/levels.ts";
import { NodeMetadataStore } from "../../src/node/cluster/node_metadata.ts";
import { NodeMetrics } from "../../src/node/metrics.ts";
import { Node } from "../../src/node/node.ts";
import { EventLog } from "../../src/node/report/event_log.ts";
import { SnapshotStore } from "../../src/snapshot/mod.ts";
import { Wal } from "../../src/wal/mod.ts";
import { Incarnation, Scheduler, SimClock } from "../sim/clock.ts";
import { SimDigest } from "../sim/digest.ts";
import { SimDisk } from "../sim/disk.ts";
import { SimNetwork } from "../sim/network.ts";
import { SeededRandom } from "../sim/random.ts";
import {
  B,
  C,
  changeMap,
  CLUSTER_ID,
  createDetails,
  createMap,
  createMembers,
  createSpies,
  toNodeId,
} from "./fake_members.ts";
import { createFieldLog } from "./job_harness.ts";

const MIB = 1024 * 1024;
const OPTIONS = { forward: "forward", timeoutMs: 1000 };

function createWorld() {
  const scheduler = new Scheduler();
  const random = new SeededRandom(1);
  return { scheduler, random, network: new SimNetwork(scheduler, random, { delayMsMean: 1 }) };
}

/** Creates a listening node of the cluster, which has neither a map nor replicas yet. */
async function createNode(name, { world = createWorld(), config = {}, process = {} } = {}) {
  const { scheduler, random, network } = world;
  const incarnation = new Incarnation(scheduler, name);
  const clock = new SimClock(incarnation);
  const schedule = (delayMs, callback) => incarnation.schedule(delayMs, callback);
  const platform = {
    clock,
    random,
    process,
    disk: new SimDisk({ schedule, syncDelayMs: () => 1 }).mount(),
    network: network.forNode(incarnation),
    http: {},
    log: createFieldLog().log,
    digest: new SimDigest(),
  };
  const sizes = { segmentSizeBytes: 64 * 1024, batchSizeBytesMax: 32 * 1024 };
  const { wal, recovered } = await scheduler.settle(Wal.open({ ...platform, ...sizes }));
  const metadata = await scheduler.settle(NodeMetadataStore.open(wal, recovered, clock.wallMs()));
  metadata.save({ ...metadata.record, nodeId: toNodeId(name), clusterId: CLUSTER_ID });
  const details = createDetails(name);
  const eventLog = new EventLog(clock);
  const node = new Node({
    meters: new NodeMetrics(),
    eventLog,
    config: {
      ...details,
      secret: new Uint8Array(32),
      valueSizeBytesMax: MIB,
      dialOverrides: new Map(),
      snapshotLogBytes: MIB,
      deadAfterMs: 300_000,
      raiseLevelAfterMs: 0,
      ...config,
    },
    platform,
    wal,
    store: SnapshotStore.open(platform),
    metadata,
    details,
    mayHaveLostGroups: false,
  });
  await scheduler.settle(node.listen());
  /** Starts the node in a new cluster, whose other members never start. */
  const startAlone = (others = "") => {
    const members = createMembers(name + others);
    const shape = { replication: 1, partitionCount: 1, members };
    return node.startGroups(
      { level: NEWEST_LEVEL, clusterId: CLUSTER_ID, ...shape },
      recovered,
      [],
    );
  };
  const untilReady = () => scheduler.runUntil("ready", 10_000, () => node.api.ready().ready);
  return { node, wal, eventLog, incarnation, scheduler, startAlone, untilReady };
}

/** Creates a node that is ready as the only member of its cluster. */
async function createReadyNode(options) {
  const created = await createNode("a", options);
  created.startAlone();
  await created.untilReady();
  return created;
}

const override = (object, name, value) =>
  Object.defineProperty(object, name, { value, configurable: true });

Deno.test("a member whose role differs from its configuration ends the process", async () => {
  const reader = "read-replica";
  const rows = [[undefined, reader, [reader]], [reader, undefined, ["voter"]], [
    reader,
    reader,
    [],
  ]];
  for (const [configured, role, expected] of rows) {
    const roles = [];
    const process = { fatal: (reason) => roles.push(reason.split(" ").at(-1)) };
    const { node } = await createNode("a", { config: { role: configured }, process });
    node.topology.offer(createMap(["b", "b"]));
    changeMap(node.topology, { members: createMembers("ab", { a: { role } }) });
    assertEquals(roles, expected);
  }
});

Deno.test("a new map is recorded and shown, and only a new level reaches the WAL and the links", async () => {
  const { node, wal, eventLog } = await createNode("a");
  const { calls, spy } = createSpies();
  node.topology.offer(createMap(["ab", "ab"], { level: 3 }));
  wal.requireLevel = spy("requireLevel");
  node.transport.closeOutdatedLinks = spy("closeOutdatedLinks");
  node.overview.follow(spy("changed"));
  changeMap(node.topology, { members: createMembers("abc") });
  changeMap(node.topology, { level: 4 });
  assertEquals(calls, [["changed"], ["requireLevel", 4], ["closeOutdatedLinks"], ["changed"]]);
  assertEquals(eventLog.since(0).map(({ kind, nodeId }) => [kind, nodeId]), [["joined", C]]);
});

/** Connects a to b, and lists what a's replica, snapshot transfers and dashboard are told. */
async function connect(role) {
  const world = createWorld();
  const [a, b] = [
    await createNode("a", { world }),
    await createNode("b", { world, config: { role } }),
  ];
  const calls = [];
  const note = (name) => () => calls.push(name);
  const replica = { suspectPeer: note("suspect"), peerLost: note("peerLost") };
  const map = createMap(["ab", "a"], { members: createMembers("ab", { b: { role } }) });
  for (const { node } of [a, b]) node.topology.offer(map);
  a.node.hosting.get = () => ({ kind: "meta", replica });
  const { snapshotTransfers } = a.node.hosting;
  Object.assign(snapshotTransfers, {
    inboundLost: note("inboundLost"),
    linkLost: note("linkLost"),
  });
  a.node.overview.follow(note("changed"));
  a.node.transport.sendDatagram = note("gossip");
  await world.scheduler.runFor(500);
  return { a, b, calls, ...world };
}

Deno.test("a new link starts gossip and is shown, and wakes the groups only for a read replica", async () => {
  for (
    const [role, expected] of [[undefined, "gossip,changed"], [
      "read-replica",
      "gossip,suspect,changed",
    ]]
  ) {
    const { a, calls } = await connect(role);
    assertEquals([...new Set(calls)].join(), expected);
    assertEquals(a.node.transport.status().map(({ nodeId }) => nodeId), [B]);
  }
});

Deno.test("a peer is suspected for each lost connection, and lost with the last", async () => {
  const { b, calls, scheduler } = await connect();
  calls.length = 0;
  b.node.stop();
  await scheduler.runFor(100);
  assertEquals(calls.slice(0, -3).sort(), ["inboundLost", "suspect", "suspect"]);
  assertEquals(calls.slice(-3), ["changed", "linkLost", "peerLost"]);
});

Deno.test("startup ends with one collection, and returns unused memory from 256 MiB on", async () => {
  for (const [unusedBytes, trims] of [[256 * MIB, [["trim"]]], [256 * MIB - 1, []]]) {
    const { calls, spy } = createSpies();
    const process = {
      releaseMemory: spy("release"),
      trimMemory: spy("trim"),
      memoryBytes: () => MIB + unusedBytes,
      allocatedBytes: () => MIB,
    };
    const { scheduler } = await createReadyNode({ process });
    await scheduler.runFor(200);
    assertEquals(calls, [["release"], ...trims]);
  }
});

Deno.test("a starting node is ready for stale reads before it has settled", async () => {
  const { node, scheduler, startAlone } = await createNode("a");
  assertEquals(node.api.ready(true), { ready: false, reason: "loading its data" });
  startAlone();
  await scheduler.runUntil("settling", 10_000, () => node.api.ready().reason === "settling");
  assertEquals([node.api.ready().ready, node.api.ready(true)], [false, {
    ready: true,
    reason: "ok",
  }]);
});

Deno.test("a slow disk is a warning, while a stalled disk or a handover ends readiness", async () => {
  const { node, wal, scheduler } = await createReadyNode();
  override(wal, "diskSlow", true);
  const { ready, troubles } = node.api.ready();
  assertEquals([ready, troubles.map(({ code }) => code)], [true, ["disk-slow"]]);
  override(wal, "diskStalled", true);
  assertEquals(node.api.ready().reason, "the disk is stalled");
  await scheduler.settle(node.handOver(), 0);
  assertEquals(node.api.ready().reason, "stopping");
});

Deno.test("only a read replica pauses for a full disk", async () => {
  const rows = [["read-replica", "replication is paused: the disk is full"], [
    undefined,
    "loading its data",
  ]];
  for (const [role, reason] of rows) {
    const { node, wal } = await createNode("a", { config: { role } });
    override(wal, "diskFull", true);
    assertEquals(node.api.ready().reason, reason);
  }
});

Deno.test("a handover waits for the transactions that the node coordinates for others", async () => {
  const { node, scheduler } = await createReadyNode();
  const startedMs = scheduler.nowMs;
  override(node.api.coordinator, "forwardedCount", 1);
  await scheduler.settle(node.handOver());
  assertEquals(Math.floor((scheduler.nowMs - startedMs) / 100), 10);
});

Deno.test("a running node times its work, and drives the API and the dashboard on every tick", async () => {
  const { node, scheduler } = await createReadyNode();
  const { calls, spy } = createSpies();
  node.api.tick = spy("api");
  node.overview.tick = spy("overview");
  const { apply, readIndex, eventLoopDelay, electionsWon } = node.meters;
  const delays = eventLoopDelay.count;
  await scheduler.runFor(125);
  assertEquals([calls.join(), eventLoopDelay.count - delays], ["api,overview,api,overview", 2]);
  await scheduler.settle(node.api.read("k", OPTIONS));
  assertEquals([apply.count > 0, readIndex.count > 0, electionsWon], [true, true, 2]);
});

Deno.test("a node stops its components once, and starts no tick afterwards", async () => {
  for (const isStarted of [true, false]) {
    const { node, scheduler, startAlone, untilReady } = await createNode("a");
    const { calls, spy } = createSpies();
    startAlone();
    if (isStarted) await untilReady();
    node.api.tick = spy("tick");
    node.membership.announce = spy("announce");
    for (const part of ["hosting", "transport"]) {
      node[part].stop = spy(part, node[part].stop.bind(node[part]));
    }
    const delays = node.meters.eventLoopDelay.count;
    node.stop();
    node.stop();
    await scheduler.runFor(500);
    assertEquals([calls.join(), node.meters.eventLoopDelay.count], ["hosting,transport", delays]);
    assertEquals([node.stopping.aborted, node.api.ready().reason], [true, "stopping"]);
  }
});

Deno.test("elections and suspicions are recorded, and shown on the dashboard at once", async () => {
  for (const [others, kind] of [["", "elected"], ["b", "suspect"]]) {
    const { node, eventLog, scheduler, startAlone } = await createNode("a");
    const shown = [];
    node.overview.follow(() => shown.push(eventLog.since(0).at(-1)?.kind));
    startAlone(others);
    await scheduler.runUntil(kind, 10_000, () => eventLog.since(0).at(-1)?.kind === kind);
    assertEquals(shown.at(-1), kind);
  }
});

Deno.test("a node offers only the protocol versions that it is configured with", async () => {
  const world = createWorld();
  const config = { protocol: { oldest: 1, newest: 7 } };
  const [a, b] = [await createNode("a", { world, config }), await createNode("b", { world })];
  for (const { node } of [a, b]) node.topology.offer(createMap(["ab", "ab"], { level: 3 }));
  await world.scheduler.runFor(500);
  assertEquals(a.node.transport.versionOf(B), 7);
});
