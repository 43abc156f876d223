// Tests the Prometheus alert rules with promtool: each alert fires in its failure scenario, and
// none fires in a healthy cluster. `test/http/metrics_test.ts` checks that their metrics exist.

import { assertEquals } from "@std/assert";
import { fileURLToPath } from "node:url";
import { findProgram } from "../../../scripts/support/find_program.ts";
import { lacks } from "../../support/needs.ts";

const RULES = fileURLToPath(new URL("../../../scripts/grafana/alerts.yaml", import.meta.url));
/** Scenario length, enough for the slowest rule: one hour of samples plus 30 minutes pending. */
const MINUTES = 100;
const SCRAPES = MINUTES;

/**
 * Values in promtool's notation, keyed by series name and labels. `{n}` stands for the number of
 * scrapes.
 */
type Series = Readonly<Record<string, string>>;

const UP = `job="p",instance="n1"`;
const NODE = `${UP},cluster="c1"`;
const OTHER = `job="p",instance="n2",cluster="c1"`;
const BACKUP = `job="b",instance="b1",repository="s3://bucket/prod"`;
const SHOP = `${NODE},proxy="shop",token="shop"`;
/** Labels of a second, healthy cluster, which must not mask an alert. */
const ELSEWHERE = `job="q",instance="n1",cluster="c2"`;

/** Series of a healthy cluster. */
const CALM: Series = {
  [`up{${UP}}`]: "1x{n}",
  [`pontoon_info{${NODE}}`]: "1x{n}",
  [`pontoon_info{${ELSEWHERE}}`]: "1x{n}",
  [`pontoon_partitions{${NODE}}`]: "9x{n}",
  [`pontoon_partitions_led{${NODE}}`]: "4x{n}",
  [`pontoon_partitions_led{${OTHER}}`]: "5x{n}",
  [`pontoon_partitions{${ELSEWHERE}}`]: "9x{n}",
  [`pontoon_partitions_led{${ELSEWHERE}}`]: "9x{n}",
  [`pontoon_damaged_replicas{${NODE}}`]: "0x{n}",
  [`pontoon_certificate_end_seconds{${NODE}}`]: "9000000x{n}",
  [`pontoon_most_locked_seconds{${NODE}}`]: "0x{n}",
  [`pontoon_members_unreachable{${NODE}}`]: "0x{n}",
  [`pontoon_members_replaced{${NODE}}`]: "0x{n}",
  [`pontoon_members{${NODE}}`]: "3x{n}",
  [`pontoon_zones{${NODE}}`]: "2x{n}",
  [`pontoon_failures_tolerated{${NODE},domain="node"}`]: "1x{n}",
  [`pontoon_failures_tolerated{${NODE},domain="zone"}`]: "0x{n}",
  [`pontoon_links_broken{${NODE}}`]: "0x{n}",
  [`pontoon_disks_stalled{${NODE}}`]: "0x{n}",
  [`pontoon_followers_slow{${NODE}}`]: "0x{n}",
  [`pontoon_disk_low{${NODE}}`]: "0x{n}",
  [`pontoon_disk_fill_ratio{${NODE}}`]: "0.5x{n}",
  [`pontoon_moves_unfit{${NODE}}`]: "0x{n}",
  [`pontoon_disk_free_bytes{${NODE}}`]: "900000000000-1000x{n}",
  [`pontoon_memory_full{${NODE}}`]: "0x{n}",
  [`pontoon_memory_fill_ratio{${NODE}}`]: "0.5x{n}",
  [`pontoon_value_files_damaged{${NODE}}`]: "0x{n}",
  [`pontoon_value_damaged_reads_total{${NODE}}`]: "0x{n}",
  [`pontoon_cold_read_duration_seconds_bucket{${NODE},le="0.01"}`]: "0+100x{n}",
  [`pontoon_cold_read_duration_seconds_bucket{${NODE},le="0.5"}`]: "0+100x{n}",
  [`pontoon_cold_read_duration_seconds_bucket{${NODE},le="+Inf"}`]: "0+100x{n}",
  [`pontoon_event_loop_delay_seconds_bucket{${NODE},le="0.01"}`]: "0+100x{n}",
  [`pontoon_event_loop_delay_seconds_bucket{${NODE},le="0.5"}`]: "0+100x{n}",
  [`pontoon_event_loop_delay_seconds_bucket{${NODE},le="+Inf"}`]: "0+100x{n}",
  [`pontoon_log_sync_duration_seconds_bucket{${NODE},le="0.01"}`]: "0+100x{n}",
  [`pontoon_log_sync_duration_seconds_bucket{${NODE},le="0.5"}`]: "0+100x{n}",
  [`pontoon_log_sync_duration_seconds_bucket{${NODE},le="+Inf"}`]: "0+100x{n}",
  [`pontoon_request_duration_seconds_bucket{${NODE},operation="put",le="0.01"}`]: "0+100x{n}",
  [`pontoon_request_duration_seconds_bucket{${NODE},operation="put",le="1"}`]: "0+100x{n}",
  [`pontoon_request_duration_seconds_bucket{${NODE},operation="put",le="+Inf"}`]: "0+100x{n}",
  [`pontoon_answers_total{${NODE},operation="put",status="200"}`]: "0+100x{n}",
  [`pontoon_answers_total{${NODE},operation="put",status="504"}`]: "2x{n}",
  [`pontoon_elections_won_total{${NODE}}`]: "4x{n}",
  [`pontoon_most_lag_entries{${NODE}}`]: "10x{n}",
  [`pontoon_clock_offset_seconds{${NODE},peer="n2"}`]: "-0.1x{n}",
  [`pontoon_most_remembered_outcomes{${NODE}}`]: "500x{n}",
  [`pontoon_refused_total{${NODE},reason="unauthorized"}`]: "3x{n}",
  [`pontoon_refused_total{${NODE},reason="rate-limited"}`]: "0+1000x{n}",
  // The shop has returned from an outage, and is delivering its backlog.
  [`pontoon_edge_reported_outbox_accepting{${SHOP}}`]: "1x{n}",
  [`pontoon_edge_reported_outbox_paused{${SHOP}}`]: "0x{n}",
  [`pontoon_edge_reported_outbox_oldest_age_seconds{${SHOP}}`]: "0x92 90000x8",
  [`pontoon_edge_reported_outbox_rejected{${SHOP}}`]: "0x{n}",
  [`pontoon_backup_last_restorable_timestamp_seconds{${BACKUP}}`]: "0+60x{n}",
  [`pontoon_backup_generation_failures_total{${BACKUP}}`]: "0x80 1x{n}",
};

/** For each alert, the overrides of `CALM` that must make it fire. */
const TROUBLES: Readonly<Record<string, Series>> = {
  PontoonGone: { [`pontoon_info{${NODE}}`]: "1x60 stale" },
  PontoonPartitionWithoutLeader: { [`pontoon_partitions_led{${OTHER}}`]: "5x60 stale" },
  // The node responds for the first hour.
  PontoonNodeDown: { [`up{${UP}}`]: "1x60 0x{n}", [`pontoon_info{${NODE}}`]: "1x60 stale" },
  PontoonNodeUnreachable: { [`pontoon_members_unreachable{${NODE}}`]: "1x{n}" },
  PontoonNoFailureTolerated: { [`pontoon_failures_tolerated{${NODE},domain="node"}`]: "0x{n}" },
  PontoonLinkBroken: { [`pontoon_links_broken{${NODE}}`]: "1x{n}" },
  PontoonDiskStalled: { [`pontoon_disks_stalled{${NODE}}`]: "1x{n}" },
  PontoonFollowerTooSlow: { [`pontoon_followers_slow{${NODE}}`]: "1x{n}" },
  PontoonDamaged: { [`pontoon_damaged_replicas{${NODE}}`]: "1x{n}" },
  PontoonCertificateEnds: { [`pontoon_certificate_end_seconds{${NODE}}`]: "1000000x{n}" },
  PontoonCertificateRejected: { [`pontoon_certificate_rejected{${NODE}}`]: "1x{n}" },
  PontoonKeysStayLocked: { [`pontoon_most_locked_seconds{${NODE}}`]: "0+60x{n}" },
  PontoonDiskLow: { [`pontoon_disk_low{${NODE}}`]: "1x{n}" },
  PontoonDiskAlmostFull: { [`pontoon_disk_fill_ratio{${NODE}}`]: "0.85x{n}" },
  PontoonMoveDoesNotFit: { [`pontoon_moves_unfit{${NODE}}`]: "2x{n}" },
  PontoonDiskFillsUp: { [`pontoon_disk_fill_ratio{${NODE}}`]: "0.1+0.004x{n}" },
  PontoonMemoryFull: { [`pontoon_memory_full{${NODE}}`]: "1x{n}" },
  PontoonMemoryAlmostFull: { [`pontoon_memory_fill_ratio{${NODE}}`]: "0.95x{n}" },
  // The damage is repaired between two scrapes.
  PontoonValuesDamaged: { [`pontoon_value_damaged_reads_total{${NODE}}`]: "0x80 1x{n}" },
  PontoonSlowColdReads: {
    [`pontoon_cold_read_duration_seconds_bucket{${NODE},le="0.01"}`]: "0+10x{n}",
  },
  PontoonEventLoopDelayed: {
    [`pontoon_event_loop_delay_seconds_bucket{${NODE},le="0.01"}`]: "0+10x{n}",
  },
  PontoonOverloaded: { [`pontoon_admission_rejected_total{${NODE}}`]: "0+600x{n}" },
  PontoonSlowDisk: { [`pontoon_log_sync_duration_seconds_bucket{${NODE},le="0.01"}`]: "0+10x{n}" },
  PontoonSlowWrites: {
    [`pontoon_request_duration_seconds_bucket{${NODE},operation="put",le="0.01"}`]: "0+10x{n}",
  },
  PontoonUnknownOutcomes: {
    [`pontoon_answers_total{${NODE},operation="put",status="504"}`]: "0+1x{n}",
  },
  PontoonElectionsKeepComing: { [`pontoon_elections_won_total{${NODE}}`]: "0+5x{n}" },
  PontoonReplicaLags: { [`pontoon_most_lag_entries{${NODE}}`]: "60000x{n}" },
  PontoonClocksApart: { [`pontoon_clock_offset_seconds{${NODE},peer="n2"}`]: "-7x{n}" },
  PontoonRemembersTooMuch: {
    [`pontoon_most_remembered_outcomes{${NODE}}`]: "170000x{n}",
  },
  PontoonTurnsManyAway: {
    [`pontoon_refused_total{${NODE},reason="unauthorized"}`]: "0+100x{n}",
  },
  PontoonOutboxRefusesEntries: { [`pontoon_edge_reported_outbox_accepting{${SHOP}}`]: "0x{n}" },
  // The problem changes, which must not restart the alert's wait.
  PontoonOutboxIsPaused: {
    [`pontoon_edge_reported_outbox_paused{${SHOP}}`]: "",
    [`pontoon_edge_reported_outbox_paused{${SHOP},problem="refused"}`]: "1x97 stale",
    [`pontoon_edge_reported_outbox_paused{${SHOP},problem="forbidden"}`]: "_x98 1x3",
  },
  PontoonOutboxIsBehind: {
    [`pontoon_edge_reported_outbox_oldest_age_seconds{${SHOP}}`]: "0+60x{n}",
  },
  PontoonOutboxHasRejections: { [`pontoon_edge_reported_outbox_rejected{${SHOP}}`]: "2x{n}" },
  // The process ends after an hour.
  PontoonBackupIsStale: {
    [`pontoon_backup_last_restorable_timestamp_seconds{${BACKUP}}`]: "0+60x60 stale",
  },
  PontoonBackupKeepsFailing: { [`pontoon_backup_generation_failures_total{${BACKUP}}`]: "0+1x{n}" },
};

/** Builds the expectation that `count` alerts matching `alert` are firing at `atTime`. */
function firing(alert: string, count: number, atTime = `${MINUTES}m`) {
  return {
    expr: `count(ALERTS{alertname=~"${alert}",alertstate="firing"}) or vector(0)`,
    eval_time: atTime,
    exp_samples: [{ labels: "{}", value: count }],
  };
}

function scenario(name: string, series: Series, expected: ReturnType<typeof firing>[]) {
  return {
    name,
    interval: "1m",
    input_series: Object.entries(series)
      .filter(([, values]) => values !== "")
      .map(([name, values]) => ({ series: name, values: values.replaceAll("{n}", `${SCRAPES}`) })),
    promql_expr_test: expected,
  };
}

/** Runs promtool's unit tests against the rules, evaluating them every `interval`. */
function testRules(tests: readonly unknown[], interval: string): void {
  const file = Deno.makeTempFileSync({ suffix: ".yaml" });
  try {
    // JSON is valid YAML.
    const document = { rule_files: [RULES], evaluation_interval: interval, tests };
    Deno.writeTextFileSync(file, JSON.stringify(document));
    promtool("test", "rules", file);
  } finally {
    Deno.removeSync(file);
  }
}

function promtool(...args: string[]): string {
  const { code, stdout, stderr } = new Deno.Command(findProgram("promtool")!, { args })
    .outputSync();
  const text = new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
  assertEquals(code, 0, text);
  return text;
}

Deno.test("every alert has a failure scenario", () => {
  const named = Deno.readTextFileSync(RULES).matchAll(/- alert: (\w+)/g);
  assertEquals(Array.from(named, ([, name]) => name), Object.keys(TROUBLES));
});

Deno.test({
  name: "each alert fires in its failure scenario, and none fires in a healthy cluster",
  ignore: lacks("promtool"),
  fn: () => {
    promtool("check", "rules", RULES);
    testRules([
      scenario("calm", CALM, [firing(".*", 0)]),
      scenario("replaced members", {
        ...CALM,
        [`pontoon_members_unreachable{${NODE}}`]: "4x{n}",
        [`pontoon_members_replaced{${NODE}}`]: "4x{n}",
      }, [firing(".*", 0)]),
      ...Object.entries(TROUBLES).map(([alert, series]) =>
        scenario(alert, { ...CALM, ...series }, [firing(alert, 1)])
      ),
    ], "5m");
  },
});

Deno.test({
  name: "the backup alert fires for as long as a process is dead, or if it never ran",
  ignore: lacks("promtool"),
  fn: () => {
    const metric = (labels) => `pontoon_backup_last_restorable_timestamp_seconds{${labels}}`;
    const target = `job="pontoon-backup",instance="b2"`;
    const live = { [metric(BACKUP)]: "0+3600x72" };
    const dead = { [metric(`${target},repository="other"`)]: "0+3600x2 stale" };
    const expr = `count(ALERTS{alertname="PontoonBackupIsStale",alertstate="firing"}) > bool 0`;
    const always = Array.from({ length: 68 }, (_, i) => ({ ...firing("", 1, `${i + 4}h`), expr }));
    const cases = {
      "never started": { [`up{${UP}}`]: "1x72" },
      "no longer discovered": dead,
      "dead beside a live one": { ...live, ...dead, [`up{${target}}`]: "1x2 0x70" },
      "never scraped beside a live one": { ...live, [`up{${target}}`]: "0x72" },
    };
    const hourly = ([name, series]) => ({ ...scenario(name, series, always), interval: "1h" });
    testRules(Object.entries(cases).map(hourly), "1h");
  },
});

/** Series scraped from a three-node cluster whose nodes were killed one at a time. */
const LOST: {
  readonly intervalSeconds: number;
  readonly lostAtSeconds: Readonly<Record<"one" | "two" | "all", number>>;
  readonly series: Series;
} = JSON.parse(Deno.readTextFileSync(new URL("../lost_nodes.json", import.meta.url)));

Deno.test({
  name: "alerts fire when one, two and all nodes die, and keep firing",
  ignore: lacks("promtool"),
  fn: () => {
    const { intervalSeconds, lostAtSeconds: { one, two, all }, series } = LOST;
    const expect = (atSeconds: number, counts: readonly [string, number][]) =>
      counts.map(([alert, count]) => firing(alert, count, `${atSeconds}s`));
    const gone: [string, number][] = [
      ["PontoonGone", 1],
      ["PontoonPartitionWithoutLeader", 1],
      ["PontoonNodeDown", 3],
    ];
    const tail = `0x${1200 / intervalSeconds}`;
    testRules([{
      interval: `${intervalSeconds}s`,
      // Prometheus keeps scraping the dead targets, so `up` stays 0.
      input_series: Object.entries(series).map(([name, values]) => ({
        series: name,
        values: name.startsWith("up{") ? `${values} ${tail}` : values,
      })),
      promql_expr_test: [
        ...expect(one, [[".*", 0]]),
        ...expect(one + 90, [["PontoonNodeDown", 1], ["PontoonPartitionWithoutLeader", 0]]),
        ...expect(two + 90, [["PontoonNodeDown", 2], ["PontoonPartitionWithoutLeader", 1]]),
        ...expect(all + 90, gone),
        ...expect(all + 1200, gone),
      ],
    }], `${intervalSeconds}s`);
  },
});

Deno.test({
  name: "every dashboard query returns data when Prometheus scrapes once a minute",
  ignore: lacks("promtool"),
  fn: () => {
    const file = new URL("../../../scripts/grafana/dashboard.json", import.meta.url);
    const { panels, templating } = JSON.parse(Deno.readTextFileSync(file));
    const variable = templating.list.find(({ name }) => name === "scrape_interval");
    assertEquals(variable.current.value, "1m");
    // Grafana's rate interval is at least four times the query's minimum step. Without a minimum
    // step, it assumes that Prometheus scrapes every 15 s.
    const queries = panels.flatMap(({ targets }) => targets).map(({ expr, interval }) =>
      expr.replaceAll("$__rate_interval", interval === "$scrape_interval" ? "4m" : "1m")
    );
    const names = new Set(queries.join(" ").match(/pontoon_\w+/g));
    const series = Object.fromEntries(
      [...names].flatMap((name) =>
        (name.endsWith("_bucket") ? [',le="1"', ',le="+Inf"'] : [""])
          .map((le) => [`${name}{${NODE}${le}}`, "1+1x{n}"])
      ),
    );
    const hasData = (query) => ({
      expr: `count(${query}) > bool 0`,
      eval_time: "10m30s",
      exp_samples: [{ labels: "{}", value: 1 }],
    });
    testRules([scenario("dashboard", series, queries.map(hasData))], "5m");
  },
});
