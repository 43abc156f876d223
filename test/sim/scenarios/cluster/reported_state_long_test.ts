// Compares what the nodes report to operators with the true state of the simulated cluster, through
// failovers, a lost majority, a join and a removal.

import { assert, assertAlmostEquals, assertEquals, assertMatch } from "@std/assert";
import { judgeHealth } from "../../../../src/base/views/tolerance_view.ts";
import {
  findCopyAgeMs,
  findLeaderView,
  findMemberLag,
  findRoundTripMs,
} from "../../../../src/cli/lag.ts";
import { describeEvent } from "../../../../src/dashboard/event_text.ts";
import { summarizeHealth } from "../../../../src/dashboard/health.ts";
import { MetricsHistory } from "../../../../src/dashboard/page/metrics_history.ts";
import { cellKind } from "../../../../src/dashboard/page/replica_cell.ts";
import { composeView } from "../../../../src/http/dashboard/build_view.ts";
import { ignoringProcessExit } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";

const PARTITIONS = 8;

/** Runs `body` with a dashboard open on every node, and with the log lines about leaders. */
function withObservedCluster(options, body) {
  const lines = [];
  const onLog = (node, message, fields) => {
    if (fields.event?.startsWith("leader.")) lines.push({ node, message, ...fields });
  };
  const all = { nodes: 3, partitions: PARTITIONS, gathersLeaders: true, onLog, ...options };
  return withIdleCluster(all, async (cluster) => {
    for (const node of cluster.nodes) node.api.reportCollector.follow(() => {});
    await write(cluster, cluster.nodes[0], 200);
    await cluster.run(5000);
    lines.length = 0;
    await body(cluster, lines);
  });
}

const listRunning = (cluster) => cluster.nodes.filter((node) => node.process?.running);
const findLeader = (cluster) =>
  listRunning(cluster).find(({ name }) => cluster.leaderCounts()[name] === PARTITIONS);

async function write(cluster, node, count) {
  for (let i = 0; i < count; i++) {
    assert((await cluster.fetch(node, `/key/k${i}`, { method: "PUT", body: "v" })).ok);
  }
}

function readDashboard(node) {
  const api = node.api;
  const { reportCollector } = api;
  return composeView({
    cluster: api.cluster(),
    figures: api.stats(),
    reports: reportCollector.reports(),
    happenings: reportCollector.happenings(),
    tolerance: reportCollector.recentTolerance()?.view(),
    nowMs: node.process.clock.wallMs(),
  });
}

function listLastIndexes(cluster, node) {
  return new Map(
    cluster.replicas([node]).map((one) => [one.partition, one.replica.core.lastIndex]),
  );
}

/** Records a node's logs before it fails. Returns a check of its lag in every kind of view. */
function freezeLag(cluster, node) {
  const { nodeId } = cluster.view(node);
  const held = listLastIndexes(cluster, node);
  return async () => {
    await cluster.run(2000);
    const running = listRunning(cluster).filter((other) => other !== node);
    const lags = cluster.replicas(running).filter(({ replica }) => replica.isLeader)
      .map(({ partition, replica }) => replica.core.lastIndex - held.get(partition));
    const lag = lags.reduce((sum, one) => sum + one);
    const views = running.map((other) => cluster.view(other));
    assertEquals(findMemberLag(views, views[0], nodeId).lag, lag, "kv member list");
    const gauges = [];
    for (const other of running) {
      const { members } = readDashboard(other);
      assertEquals(members.find(({ name }) => name === node.name).lag, lag, "the dashboard");
      const metrics = await (await cluster.fetch(other, "/metrics")).text();
      gauges.push(Number(/^pontoon_most_lag_entries\S* (\d+)/m.exec(metrics)[1]));
    }
    assertEquals(Math.max(...gauges), Math.max(...lags), "the metric");
    return lag;
  };
}

/** Requires that every dashboard and `kv` show the true leaders, replicas, keys and state. */
async function assertTruthful(cluster, keyCount, state) {
  await cluster.run(3000);
  const running = listRunning(cluster);
  const views = running.map((node) => cluster.view(node));
  for (const node of running) {
    const view = readDashboard(node);
    for (const member of view.members) {
      const actual = running.find(({ name }) => name === member.name);
      assertEquals(member.reachable, actual !== undefined);
      assertEquals(member.leads, cluster.leaderCounts()[member.name] ?? 0);
      if (actual === undefined) assertEquals(member.requestsPerSecond, undefined);
      else assertEquals(member.replicas, cluster.replicas([actual]).length - 1);
    }
    assertEquals(view.partitions.reduce((sum, { keys = 0 }) => sum + keys, 0), keyCount);
    assertEquals(judgeHealth(await (await cluster.fetch(node, "/cluster/status")).json()), state);
    const tones = { healthy: "well", degraded: "degraded", unavailable: "broken" };
    assertEquals(summarizeHealth(view).tone, tones[state]);
  }
  for (const { partition, replica } of cluster.replicas(running)) {
    if (replica.isLeader) assertEquals(findLeaderView(views, partition).term, replica.term);
  }
}

const listPartitions = ({ partitions }) =>
  partitions.split(",").flatMap((range) => {
    const [first, last = first] = range.split("-").map(Number);
    return Array.from({ length: last - first + 1 }, (_, i) => first + i);
  });

const listEvents = (node) =>
  readDashboard(node).happenings.map((event) => describeEvent(event).text);

Deno.test("a killed leader has its true lag, and its failover is one event and one line per winner", () =>
  withObservedCluster({}, async (cluster, lines) => {
    const lost = findLeader(cluster);
    const assertLag = freezeLag(cluster, lost);
    lost.crash();
    await cluster.until("the failover", 10_000, () => findLeader(cluster) !== undefined);
    const lag = await assertLag();
    assert(lag > PARTITIONS && lag < 200, "it lacks only its successor's entries");
    const leader = findLeader(cluster);
    const failovers = lines.filter(({ cause }) => cause === "failover");
    assertEquals(new Set(failovers.map(({ node }) => node)).size, failovers.length);
    assertEquals(failovers.flatMap(listPartitions).sort(), [0, 1, 2, 3, 4, 5, 6, 7, 8]);
    for (const { node, message } of failovers) {
      assertMatch(message, RegExp(`^${node} now leads .*, \\d+ ms after losing ${lost.name}$`));
    }
    await assertTruthful(cluster, 200, "degraded");
    for (const node of listRunning(cluster)) {
      const told = listEvents(node).filter((text) => text.includes("after losing"));
      assertEquals(told.length, 1);
      assertMatch(told[0], RegExp(` now leads? all partitions, .* after losing ${lost.name}$`));
    }
    await write(cluster, leader, 50);
    assert(await assertLag() >= lag + 50);
    lost.start();
    await cluster.settle();
    lost.api.reportCollector.follow(() => {});
    await assertTruthful(cluster, 200, "healthy");
    const { members } = readDashboard(leader);
    assert(members.every(({ lag, isLagMinimum }) => lag === 0 && !isLagMinimum));
  }));

Deno.test("a silent follower keeps its lag when the leader changes", () =>
  withObservedCluster({}, async (cluster, lines) => {
    const leader = findLeader(cluster);
    const [silent, other] = cluster.nodes.filter((node) => node !== leader);
    const assertLag = freezeLag(cluster, silent);
    silent.crash();
    await write(cluster, leader, 200);
    const before = await assertLag();
    const path = "/cluster/partitions/1/transfer";
    assertEquals((await cluster.post(leader, path, { to: other.name })).status, 200);
    assert(await assertLag() > before);
    assert(lines.length > 0 && lines.every(({ cause }) => cause === "transfer"));
  }));

Deno.test("the duration of a failover includes the time for which a hung leader was silent", () =>
  withObservedCluster({}, async (cluster, lines) => {
    const lost = findLeader(cluster);
    const others = cluster.nodes.filter((node) => node !== lost);
    const { clock } = others[0].process;
    const startedMs = clock.monotonicMs();
    lost.process.incarnation.pause();
    await cluster.until(
      "the failover",
      20_000,
      () => cluster.replicas(others).filter(({ replica }) => replica.isLeader).length > PARTITIONS,
    );
    const actualMs = clock.monotonicMs() - startedMs;
    await cluster.run(3000);
    const failovers = lines.filter(({ cause }) => cause === "failover");
    assert(failovers.length <= others.length, JSON.stringify(failovers));
    assert(failovers.every((line) => line.lost === lost.name));
    // An idle leader's last message is a keepalive, which precedes its failure a little.
    const loggedMs = Math.max(...failovers.map(({ durationMs }) => durationMs));
    assert(loggedMs >= 0.9 * actualMs && loggedMs <= 2 * actualMs, `${loggedMs} for ${actualMs}`);
  }));

Deno.test("without a majority, lag is unknown, replicas are candidates, and requests fail", () =>
  withObservedCluster({}, async (cluster, lines) => {
    const leader = findLeader(cluster);
    const [survivor, follower] = cluster.nodes.filter((node) => node !== leader);
    follower.crash();
    leader.crash();
    await cluster.run(6000);
    await assertTruthful(cluster, 200, "unavailable");
    const before = readDashboard(survivor);
    assertEquals(summarizeHealth(before).sentence, "All 8 partitions have lost their majority.");
    assert(before.members.every(({ lag }) => lag === undefined));
    const own = cluster.view(survivor);
    assertEquals(findMemberLag([own], own, own.nodeId), undefined);
    const index = before.members.findIndex(({ isSelf }) => isSelf);
    for (const { replicas } of before.partitions) {
      const cell = replicas.find(({ member }) => member === index);
      assertEquals(cellKind(before.members[index], cell), "candidate");
    }
    for (const method of ["PUT", "GET", "DELETE"]) {
      assertEquals((await cluster.fetch(survivor, "/key/k1", { method })).status, 503);
    }
    await cluster.run(1000);
    const [history, after] = [new MetricsHistory(), readDashboard(survivor)];
    for (const view of [before, after]) history.push(view);
    const [{ lines: rates, rejectedPerSecond }] = history.samples;
    assertEquals([rates.put, rates.get, rates.other].map((one) => one.perSecond), [0, 0, 0]);
    assertEquals(Math.round(rejectedPerSecond * (after.atMs - before.atMs) / 1000), 3);
    follower.start();
    await cluster.run(10_000);
    const told = lines.filter(({ node, event }) =>
      node === survivor.name && event !== "leader.elected"
    );
    assertEquals(told.map(({ event }) => event), ["leader.missing", "leader.found"]);
    assertEquals([told[0].lastLeaders, told[0].partitions], [leader.name, "0-8"]);
    // The node that was down has the survivor's events too.
    follower.api.reportCollector.follow(() => {});
    await cluster.run(2000);
    for (const node of [survivor, follower]) {
      const [began, ended, ...more] = listEvents(node).filter((text) => /available/i.test(text));
      assertMatch(began, /^All partitions became unavailable/);
      assertMatch(ended, /^Available again after an outage of \d+\ss/);
      assertEquals(more, []);
    }
  }));

Deno.test("the views stay true through a join and a removal, and events keep the member's name", () =>
  ignoringProcessExit(() =>
    withObservedCluster({}, async (cluster, lines) => {
      const [first] = cluster.nodes;
      const joined = cluster.join("n3");
      await cluster.until("n3 has its share", 60_000, () => cluster.replicaCounts(first).n3 === 6);
      joined.api.reportCollector.follow(() => {});
      await cluster.waitForMoves(20_000);
      await cluster.run(30_000);
      await assertTruthful(cluster, 200, "healthy");
      await cluster.post(first, "/cluster/members", { action: "remove", node: "n3" });
      await cluster.until("n3 has left", 60_000, () => cluster.view(first).members.length === 3);
      await cluster.run(30_000);
      if (joined.process !== undefined) joined.crash();
      await assertTruthful(cluster, 200, "healthy");
      const events = listEvents(first);
      assert(events.includes("n3 left the cluster"));
      assertEquals(events.filter((text) => /[\da-f]{8}/.test(text)), []);
      assertEquals(lines.filter(({ cause }) => cause !== "transfer"), []);
    })
  ));

Deno.test("a cluster that has only ever had one node is healthy", () =>
  withObservedCluster({ nodes: 1 }, async (cluster) => {
    await assertTruthful(cluster, 200, "healthy");
    const { sentence } = summarizeHealth(readDashboard(cluster.nodes[0]));
    assertEquals(sentence, "The cluster is healthy, with one copy of the data.");
    (await joinReady(cluster)).api.reportCollector.follow(() => {});
    await cluster.run(60_000);
    await assertTruthful(cluster, 200, "degraded");
  }));

Deno.test("a distant read replica shows its round trip and the age of its copy, also when cut off", () =>
  withObservedCluster({}, async (cluster) => {
    const voters = [...cluster.nodes];
    const edge = cluster.join("edge", "read-replica");
    const connect = () => {
      cluster.network.healAll();
      for (const { name } of voters) {
        cluster.network.slow(name, edge.name, 75);
        cluster.network.slow(edge.name, name, 75);
      }
    };
    connect();
    await cluster.settle();
    const { nodeId } = cluster.view(edge);
    /** Returns the values shown by `kv member list` and by a follower's dashboard. */
    const read = () => {
      const running = listRunning(cluster);
      const views = running.map((node) => cluster.view(node));
      const follower = running.find((node) => node !== findLeader(cluster));
      const row = readDashboard(follower).members.find((member) => member.nodeId === nodeId);
      return {
        agesMs: [findCopyAgeMs(views, views[0], nodeId), row.copyAgeMs],
        roundTripsMs: [findRoundTripMs(views, views[0], nodeId), row.distanceMs],
      };
    };
    await cluster.run(10_000);
    assertEquals(read().agesMs, [0, 0]);
    for (const roundTripMs of read().roundTripsMs) assertAlmostEquals(roundTripMs, 150, 5);

    cluster.network.partition([edge.name], voters.map(({ name }) => name));
    await cluster.run(10_000);
    assertEquals(read(), { agesMs: [0, 0], roundTripsMs: [undefined, undefined] });
    const writtenMs = cluster.scheduler.nowMs;
    const assertAge = () => {
      const trueMs = cluster.scheduler.nowMs - writtenMs;
      for (const ageMs of read().agesMs) assertAlmostEquals(ageMs, trueMs, 1500);
    };
    await write(cluster, voters[0], 1);
    await cluster.run(10_000);
    assertAge();
    findLeader(cluster).crash();
    await cluster.run(10_000);
    assertAge();

    connect();
    await cluster.run(20_000);
    assertEquals(read().agesMs, [0, 0]);
  }));

async function joinReady(cluster) {
  const node = cluster.join("n1");
  await cluster.until("n1 is ready", 60_000, () => node.process?.running?.node.api.ready().ready);
  return node;
}

Deno.test("stale reads and scans count as requests, once each", () =>
  withObservedCluster({}, async (cluster) => {
    const edge = cluster.join("edge", "read-replica");
    await cluster.settle();
    const { meters } = edge.api;
    for (const path of ["/key/k1?", "/key/absent?", "/keys?limit=1&"]) {
      for (const consistency of ["stale", "linearizable"]) {
        const before = meters.requestsBegun;
        await cluster.fetch(edge, `${path}consistency=${consistency}`);
        assertEquals(meters.requestsBegun - before, 1, `${path} ${consistency}`);
      }
    }
  }));
