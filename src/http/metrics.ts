// Renders `GET /metrics` in the Prometheus text format, using prom-client.
//
// Metric names follow the Prometheus conventions: base units, and `_total` for counters. The
// Grafana dashboard and alert rules in `scripts/grafana` depend on these names.

import { findVoterLag, isReplaced, listVoters } from "../base/roles.ts";
import { type MetricValue, Registry } from "prom-client";
import {
  describeEdgeState,
  EDGE_SILENT_MS,
  type HeardEdge,
  type OutboxReport,
} from "../base/edge_report.ts";
import { DURATION_BOUNDS_SECONDS, type DurationHistogram } from "../base/histogram.ts";
import { METRICS_DETAILED_MAX } from "../base/limits.ts";
import { findIdleMembers, type LoadCounts } from "../base/views/load_view.ts";
import { FAILURE_DOMAINS, type ToleranceView } from "../base/views/tolerance_view.ts";
import { type NodeStats, OPERATIONS, type PartitionStats } from "../node/metrics.ts";
import { ACCESS_DENIALS } from "./access/permissions.ts";
import type { NodeService } from "../node/service.ts";

type Labels = Record<string, string>;
type Kind = "gauge" | "counter" | "histogram";
type Sample = MetricValue<string>;

const kindOf = (suffix: string): Kind => suffix.endsWith("_total") ? "counter" : "gauge";

function sample(name: string, value: number, labels: Labels = {}): Sample {
  return { metricName: name, value, labels } as Sample;
}

/** Returns the samples of one histogram: cumulative buckets, sum and count. */
function histogramSamples(name: string, histogram: DurationHistogram, labels: Labels): Sample[] {
  let below = 0;
  const buckets = DURATION_BOUNDS_SECONDS.map((bound, i) => {
    below += histogram.counts[i];
    return sample(`${name}_bucket`, below, { ...labels, le: String(bound) });
  });
  return [
    ...buckets,
    sample(`${name}_bucket`, histogram.count, { ...labels, le: "+Inf" }),
    sample(`${name}_sum`, histogram.sumSeconds, labels),
    sample(`${name}_count`, histogram.count, labels),
  ];
}

/** Collects the metric families of one scrape. The registry renders them in insertion order. */
export class Families {
  readonly #registry: Registry;

  constructor(registry: Registry) {
    this.#registry = registry;
  }

  /** Adds the family `pontoon_<suffix>`. `samples` receives that full name. */
  add(type: Kind, suffix: string, help: string, samples: (name: string) => Sample[]): void {
    const name = `pontoon_${suffix}`;
    const family = { name, help, type, values: samples(name), aggregator: "sum" };
    // The registry uses only a metric's name and values.
    this.#registry.registerMetric({ name, help, get: () => Promise.resolve(family) } as never);
  }

  /** Adds an unlabelled gauge, unless `value` is undefined. */
  gauge(suffix: string, help: string, value: number | boolean | undefined): void {
    if (value !== undefined) this.add("gauge", suffix, help, (name) => [sample(name, +value)]);
  }

  counter(suffix: string, help: string, value: number | undefined): void {
    if (value !== undefined) this.add("counter", suffix, help, (name) => [sample(name, value)]);
  }

  timed(suffix: string, help: string, histogram: DurationHistogram): void {
    this.add("histogram", suffix, help, (name) => histogramSamples(name, histogram, {}));
  }

  /**
   * Returns a function that adds a family with one labelled sample per element of `things`.
   * Elements without a value are skipped.
   */
  each<Thing>(things: readonly Thing[], labelsOf: (thing: Thing) => Labels) {
    return (
      suffix: string,
      help: string,
      value: (thing: Thing) => number | boolean | null | undefined,
    ): void =>
      this.add(kindOf(suffix), suffix, help, (name) =>
        things.flatMap((thing) => {
          const found = value(thing) ?? undefined;
          return found === undefined ? [] : [sample(name, +found, labelsOf(thing))];
        }));
  }
}

/**
 * Adds all metrics. `isDetailed` selects the per-partition metrics; if it is undefined, they are
 * included when the node has at most `METRICS_DETAILED_MAX` replicas.
 */
function addAll(families: Families, service: NodeService, isDetailed: boolean | undefined): void {
  const { meters } = service;
  const view = service.cluster();
  const stats = service.stats();
  families.add(
    "histogram",
    "request_duration_seconds",
    "Time from receiving a request to responding, by operation.",
    (name) =>
      OPERATIONS.flatMap((operation) =>
        histogramSamples(name, meters.requests[operation], { operation })
      ),
  );
  families.add(
    "counter",
    "answers_total",
    "Responses by operation and HTTP status.",
    (name) =>
      [...meters.responseCounts].flatMap(([operation, responses]) =>
        Array.from(
          responses,
          ([status, count]) => sample(name, count, { operation, status: String(status) }),
        )
      ),
  );
  families.add(
    "counter",
    "refused_total",
    "Requests rejected before routing: missing or invalid token, insufficient permissions, rate limit exceeded, or unknown Host.",
    (name) =>
      ACCESS_DENIALS.map((reason) => sample(name, meters.turnedAway.get(reason) ?? 0, { reason })),
  );
  families.timed(
    "log_sync_duration_seconds",
    "Time to write and sync one batch of the write-ahead log.",
    meters.sync,
  );
  families.timed(
    "apply_duration_seconds",
    "Time to apply one slice of committed entries of a Raft group.",
    meters.apply,
  );
  families.timed(
    "read_index_duration_seconds",
    "Time from starting a ReadIndex round to its confirmation by a quorum.",
    meters.readIndex,
  );
  families.timed(
    "election_duration_seconds",
    "Time from losing a partition's leader to learning of a new leader.",
    meters.election,
  );
  families.timed("snapshot_duration_seconds", "Time to write one snapshot.", meters.snapshot);
  families.timed(
    "event_loop_delay_seconds",
    "Event loop delay, sampled 20 times per second.",
    meters.eventLoopDelay,
  );
  families.timed(
    "admission_delay_seconds",
    "Time for which a request waited for CPU time or memory, if it had to.",
    meters.admissionDelay,
  );
  families.counter(
    "admission_rejected_total",
    "Requests rejected as overloaded because they could not start in time.",
    meters.admissionRejections,
  );
  families.counter(
    "elections_won_total",
    "Elections won by replicas on this node.",
    meters.electionsWon,
  );
  families.counter(
    "transfers_won_total",
    "Those of the elections won that an orderly leadership transfer started.",
    meters.transfersWon,
  );
  families.counter(
    "transactions_finished_total",
    "Cross-partition transactions that this node resolved on behalf of their coordinator.",
    meters.transactionsFinished,
  );
  const gauge = families.gauge.bind(families);
  gauge("requests_in_flight", "Requests in flight.", stats.requestsInFlight);
  gauge("requests_waiting", "Requests that wait for CPU time or memory.", stats.requestsWaiting);
  gauge("watchers", "Open watch streams.", meters.watchers);
  gauge("log_bytes", "Size of the write-ahead log.", stats.logBytes);
  gauge(
    "disk_free_bytes",
    "Free disk space available to the data directory.",
    stats.diskFreeBytes,
  );
  gauge(
    "disk_fill_ratio",
    "Fraction in use of the disk space that data may take. From 1, the node counts as full.",
    stats.diskFill,
  );
  gauge("disk_low", "1 while writes are rejected because disk space is low.", stats.diskLow);
  gauge("memory_bytes", "Resident memory of the process.", stats.memoryBytes);
  gauge(
    "memory_max_bytes",
    "Memory limit at which writes that store values are rejected.",
    stats.memory.maxBytes,
  );
  gauge(
    "memory_fill_ratio",
    "Fraction in use of the memory limit or of one partition's capacity, whichever is higher.",
    stats.memory.fill,
  );
  gauge(
    "memory_full",
    "1 while writes that store values are rejected because memory is full.",
    stats.memory.isFull,
  );
  gauge(
    "memory_data_bytes",
    "Memory of the stores, without the old values of their watch histories.",
    stats.memoryUse.dataBytes,
  );
  gauge(
    "memory_overhead_bytes",
    "Steady memory use of the process, without memory_data_bytes and memory_account_bytes.",
    stats.memoryUse.overheadBytes,
  );
  families.add(
    "gauge",
    "memory_account_bytes",
    "Memory that is held or reserved for a purpose other than the data.",
    (name) =>
      Object.entries(stats.memoryUse.accounts)
        .map(([account, sizeBytes]) => sample(name, sizeBytes, { account })),
  );
  gauge(
    "heap_bytes",
    "JavaScript heap in use, including garbage that has not been collected yet.",
    stats.heapBytes,
  );
  families.counter(
    "evicted_keys_total",
    "Cache entries that the replicas on this node have evicted.",
    stats.partitions.reduce((sum, { evictedKeys }) => sum + evictedKeys, 0),
  );
  families.counter("cpu_seconds_total", "CPU time used by the process.", stats.cpuSeconds);
  gauge(
    "certificate_end_seconds",
    "Expiry of the TLS certificate presented to clients, as Unix time.",
    stats.certificateEndsMs && stats.certificateEndsMs / 1000,
  );
  gauge(
    "certificate_rejected",
    "1 while the node keeps its previous certificate because the new files are unusable.",
    stats.isCertificateRejected,
  );
  gauge(
    "damaged_replicas",
    "Local replicas that lost acknowledged data and are waiting to be replaced.",
    stats.damagedReplicas,
  );
  families.add(
    "gauge",
    "info",
    "Always 1. The version label is the node's Pontoon version.",
    (name) => [
      sample(name, 1, { version: stats.version }),
    ],
  );
  gauge("map_epoch", "Epoch of the cluster map that this node has applied.", view.epoch);
  const core = listVoters(view.members);
  gauge("members", "Members in the cluster map, without read replicas.", core.length);
  gauge(
    "zones",
    "Zones of the members.",
    new Set(core.flatMap(({ zone }) => zone ?? [])).size,
  );
  gauge(
    "members_unreachable",
    "Members to which this node has no peer link.",
    core.filter(({ reachable }) => !reachable).length,
  );
  gauge(
    "members_replaced",
    "Unreachable members that have been declared dead and hold no replicas.",
    core.filter(isReplaced).length,
  );
  addReadReplicas(gauge, view);
  gauge(
    "members_idle",
    "Members that lead nothing because there are too few partitions.",
    findIdleMembers(view).length,
  );
  gauge("moves", "Replica moves in progress, according to this node.", view.moves.length);
  addTiering(families, stats.tiering);
  addLinks(families, stats.links);
  addSums(gauge, view, stats.partitions);
  addLoad(families, "executed", [[{}, stats.load]]);
  if (!(isDetailed ?? view.partitions.length <= METRICS_DETAILED_MAX)) return;
  addPartitions(families, view);
  addReplicas(families, stats.partitions);
}

function addReadReplicas(gauge: Families["gauge"], view: ReturnType<NodeService["cluster"]>): void {
  const members = view.members.filter(({ role }) => role === "read-replica");
  gauge("read_replicas", "Members with the role read-replica.", members.length);
  gauge(
    "read_replicas_unreachable",
    "Read replicas to which this node has no peer link.",
    members.filter(({ reachable }) => !reachable).length,
  );
  gauge(
    "read_replica_lag_entries",
    "Largest lag of a read replica, in log entries, among the partitions that this node leads.",
    view.partitions.flatMap(({ replicas }) => replicas)
      .reduce((most, { role, lag = 0 }) => role === "read-replica" ? Math.max(most, lag) : most, 0),
  );
}

/**
 * Adds metrics aggregated over partitions. The alert rules use these, because they are present at
 * any partition count.
 */
function addSums(
  gauge: Families["gauge"],
  view: ReturnType<NodeService["cluster"]>,
  replicas: readonly PartitionStats[],
): void {
  const most = (value: (replica: PartitionStats) => number) =>
    replicas.reduce((most, replica) => Math.max(most, value(replica)), 0);
  const sum = (value: (replica: PartitionStats) => number) =>
    replicas.reduce((sum, replica) => sum + value(replica), 0);
  gauge(
    "partitions",
    "Partitions in the cluster, including the meta partition.",
    view.routing.length + 1,
  );
  gauge(
    "partitions_led",
    "Partitions that this node leads.",
    view.partitions.filter(({ leaderNodeId }) => leaderNodeId === view.nodeId).length,
  );
  gauge("replicas", "Replicas on this node.", view.partitions.length);
  gauge(
    "replicas_unhealthy",
    "Local replicas that are unhealthy or have no leader.",
    view.partitions.filter(({ health }) => health !== "ok").length,
  );
  gauge(
    "most_lag_entries",
    "Largest follower lag, in log entries, among the partitions that this node leads. It is a minimum until the follower has responded to this leader.",
    findVoterLag(view.partitions.flatMap(({ replicas }) => replicas)) ?? 0,
  );
  gauge(
    "most_clock_offset_seconds",
    "Largest distance of a partition's time from the cluster's wall clock.",
    most((replica) => Math.abs(replica.wallOffsetMs)) / 1000,
  );
  gauge(
    "most_locked_seconds",
    "Age of the oldest transaction lock among the partitions that this node leads.",
    most((replica) => replica.lockedMs) / 1000,
  );
  gauge(
    "most_remembered_outcomes",
    "Cached results in the largest idempotency table on this node.",
    most((replica) => replica.rememberedOutcomes),
  );
  gauge(
    "watch_history_bytes",
    "Size of the watch history retained for resuming watches.",
    sum((replica) => replica.historyBytes),
  );
  gauge(
    "proposals",
    "Proposed writes that have no result yet.",
    sum((replica) => replica.proposals),
  );
  gauge(
    "reads",
    "Reads waiting for ReadIndex confirmation or for entries to be applied.",
    sum((replica) => replica.reads),
  );
}

/** Adds the counters of reads and writes, with one pair of samples per element of `loads`. */
function addLoad(
  families: Families,
  prefix: string,
  loads: readonly (readonly [Labels, LoadCounts])[],
): void {
  const add = (suffix: string, help: string, read: keyof LoadCounts, write: keyof LoadCounts) =>
    families.add(
      "counter",
      `${prefix}_${suffix}`,
      help,
      (name) =>
        loads.flatMap(([labels, load]) => [
          sample(name, load[read], { ...labels, kind: "read" }),
          sample(name, load[write], { ...labels, kind: "write" }),
        ]),
    );
  add(
    "requests_total",
    "Keys and scan pages that this node read or wrote for clients.",
    "reads",
    "writes",
  );
  add(
    "bytes_total",
    "Stored size of the records read, and size of the log entries written.",
    "readBytes",
    "writtenBytes",
  );
}

function addTolerance(families: Families, tolerance: ToleranceView | undefined): void {
  families.each(FAILURE_DOMAINS, (domain) => ({ domain }))(
    "failures_tolerated",
    "Nodes, hosts or zones that can fail while every partition stays writable; -1 if one is not.",
    (domain) => tolerance?.tolerates[domain]?.failures,
  );
  const links = tolerance?.brokenLinks.length ?? 0;
  families.gauge("links_broken", "Pairs of responding members that have no direct link.", links);
  const disks = tolerance?.stalledDisks.length ?? 0;
  families.gauge("disks_stalled", "Members on which a sync hangs.", disks);
  const slow = tolerance?.slowFollowers?.length ?? 0;
  families.gauge("followers_slow", "Members that cannot keep up with a partition's log.", slow);
  const unfit = tolerance?.unfitMoves?.length ?? 0;
  families.gauge("moves_unfit", "Moves that are needed, but for which no member has room.", unfit);
}

function addTiering(families: Families, tiering: NodeStats["tiering"]): void {
  const { values } = tiering;
  const gauge = families.gauge.bind(families);
  const counter = families.counter.bind(families);
  gauge(
    "tiering_on",
    "1 if `--tiering` is in effect.",
    tiering.state === "on",
  );
  gauge(
    "tiering_budget_bytes",
    "Hot and index bytes beyond which values move to disk.",
    tiering.budgetBytes,
  );
  gauge("hot_bytes", "Data in memory, without the cold index.", tiering.hotBytes);
  gauge("cold_bytes", "Live data in value files.", values.liveBytes);
  gauge("cold_keys", "Keys in the cold index.", tiering.coldKeys);
  gauge("cold_index_bytes", "Memory of the cold index.", tiering.indexBytes);
  counter("cold_reads_total", "Values fetched from value files.", values.coldReads);
  counter(
    "cold_blocking_reads_total",
    "Disk reads that blocked the event loop.",
    values.blockingReads,
  );
  families.timed(
    "cold_read_duration_seconds",
    "Time of a disk read for a request, including queueing.",
    values.readDuration,
  );
  gauge("value_file_bytes", "Size of the value files.", values.fileBytes);
  counter("value_written_bytes_total", "Bytes written to value files.", values.writtenBytes);
  gauge("value_writes_stalled", "1 while value files cannot be written.", values.isWriteStalled);
  counter("value_compactions_total", "Files emptied by compaction.", values.compactions);
  counter("value_compacted_bytes_total", "Bytes copied by compaction.", values.compactedBytes);
  counter("value_scrubbed_bytes_total", "Bytes verified by scrubbing.", values.scrubbedBytes);
  gauge("value_files_damaged", "Damaged files that still hold live values.", values.damagedFiles);
  counter("value_damaged_reads_total", "Reads that found damage.", values.damagedReads);
  counter("value_repairs_total", "Damaged values repaired from a peer.", values.repairs);
}

function addLinks(families: Families, links: NodeStats["links"]): void {
  const each = families.each(links, ({ to }) => ({ peer: to }));
  each("link_up", "1 while the link to the peer is connected.", ({ up }) => up);
  each("link_queued_bytes", "Bytes queued for sending to the peer.", (link) => link.queuedBytes);
  each("link_sent_bytes_total", "Bytes sent to the peer.", (link) => link.writtenBytes);
  each("link_received_bytes_total", "Bytes received from the peer.", (link) => link.readBytes);
  each(
    "link_window_wait_seconds_total",
    "Time for which entries or snapshots have waited for the link to the peer.",
    (link) => link.windowWaitMs / 1000,
  );
  each(
    "link_dropped_messages_total",
    "Raft messages dropped because the queue was full.",
    (link) => link.droppedMessages,
  );
  each(
    "link_round_trip_seconds",
    "Round-trip time to the peer.",
    ({ roundTripMs }) => roundTripMs && roundTripMs / 1000,
  );
  each(
    "clock_offset_seconds",
    "The peer's wall clock minus this node's wall clock.",
    ({ wallOffsetMs }) => wallOffsetMs && wallOffsetMs / 1000,
  );
}

function addPartitions(families: Families, view: ReturnType<NodeService["cluster"]>): void {
  const each = families.each(view.partitions, ({ partition }) => ({ partition: `${partition}` }));
  each(
    "partition_leader",
    "1 if this node leads the partition.",
    ({ leaderNodeId }) => leaderNodeId === view.nodeId,
  );
  each("partition_term", "Current Raft term.", ({ term }) => term);
  each("partition_commit_index", "Raft commit index.", ({ commitIndex }) => commitIndex);
  each(
    "partition_applied_index",
    "Index of the last applied entry.",
    ({ appliedIndex }) => appliedIndex,
  );
  each(
    "partition_lag_entries",
    "Largest follower lag in log entries. Reported by the leader only.",
    (replica) => findVoterLag(replica.replicas),
  );
  each(
    "partition_healthy",
    "1 if the local replica is healthy and has a leader.",
    ({ health }) => health === "ok",
  );
  each("partition_asleep", "1 while the Raft group is quiesced.", ({ asleep }) => asleep);
  each(
    "partition_keys",
    "Stored keys, including expired keys that have not been removed yet.",
    ({ keys }) => keys,
  );
  each(
    "partition_log_bytes",
    "Size of the log written since the last snapshot.",
    ({ logBytes }) => logBytes,
  );
  each(
    "partition_snapshot_bytes",
    "Size of the last snapshot.",
    (replica) => replica.snapshotBytes,
  );
}

function addReplicas(families: Families, partitions: readonly PartitionStats[]): void {
  const each = families.each(partitions, ({ partition }) => ({ partition: `${partition}` }));
  addLoad(
    families,
    "partition",
    partitions.map(({ partition, load }) => [{ partition: `${partition}` }, load]),
  );
  each(
    "partition_data_bytes",
    "Approximate size of the data in memory and on disk.",
    ({ dataBytes }) => dataBytes,
  );
  each(
    "partition_sessions",
    "Client sessions in the idempotency table.",
    (replica) => replica.sessions,
  );
  each(
    "partition_remembered_outcomes",
    "Cached write results in the idempotency table.",
    (replica) => replica.rememberedOutcomes,
  );
  each(
    "partition_remembered_bytes",
    "Size of the cached write results in the idempotency table.",
    (replica) => replica.rememberedBytes,
  );
  each(
    "partition_watch_history_bytes",
    "Size of the watch history retained for resuming watches.",
    (replica) => replica.historyBytes,
  );
  each(
    "partition_locked_keys",
    "Keys locked by cross-partition transactions.",
    (replica) => replica.lockedKeys,
  );
  each(
    "partition_clock_offset_seconds",
    "Partition time minus the cluster's wall clock.",
    (replica) => replica.wallOffsetMs / 1000,
  );
  each(
    "partition_locked_seconds",
    "Age of the oldest transaction lock. Measured on the leader only.",
    (replica) => replica.lockedMs / 1000,
  );
  each(
    "partition_proposals",
    "Proposed writes that have no result yet.",
    (replica) => replica.proposals,
  );
  each(
    "partition_reads",
    "Reads waiting for ReadIndex confirmation or for entries to be applied.",
    (replica) => replica.reads,
  );
}

function addEdges(families: Families, edges: readonly HeardEdge[]): void {
  if (edges.length === 0) return;
  const labelsOf = ({ name, token = "" }: HeardEdge) => ({ proxy: name, token });
  families.each(edges, labelsOf)(
    "edge_report_age_seconds",
    "Time since an edge proxy last reported to this node, for up to a day.",
    ({ reportAgeMs }) => reportAgeMs / 1000,
  );
  // A proxy that has moved to another node leaves an outdated report behind.
  const recent = edges.filter(({ reportAgeMs }) => reportAgeMs <= EDGE_SILENT_MS);
  const addRecent = families.each(recent, labelsOf);
  addRecent(
    "edge_reported_copy_age_seconds",
    "Age of an edge proxy's copy, by its report of the last two minutes.",
    ({ ageMs }) => ageMs === null ? null : ageMs / 1000,
  );
  addRecent(
    "edge_reported_durable",
    "Whether an edge proxy's copy is whole and on its disk, by that report.",
    ({ durable }) => durable,
  );
  families.each(
    recent,
    (edge) => ({ ...labelsOf(edge), version: edge.version, state: describeEdgeState(edge) }),
  )("edge_reported_info", "Always 1. The labels give the rest of that report.", () => 1);
  const outboxes = recent.flatMap((edge) =>
    edge.outbox === undefined ? [] : [{ ...edge.outbox, labels: labelsOf(edge) }]
  );
  if (outboxes.length > 0) addOutboxes(families, outboxes);
}

function addOutboxes(
  families: Families,
  outboxes: readonly (OutboxReport & { readonly labels: Labels })[],
): void {
  const add = families.each(outboxes, ({ labels }) => labels);
  add("edge_reported_outbox_pending", "Entries that wait in its outbox.", (one) => one.pending);
  add(
    "edge_reported_outbox_oldest_age_seconds",
    "Age of the oldest, or 0.",
    ({ oldestAgeMs }) => oldestAgeMs / 1000,
  );
  add(
    "edge_reported_outbox_rejected",
    "Rejected entries that nobody has retried or dropped.",
    ({ rejected }) => rejected,
  );
  add(
    "edge_reported_outbox_accepting",
    "0 if the outbox is full, or its disk fails.",
    ({ accepting }) => accepting,
  );
  families.each(outboxes, ({ labels, problem = "" }) => ({ ...labels, problem }))(
    "edge_reported_outbox_paused",
    "1 while delivery is paused.",
    ({ problem }) => problem !== undefined,
  );
}

/** Renders the node's current metrics. Every sample has a `cluster` label. */
export async function renderPrometheusText(
  service: NodeService,
  isDetailed?: boolean,
  edges: readonly HeardEdge[] = [],
): Promise<{ contentType: string; text: string }> {
  const tolerance = await service.tolerance(false);
  return await renderFamilies(service.clusterId, (families) => {
    addTolerance(families, tolerance);
    addAll(families, service, isDetailed);
    addEdges(families, edges);
  });
}

/** Renders the families that `add` adds, with the cluster's ID as a label. */
export async function renderFamilies(
  clusterId: string,
  add: (families: Families) => void,
): Promise<{ contentType: string; text: string }> {
  const registry = new Registry();
  registry.setDefaultLabels({ cluster: clusterId });
  add(new Families(registry));
  return { contentType: registry.contentType, text: await registry.metrics() };
}
