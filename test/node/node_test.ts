// Tests of how a node connects its components: maps, links, startup, readiness and the stop.

import { assertEquals } from "@std/assert";
import { NEWEST_LEVEL, SERVING_FLOOR } from "../../src/base/levels.ts";
import { NodeMetadataStore } from "../../src/node/cluster/membership/node_metadata.ts";
import { NodeMetrics } from "../../src/node/metrics.ts";
import { Node } from "../../src/node/node.ts";
import { EventLog } from "../../src/node/report/event_log.ts";
import { SnapshotStore } from "../../src/snapshot/mod.ts";
import { Wal } from "../../src/wal/mod.ts";
import { Incarnation, Scheduler, SimClock } from "../sim/world/clock.ts";
import { SimDigest } from "../sim/world/digest.ts";
import { SimDisk } from "../sim/world/disk.ts";
import { SimNetwork } from "../sim/world/network.ts";
import { SeededRandom } from "../sim/world/random.ts";
import {
  B,
  changeMap,
  CLUSTER_ID,
  createDetails,
  createMap,
  createMembers,
  toNodeId,
} from "./fake_members.ts";
import { createFieldLog } from "./job_harness.ts";

const MIB = 1024 * 1024;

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
      initial: [],
      join: [],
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
  const rows = [
    [undefined, reader, [reader]],
    [reader, undefined, ["voter"]],
    [reader, reader, []],
  ];
  for (const [configured, role, expected] of rows) {
    const roles = [];
    const process = { fatal: (reason) => roles.push(reason.split(" ").at(-1)) };
    const { node } = await createNode("a", { config: { role: configured }, process });
    node.topology.offer(createMap(["b", "b"]));
    changeMap(node.topology, { members: createMembers("ab", { a: { role } }) });
    assertEquals(roles, expected);
  }
});

Deno.test("a starting node is ready for stale reads before it has settled", async () => {
  const { node, scheduler, startAlone } = await createNode("a");
  assertEquals(node.api.ready(true), { ready: false, reason: "loading its data" });
  startAlone();
  await scheduler.runUntil("settling", 10_000, () => node.api.ready().reason === "settling");
  assertEquals(
    [node.api.ready().ready, node.api.ready(true)],
    [false, {
      ready: true,
      reason: "ok",
    }],
  );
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
  const rows = [
    ["read-replica", "replication is paused: the disk is full"],
    [undefined, "loading its data"],
  ];
  for (const [role, reason] of rows) {
    const { node, wal } = await createNode("a", { config: { role } });
    override(wal, "isExhausted", true);
    assertEquals(node.api.ready().reason, reason);
  }
});

Deno.test("a node offers only the protocol versions that it is configured with", async () => {
  const world = createWorld();
  const config = { protocol: { oldest: SERVING_FLOOR, newest: SERVING_FLOOR } };
  const [a, b] = [await createNode("a", { world, config }), await createNode("b", { world })];
  for (const { node } of [a, b]) {
    node.topology.offer(createMap(["ab", "ab"], { level: SERVING_FLOOR }));
  }
  await world.scheduler.runFor(500);
  assertEquals(a.node.transport.versionOf(B), SERVING_FLOOR);
});
