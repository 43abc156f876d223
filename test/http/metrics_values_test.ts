// Tests that the samples of `GET /metrics` have the values of the node's state.

import { assertEquals } from "@std/assert";
import { METRICS_DETAILED_MAX } from "../../src/base/limits.ts";
import { renderPrometheusText } from "../../src/http/metrics.ts";
import { FakeNode } from "./fake_node.ts";

/** Asserts samples, named without `pontoon_` and with the values of their labels but `cluster`. */
async function assertSamples(node: FakeNode, expected: Record<string, number | undefined>) {
  const { text } = await renderPrometheusText(node);
  const samples = new Map<string, number>();
  for (const [, name, labels, value] of text.matchAll(/^pontoon_(\w+)\{(.*)\} (\S+)$/gm)) {
    const values = [...labels.matchAll(/(\w+)="(.*?)"/g)].filter(([, key]) => key !== "cluster");
    samples.set([name, ...values.map((label) => label[2])].join(" "), Number(value));
  }
  const found = Object.keys(expected).map((name) => [name, samples.get(name)]);
  assertEquals(Object.fromEntries(found), expected);
}

const REPLICA = {
  partition: 1,
  term: 2,
  leaderNodeId: "a",
  commitIndex: 4,
  appliedIndex: 3,
  replicas: [] as object[],
  asleep: false,
  keys: 5,
  logBytes: 6,
  snapshotBytes: 7,
  health: "ok",
};

function createNode(changes: object): FakeNode {
  const node = new FakeNode();
  const view = node.cluster();
  node.cluster = () => ({ ...view, ...changes });
  return node;
}

Deno.test("read replicas are counted apart from the other members, as is their lag", async () => {
  const [member] = new FakeNode().cluster().members;
  const role = "read-replica";
  const members = [
    { ...member, zone: "x" },
    { ...member, nodeId: "b", zone: "x", reachable: false },
    { ...member, nodeId: "c", zone: "y" },
    { ...member, nodeId: "d" },
    ...[true, false, false].map((reachable) => ({ ...member, role, zone: "z", reachable })),
  ];
  const partitions = [
    { ...REPLICA, replicas: [{ lag: 9 }, { lag: 2 }, { role, lag: 5 }] },
    { ...REPLICA, partition: 2, replicas: [{ lag: 1 }, { role, lag: 7 }] },
    {
      ...REPLICA,
      partition: 3,
      replicas: [{}],
      leaderNodeId: "b",
      health: "no-leader",
      asleep: true,
    },
  ];
  await assertSamples(createNode({ members, partitions, moves: [{}] }), {
    members: 4,
    zones: 2,
    members_unreachable: 1,
    members_replaced: 0,
    read_replicas: 3,
    read_replicas_unreachable: 2,
    read_replica_lag_entries: 7,
    most_lag_entries: 9,
    moves: 1,
    partitions: 2,
    partitions_led: 2,
    replicas: 3,
    replicas_unhealthy: 1,
    "partition_lag_entries 1": 9,
    "partition_lag_entries 2": 1,
    "partition_lag_entries 3": undefined,
    "partition_leader 1": 1,
    "partition_leader 3": 0,
    "partition_healthy 1": 1,
    "partition_healthy 3": 0,
    "partition_asleep 3": 1,
    "partition_term 1": 2,
    "partition_applied_index 1": 3,
    "partition_commit_index 1": 4,
    "partition_keys 1": 5,
    "partition_log_bytes 1": 6,
    "partition_snapshot_bytes 1": 7,
  });
});

Deno.test("per-partition metrics end one replica beyond the limit", async () => {
  for (const [length, term] of [[METRICS_DETAILED_MAX, 2], [METRICS_DETAILED_MAX + 1, undefined]]) {
    const partitions = Array.from(
      { length: length! },
      (_, partition) => ({ ...REPLICA, partition }),
    );
    await assertSamples(createNode({ partitions }), { "partition_term 1": term });
  }
});

Deno.test("the node's statistics are exported in base units, summed or as their maximum", async () => {
  const node = new FakeNode();
  const stats = node.stats();
  const load = { reads: 1, writes: 2, readBytes: 3, writtenBytes: 4 };
  const partitions = stats.partitions.map((partition, i) => ({
    ...partition,
    wallOffsetMs: -2000 * (i + 1),
    ...{ load, lockedMs: 500 * (i + 1), rememberedOutcomes: 3 - i, historyBytes: 10 },
    ...{ proposals: 2, reads: 3, dataBytes: 11, sessions: 12, rememberedBytes: 13, lockedKeys: 14 },
  }));
  const link = { up: true, queuedBytes: 1, writtenBytes: 2, readBytes: 3, droppedMessages: 4 };
  const links = [{ ...link, to: "n2", roundTripMs: 5, wallOffsetMs: -250 }, { ...link, to: "n3" }];
  const counters = { coldReads: 1, blockingReads: 2, writtenBytes: 3, compactions: 4, repairs: 5 };
  const more = { compactedBytes: 6, scrubbedBytes: 7, damagedReads: 8, damagedFiles: 9 };
  const tiering = { ...stats.tiering, values: { ...stats.tiering.values, ...counters, ...more } };
  node.stats = () => ({ ...stats, load, partitions, links, tiering }) as never;
  Object.assign(node.meters, {
    electionsWon: 2,
    transfersWon: 1,
    transactionsFinished: 3,
    watchers: 4,
  });
  node.meters.refused("forbidden");
  for (const durationMs of [250, 1e6]) node.meters.sync.observeMs(durationMs);
  await assertSamples(node, {
    elections_won_total: 2,
    transfers_won_total: 1,
    transactions_finished_total: 3,
    watchers: 4,
    "refused_total forbidden": 1,
    "refused_total unauthorized": 0,
    "log_sync_duration_seconds_bucket 1": 1,
    "log_sync_duration_seconds_bucket +Inf": 2,
    log_sync_duration_seconds_sum: 1000.25,
    apply_duration_seconds_count: 0,
    read_index_duration_seconds_count: 0,
    election_duration_seconds_count: 0,
    snapshot_duration_seconds_count: 0,
    event_loop_delay_seconds_count: 0,
    admission_delay_seconds_count: 0,
    admission_rejected_total: 0,
    cold_read_duration_seconds_count: 0,
    requests_in_flight: 0,
    requests_waiting: 0,
    log_bytes: 1,
    disk_free_bytes: 2,
    disk_fill_ratio: 0.5,
    disk_low: 0,
    memory_bytes: 2e8,
    memory_max_bytes: 4e8,
    memory_fill_ratio: 0.5,
    memory_full: 0,
    heap_bytes: 1e8,
    cpu_seconds_total: 1.5,
    certificate_end_seconds: 1.9e9,
    certificate_rejected: 0,
    damaged_replicas: 1,
    "info 1.2.3": 1,
    map_epoch: 3,
    "failures_tolerated node": 0,
    "failures_tolerated zone": undefined,
    links_broken: 0,
    disks_stalled: 0,
    followers_slow: 0,
    moves_unfit: 0,
    tiering_on: 1,
    tiering_budget_bytes: 2e8,
    hot_bytes: 1e8,
    cold_bytes: 1e9,
    cold_keys: 1e6,
    cold_index_bytes: 2e7,
    value_file_bytes: 12e8,
    value_writes_stalled: 0,
    cold_reads_total: 1,
    cold_blocking_reads_total: 2,
    value_written_bytes_total: 3,
    value_compactions_total: 4,
    value_repairs_total: 5,
    value_compacted_bytes_total: 6,
    value_scrubbed_bytes_total: 7,
    value_damaged_reads_total: 8,
    value_files_damaged: 9,
    "link_up n2": 1,
    "link_queued_bytes n2": 1,
    "link_sent_bytes_total n2": 2,
    "link_received_bytes_total n2": 3,
    "link_dropped_messages_total n2": 4,
    "link_round_trip_seconds n2": 0.005,
    "link_round_trip_seconds n3": undefined,
    "clock_offset_seconds n2": -0.25,
    most_clock_offset_seconds: 4,
    "partition_clock_offset_seconds 7": -2,
    most_locked_seconds: 1,
    most_remembered_outcomes: 3,
    watch_history_bytes: 20,
    proposals: 4,
    reads: 6,
    "executed_requests_total read": 1,
    "executed_requests_total write": 2,
    "executed_bytes_total read": 3,
    "executed_bytes_total write": 4,
    "partition_requests_total 7 write": 2,
    "partition_data_bytes 7": 11,
    "partition_sessions 7": 12,
    "partition_remembered_bytes 7": 13,
    "partition_locked_keys 7": 14,
    "partition_remembered_outcomes 7": 3,
    "partition_watch_history_bytes 7": 10,
    "partition_locked_seconds 7": 0.5,
    "partition_proposals 7": 2,
    "partition_reads 7": 3,
  });
});

Deno.test("figures that a node does not know are omitted", async () => {
  const node = new FakeNode();
  const stats = node.stats();
  const unknown = { cpuSeconds: undefined, certificateEndsMs: undefined, diskFreeBytes: undefined };
  const links = [{ to: "n2", roundTripMs: null, wallOffsetMs: null }];
  const tiering = { ...stats.tiering, state: "off" };
  node.stats = () => ({ ...stats, ...unknown, links, tiering });
  await assertSamples(node, {
    cpu_seconds_total: undefined,
    certificate_end_seconds: undefined,
    disk_free_bytes: undefined,
    "link_round_trip_seconds n2": undefined,
    "clock_offset_seconds n2": undefined,
    tiering_on: 0,
  });
});

Deno.test("idle members, broken links and stalled disks are counted", async () => {
  const [member] = new FakeNode().cluster().members;
  const node = createNode({ members: ["a", "b"].map((nodeId) => ({ ...member, nodeId })) });
  node.tolerance = () => ({ tolerates: {}, brokenLinks: [{}, {}], stalledDisks: [{}, {}, {}] });
  await assertSamples(node, { members_idle: 1, links_broken: 2, disks_stalled: 3 });
  node.tolerance = () => ({
    tolerates: {},
    brokenLinks: [],
    stalledDisks: [],
    slowFollowers: ["b"],
  });
  await assertSamples(node, { followers_slow: 1 });
});
