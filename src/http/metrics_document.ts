// Renders `GET /metrics` in the Prometheus text format, using prom-client.
//
// Metric names follow the Prometheus conventions: base units, and `_total` for counters. The
// Grafana dashboard and alert rules in `scripts/grafana` depend on these names.

import { type MetricValue, Registry } from "prom-client";
import { DURATION_BOUNDS_SECONDS, type DurationHistogram } from "../base/histogram.ts";
import { type NodeFigures, OPERATIONS, type PartitionFigures } from "../node/meters.ts";
import { DOOR_REFUSALS } from "./access/permissions.ts";
import type { NodeService } from "../node/service.ts";

type Labels = Record<string, string>;
type Kind = "gauge" | "counter" | "histogram";
type Sample = MetricValue<string>;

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

/**
 * Maximum number of local replicas for which per-partition metrics are included by default. Above
 * this, a scrape must request them, because 1,024 partitions produce 800 kB.
 */
const DETAILED_MAX = 64;

/** Collects the metric families of one scrape. The registry renders them in insertion order. */
class Families {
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
      type: Kind = "gauge",
    ): void =>
      this.add(type, suffix, help, (name) =>
        things.flatMap((thing) => {
          const found = value(thing) ?? undefined;
          return found === undefined ? [] : [sample(name, +found, labelsOf(thing))];
        }));
  }
}

/**
 * Adds all metrics. `isDetailed` selects the per-partition metrics; if it is undefined, they are
 * included when the node has at most `DETAILED_MAX` replicas.
 */
function addAll(families: Families, service: NodeService, isDetailed: boolean | undefined): void {
  const { meters } = service;
  const view = service.cluster();
  const figures = service.figures();
  families.add(
    "histogram",
    "request_duration_seconds",
    "From a request's arrival to its answer.",
    (name) =>
      OPERATIONS.flatMap((operation) =>
        histogramSamples(name, meters.requests[operation], { operation })
      ),
  );
  families.add(
    "counter",
    "answers_total",
    "Answers by operation and HTTP status.",
    (name) =>
      [...meters.answers].flatMap(([operation, answers]) =>
        Array.from(
          answers,
          ([status, count]) => sample(name, count, { operation, status: String(status) }),
        )
      ),
  );
  families.add(
    "counter",
    "refused_total",
    "Requests turned away before any route saw them: no or a wrong token, not enough rights, too many, another Host.",
    (name) =>
      DOOR_REFUSALS.map((reason) => sample(name, meters.turnedAway.get(reason) ?? 0, { reason })),
  );
  families.timed("log_sync_duration_seconds", "One batch's way to the disk.", meters.sync);
  families.timed(
    "apply_duration_seconds",
    "Applying what one step of a group committed.",
    meters.apply,
  );
  families.timed(
    "read_index_duration_seconds",
    "A round of ReadIndex: from asking the group to its quorum's word.",
    meters.readIndex,
  );
  families.timed(
    "election_duration_seconds",
    "From losing sight of a partition's leader to knowing one again.",
    meters.election,
  );
  families.timed("snapshot_duration_seconds", "Writing one snapshot.", meters.snapshot);
  families.timed(
    "event_loop_delay_seconds",
    "How much later than wanted a timer ran, 20 times a second.",
    meters.eventLoopDelay,
  );
  families.counter(
    "elections_won_total",
    "Times that a replica here became leader.",
    meters.electionsWon,
  );
  families.counter(
    "transactions_finished_total",
    "Transactions over several partitions that were ended here for another node.",
    meters.transactionsFinished,
  );
  const gauge = families.gauge.bind(families);
  gauge("requests_in_flight", "Requests that wait for their outcome.", figures.requestsInFlight);
  gauge("watchers", "Event streams that are open.", meters.watchers);
  gauge("log_bytes", "Length of the write-ahead log.", figures.logBytes);
  gauge("disk_free_bytes", "Free space of the data directory.", figures.diskFreeBytes);
  gauge("disk_low", "1 while writes are refused for lack of space.", figures.diskLow);
  gauge("memory_bytes", "Resident memory of the process.", figures.memoryBytes);
  gauge(
    "memory_max_bytes",
    "Memory from which on writes that store values are refused.",
    figures.memory.maxBytes,
  );
  gauge(
    "memory_fill_ratio",
    "Part of that memory, or of what one partition can hold, that is in use.",
    figures.memory.fill,
  );
  gauge(
    "memory_full",
    "1 while writes that store values are refused for lack of memory.",
    figures.memory.isFull,
  );
  gauge("heap_bytes", "Memory of live and not yet collected objects.", figures.heapBytes);
  families.counter("cpu_seconds_total", "Processor time of the process.", figures.cpuSeconds);
  gauge(
    "certificate_end_seconds",
    "When the certificate that clients see ends, as Unix time.",
    figures.certificateEndsMs && figures.certificateEndsMs / 1000,
  );
  gauge(
    "damaged_replicas",
    "Replicas here that lost acknowledged data and wait to be replaced.",
    figures.damagedReplicas,
  );
  families.add("gauge", "info", "1; a label names the program's version.", (name) => [
    sample(name, 1, { version: figures.version }),
  ]);
  gauge("map_epoch", "Epoch of the map that this node has applied.", view.epoch);
  gauge("members", "Members of the cluster by the map.", view.members.length);
  gauge(
    "members_unreachable",
    "Members that this node has no link with.",
    view.members.filter(({ reachable }) => !reachable).length,
  );
  gauge("moves", "Changes of voters under way, as this node knows.", view.moves.length);
  addLinks(families, figures.links);
  addSums(gauge, view, figures.partitions);
  if (!(isDetailed ?? view.partitions.length <= DETAILED_MAX)) return;
  addPartitions(families, view);
  addReplicas(families, figures.partitions);
}

/**
 * Adds metrics aggregated over partitions. The alert rules use these, because they are present at
 * any partition count.
 */
function addSums(
  gauge: Families["gauge"],
  view: ReturnType<NodeService["cluster"]>,
  replicas: readonly PartitionFigures[],
): void {
  const most = (value: (one: PartitionFigures) => number) =>
    replicas.reduce((most, one) => Math.max(most, value(one)), 0);
  const sum = (value: (one: PartitionFigures) => number) =>
    replicas.reduce((sum, one) => sum + value(one), 0);
  gauge(
    "partitions",
    "Partitions of the cluster, the map's own included.",
    view.routing.length + 1,
  );
  gauge(
    "partitions_led",
    "Partitions that are led here.",
    view.partitions.filter(({ leaderNodeId }) => leaderNodeId === view.nodeId).length,
  );
  gauge("replicas", "Replicas here.", view.partitions.length);
  gauge(
    "replicas_unhealthy",
    "Replicas here that are not whole, or have no leader.",
    view.partitions.filter(({ health }) => health !== "ok").length,
  );
  gauge(
    "most_lag_entries",
    "Entries that the slowest replica of those led here lacks.",
    view.partitions.flatMap(({ replicas }) => replicas)
      .reduce((most, { lag }) => Math.max(most, lag ?? 0), 0),
  );
  gauge(
    "most_locked_seconds",
    "How long the oldest lock of a transaction has been held in a partition led here.",
    most((one) => one.lockedMs) / 1000,
  );
  gauge(
    "most_remembered_outcomes",
    "Outcomes kept for retries in the partition here that has most.",
    most((one) => one.rememberedOutcomes),
  );
  gauge(
    "watch_history_bytes",
    "Events that watchers may still resume from.",
    sum((one) => one.historyBytes),
  );
  gauge("proposals", "Writes whose outcome is open.", sum((one) => one.proposals));
  gauge("reads", "Reads that wait for their quorum or for the state.", sum((one) => one.reads));
}

function addLinks(families: Families, links: NodeFigures["links"]): void {
  const each = families.each(links, ({ to }) => ({ peer: to }));
  each("link_up", "1 while the link to the peer stands.", ({ up }) => up);
  each("link_queued_bytes", "Bytes that wait to be sent.", (link) => link.queuedBytes);
  each("link_sent_bytes_total", "Bytes sent to the peer.", (link) => link.writtenBytes, "counter");
  each("link_received_bytes_total", "Bytes from the peer.", (link) => link.readBytes, "counter");
  each(
    "link_dropped_messages_total",
    "Raft messages dropped because the queue was full.",
    (link) => link.droppedMessages,
    "counter",
  );
  each(
    "link_round_trip_seconds",
    "Round trip to the peer.",
    ({ roundTripMs }) => roundTripMs && roundTripMs / 1000,
  );
  each(
    "clock_offset_seconds",
    "The peer's wall clock minus ours.",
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
  each("partition_term", "The group's term.", ({ term }) => term);
  each("partition_commit_index", "Committed up to here.", ({ commitIndex }) => commitIndex);
  each("partition_applied_index", "Applied up to here.", ({ appliedIndex }) => appliedIndex);
  each("partition_lag_entries", "Entries that the slowest replica lacks; on leaders.", (one) => {
    const lags = one.replicas.flatMap(({ lag }) => lag === undefined ? [] : [lag]);
    return lags.length === 0 ? undefined : Math.max(...lags);
  });
  each(
    "partition_healthy",
    "1 if the replica here is whole and has a leader.",
    ({ health }) => health === "ok",
  );
  each("partition_asleep", "1 while the group sleeps.", ({ asleep }) => asleep);
  each("partition_keys", "Keys held, expired ones not yet reaped included.", ({ keys }) => keys);
  each("partition_log_bytes", "Log since the last snapshot.", ({ logBytes }) => logBytes);
  each("partition_snapshot_bytes", "Size of the last snapshot.", (one) => one.snapshotBytes);
}

function addReplicas(families: Families, partitions: readonly PartitionFigures[]): void {
  const each = families.each(partitions, ({ partition }) => ({ partition: `${partition}` }));
  each("partition_sessions", "Clients' sessions that are remembered.", (one) => one.sessions);
  each(
    "partition_remembered_outcomes",
    "Outcomes of writes kept for retries.",
    (one) => one.rememberedOutcomes,
  );
  each("partition_remembered_bytes", "What these outcomes take.", (one) => one.rememberedBytes);
  each(
    "partition_watch_history_bytes",
    "Events that watchers may still resume from.",
    (one) => one.historyBytes,
  );
  each(
    "partition_locked_keys",
    "Keys locked by transactions over several partitions.",
    (one) => one.lockedKeys,
  );
  each(
    "partition_locked_seconds",
    "How long the oldest of these locks has been held, on the partition's leader.",
    (one) => one.lockedMs / 1000,
  );
  each("partition_proposals", "Writes whose outcome is open.", (one) => one.proposals);
  each("partition_reads", "Reads that wait for their quorum or for the state.", (one) => one.reads);
}

/** Renders the node's current metrics. Every sample has a `cluster` label. */
export async function metricsDocument(
  service: NodeService,
  isDetailed?: boolean,
): Promise<{ contentType: string; text: string }> {
  const registry = new Registry();
  registry.setDefaultLabels({ cluster: service.clusterId });
  addAll(new Families(registry), service, isDetailed);
  return { contentType: registry.contentType, text: await registry.metrics() };
}
