// Renders the metrics reference by scraping a placeholder node that has a value for every metric.

import { DurationHistogram } from "../../src/base/histogram.ts";
import { renderPrometheusText } from "../../src/http/metrics.ts";
import { NodeMetrics, OPERATIONS } from "../../src/node/metrics.ts";
import type { NodeService } from "../../src/node/service.ts";
import { code, table } from "./markdown.ts";

const TITLES = { histogram: "Histograms", counter: "Counters", gauge: "Gauges" };

/** The series that show the state of Raft or of the storage engine, on which no operator acts. */
const DIAGNOSTIC = new RegExp(
  `^pontoon_(${
    [
      "partition_(term|commit_index|applied_index|asleep|log_bytes|snapshot_bytes|remembered_\\w+)",
      "partition_(watch_history_bytes|clock_offset_seconds|proposals|reads)",
      "value_(compactions|scrubbed_bytes)_total",
      "(transfers_won|transactions_finished|link_dropped_messages)_total",
      "map_epoch|most_clock_offset_seconds",
      "(apply|read_index|snapshot)_duration_seconds",
      "(cold_blocking_reads|value_written_bytes|value_compacted_bytes|elections_won)_total",
      "(executed|partition)_bytes_total|partition_locked_\\w+|members_idle",
      "heap_bytes|link_queued_bytes|watch_history_bytes|proposals|reads|partition_sessions",
    ].join("|")
  })$`,
);

/** Returns an object whose unlisted fields are all 1, so that no optional metric is omitted. */
function withOnes(fields: Record<PropertyKey, unknown> = {}): object {
  return new Proxy(fields, { get: (target, name) => target[name] ?? 1 });
}

function createPlaceholderNode(): NodeService {
  const partitions = [withOnes({ replicas: [withOnes()] })];
  const tiering = withOnes({ values: withOnes({ readDuration: new DurationHistogram() }) });
  const memoryUse = withOnes({ accounts: { views: 1 } });
  return {
    clusterId: "placeholder",
    meters: {
      ...new NodeMetrics(),
      responseCounts: new Map([[OPERATIONS[0], new Map([[200, 1]])]]),
    },
    cluster: () => withOnes({ partitions, members: [], moves: [], routing: [] }),
    tolerance: () => ({ tolerates: { node: withOnes() }, brokenLinks: [], stalledDisks: [] }),
    stats: () =>
      withOnes({ partitions, memory: withOnes(), memoryUse, tiering, links: [withOnes()] }),
  } as unknown as NodeService;
}

/** Renders the series for operators, or those for developers. */
export async function renderMetrics(kind: "operational" | "diagnostic"): Promise<string> {
  const outbox = { pending: 1, oldestAgeMs: 1, rejected: 1, accepting: true, problem: "a" };
  const edge = { name: "a", version: "1", ageMs: 1, durable: true, outbox, reportAgeMs: 1 };
  const { text } = await renderPrometheusText(createPlaceholderNode(), true, [edge]);
  const families = text.matchAll(/^# HELP (\S+) (.*)\n# TYPE \S+ (\w+)\n(.*)/gm)
    .filter(([, name]) => DIAGNOSTIC.test(name) === (kind === "diagnostic"));
  const byType = Map.groupBy(families, ([, , , type]) => type);
  return Object.entries(TITLES).filter(([type]) => byType.has(type)).map(([type, title]) => {
    const rows = byType.get(type)!.map(([, name, help, , sample]) => {
      const labels = [...sample.matchAll(/(\w+)="/g)].map(([, label]) => label)
        .filter((label) => label !== "cluster" && label !== "le");
      return [code(labels.length > 0 ? `${name}{${labels.join(",")}}` : name), help];
    });
    return `## ${title}\n\n${table(["Metric", "Description"], rows)}`;
  }).join("\n\n");
}
