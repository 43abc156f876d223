// Tests of one node's part in the bootstrap protocol, against scripted initial nodes.

import { assertEquals, assertRejects } from "@std/assert";
import { utf8Bytes } from "../../../../src/base/bytes.ts";
import { SERVING_FLOOR } from "../../../../src/base/levels.ts";
import { adoptGenesis, bootstrap } from "../../../../src/node/cluster/membership/bootstrap.ts";
import { Founding } from "../../../../src/node/cluster/membership/founding.ts";
import { decodeGenesis, encodeGenesis } from "../../../../src/partition/mod.ts";
import { A, CLUSTER_ID, createDetails, createLevelLog, toNodeId } from "../../fake_members.ts";
import { createVirtualTime } from "../../job_harness.ts";
import { createControlNetwork, createMetadata } from "./control_network.ts";

function formatGenesis(names, level = SERVING_FLOOR) {
  const members = [...names].map((name) => ({ nodeId: toNodeId(name), ...createDetails(name) }));
  const genesis = {
    level,
    clusterId: CLUSTER_ID,
    replication: 3,
    partitionCount: 2,
    gathersWhileSmall: true,
    members,
  };
  return new TextDecoder().decode(encodeGenesis(genesis));
}

const GENESIS = formatGenesis("abc");

/** Responds as a new node at level 30 that accepts the genesis record. */
function respondAsNew([name], _request, onVersion, changes = {}) {
  onVersion?.(SERVING_FLOOR);
  const identity = { nodeId: toNodeId(name), details: createDetails(name), clusterId: "" };
  return { ok: true, identity: { ...identity, ...changes } };
}

/** Responds as `respondAsNew`, but with other fields in the identity of c. */
const respondWith = (changes) => (address, request, onVersion) =>
  respondAsNew(address, request, onVersion, address === "c:1" ? changes : {});

/** Starts the bootstrap of one of the initial nodes a, b and c. */
function start(name, respond, record = {}) {
  const { scheduler, clock } = createVirtualTime();
  const { log, lines } = createLevelLog();
  const transport = createControlNetwork(clock, respond);
  const metadata = createMetadata({ nodeId: toNodeId(name), clusterId: "", ...record });
  const stopping = { aborted: false };
  const foreign = [];
  const random = { float: () => 0, bytes: (length) => new Uint8Array(length).fill(0x11) };
  const initial = [..."abc"].map(createDetails);
  const config = { name, initial, join: [], partitions: 2, replication: 3 };
  const result = bootstrap({
    config,
    founding: new Founding(config),
    platform: { clock, log, random },
    details: createDetails(name),
    metadata,
    transport,
    stopping,
  }, (...args) => foreign.push(args));
  const finish = () => scheduler.settle(result, 2000);
  return { finish, scheduler, lines, calls: transport.calls, metadata, stopping, foreign };
}

Deno.test("the lowest node creates the record at the common level and distributes it", async () => {
  const { finish, lines, calls, metadata } = start("a", respondAsNew);
  assertEquals(await finish(), decodeGenesis(utf8Bytes(GENESIS)));
  assertEquals(calls.filter((call) => call.includes("genesis")).length, 2);
  assertEquals(metadata.saved.map(({ genesisComplete }) => genesisComplete), [undefined, true]);
  assertEquals(lines, [["info", { event: "bootstrap.genesis_written", members: [..."abc"] }]]);
});

Deno.test("no record is created until every initial node has stated its identity", async () => {
  for (const response of [undefined, { ok: false }]) {
    const { scheduler, metadata } = start("a", (address, ...rest) => {
      return address === "c:1" ? response : respondAsNew(address, ...rest);
    });
    await scheduler.runFor(200);
    assertEquals(metadata.saved, []);
  }
});

Deno.test("initial nodes with the same ID cannot create a cluster", async () => {
  const { finish } = start("a", respondWith({ nodeId: A }));
  await assertRejects(finish, Error, "Cannot create the cluster");
});

Deno.test("a node adopts a record that lists it, and resumes from a complete one", async () => {
  const polling = start("b", respondWith({ clusterId: CLUSTER_ID, genesis: GENESIS }));
  assertEquals([(await polling.finish()).level, polling.foreign], [SERVING_FLOOR, []]);
  const restarted = start("b", respondAsNew, { genesis: GENESIS, genesisComplete: true });
  assertEquals([(await restarted.finish()).level, restarted.calls], [SERVING_FLOOR, []]);
});

Deno.test("a node that finds a cluster without itself is told to join it", async () => {
  const rows = [
    [formatGenesis("bcd"), `cluster ${CLUSTER_ID} was created without this data directory`],
    [undefined, `c is in cluster ${CLUSTER_ID}`],
  ];
  for (const [genesis, reason] of rows) {
    const { finish, foreign, metadata } = start(
      "a",
      respondWith({ clusterId: CLUSTER_ID, genesis }),
    );
    assertEquals([await finish(), metadata.saved], [undefined, []]);
    assertEquals(foreign, [[reason]]);
  }
});

Deno.test("the record is sent again until all have stored it, and a rejection is logged", async () => {
  const responses = [undefined, { ok: false, reason: "taken" }, { ok: true }];
  const respond = (address) => address === "c:1" ? responses.shift() : { ok: true };
  const { finish, lines } = start("a", respond, { genesis: GENESIS });
  await finish();
  assertEquals(
    [responses, lines],
    [[], [["warn", { event: "bootstrap.genesis_rejected", peer: "c", reason: "taken" }]]],
  );
});

Deno.test("a node adopts one valid record, as often as it is offered", async () => {
  const metadata = createMetadata({ nodeId: A, clusterId: "" });
  assertEquals((await adoptGenesis(metadata, "{")).startsWith("Cannot"), true);
  for (let i = 0; i < 2; i++) assertEquals(await adoptGenesis(metadata, GENESIS), undefined);
  const other = await adoptGenesis(metadata, formatGenesis("ab"));
  assertEquals(other, `this node belongs to cluster ${CLUSTER_ID}`);
  assertEquals(metadata.saved, [{ nodeId: A, clusterId: CLUSTER_ID, genesis: GENESIS }]);
});
