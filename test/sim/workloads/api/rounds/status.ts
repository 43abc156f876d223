// Checks the status routes against each other and against what the round itself does: the cluster
// view, health, state hashes, metrics, the dashboard and the API description.

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { limit } from "../../../reach/recorder.ts";
import { expectEventually, type Json, NodeClient, type Round } from "./round.ts";

const SLOT_COUNT = 16_384;
const SAMPLE = /^pontoon_\w+(\{(\w+="[^"]*",?)+\})? (-?[\d.e+-]+|[+-]Inf)$/;

async function checkView({ round, node }: NodeClient, view: Json): Promise<void> {
  assertEquals(view.name, node.name);
  const ranges: number[][] = view.routing.flatMap(({ slots }: Json) => slots);
  const end = ranges.sort(([a], [b]) => a - b).reduce(
    (end, [from, to]) => from === end ? to : NaN,
    0,
  );
  assertEquals(end, SLOT_COUNT, "the partitions do not cover the slots exactly");
  for (const { appliedIndex, commitIndex } of view.partitions) {
    assert(appliedIndex <= commitIndex, `index ${appliedIndex} is applied but not committed`);
  }
  assertEquals((await round.kv.admin.view()).clusterId, view.clusterId);
}

/** Checks that a write changes a replica's hash, and that replicas agree at equal indexes. */
async function checkHashes(http: NodeClient, view: Json): Promise<void> {
  const { round, round: { kv, name } } = http;
  const partition = kv.partitionOf(name);
  if (!view.partitions.some((local: Json) => local.partition === partition)) return;
  const hashes = new Map<string, string>();
  const { revision } = await kv.set(name, name);
  const path = `/cluster/hash?partition=${partition}&applied=${revision}`;
  // The replica may have moved away.
  const { status, text } = await http.send({ method: "GET", path }, 200, 409);
  if (status === 409) return;
  const [waited] = JSON.parse(text).partitions;
  assert(waited.partition === partition && waited.applied >= revision, `${path} returned ${text}`);
  await kv.set(name, "changed");
  const others = await (await NodeClient.find(round)).get("/cluster/hash");
  for (
    const one of [waited, ...others.partitions, ...(await http.get("/cluster/hash")).partitions]
  ) {
    const state = `${one.partition} at ${one.applied}`;
    assertEquals(hashes.get(state) ?? one.hash, one.hash, `the hashes of ${state} differ`);
    hashes.set(state, one.hash);
  }
}

async function readMetrics(http: NodeClient): Promise<Map<string, number>> {
  const { text } = await http.send({ method: "GET", path: "/metrics?partitions=true" }, 200);
  const lines = text.split("\n").filter((line) => line !== "" && !line.startsWith("#"));
  for (const line of lines) assertMatch(line, SAMPLE);
  // Drop the labels that every series has.
  lines.forEach((line, i) =>
    lines[i] = line.replace(/,?\b(cluster|node)\w*="[^"]*"/g, "").replace("{}", "")
  );
  const samples = new Map(
    lines.map((line) => line.split(/ (?=\S+$)/)).map(([name, value]) => [name, +value]),
  );
  assertEquals(samples.size, lines.length, "a series is repeated");
  return samples;
}

/** Checks that a plain scrape has per-partition metrics only if the node has few replicas. */
async function checkDefaultDetail(http: NodeClient): Promise<void> {
  const hasFew = async () =>
    (await http.get("/cluster")).partitions.length <= limit("METRICS_DETAILED_MAX");
  const hadFew = await hasFew();
  const { text } = await http.send({ method: "GET", path: "/metrics" }, 200);
  // A replica may have moved in the meantime.
  if (hadFew === await hasFew()) assertEquals(/\bpartition="/.test(text), hadFew);
}

async function checkMetrics(http: NodeClient, view: Json): Promise<void> {
  const { name, isLast } = http.round;
  const before = await readMetrics(http);
  if (!isLast) return;
  await checkDefaultDetail(http);
  assert(before.get("pontoon_map_epoch")! >= view.epoch, "the epoch went back");
  assertEquals(before.get("pontoon_partitions"), view.routing.length + 1);
  await http.send({ method: "PUT", path: `/key/${name}-counted`, body: "" }, 201);
  const after = await readMetrics(http);
  for (const [series, value] of before) {
    const isCounter = /^pontoon_(?!link)\w+_(total|count|bucket)\b/.test(series);
    // A replica that has moved away takes its series with it.
    if (series.includes("partition=") && !after.has(series)) continue;
    assert(!isCounter || after.get(series)! >= value, `${series} fell from ${value}`);
  }
  const puts = 'pontoon_request_duration_seconds_count{operation="put"}';
  assert(after.get(puts)! > (before.get(puts) ?? 0), "a write was not counted");
}

/** Checks that a key that is read throughout a sampling is listed. */
async function checkHotKeys({ round }: NodeClient): Promise<void> {
  const { kv, name } = round;
  let [readCount, isOver] = [0, false];
  const sampling = kv.admin.hotKeys({ durationMs: 1000, limit: 100 }).finally(() => isOver = true);
  const read = async () => {
    for (; !isOver; await new Promise((resume) => setTimeout(resume, 20))) {
      await kv.get(`${name}-hot`);
      readCount++;
    }
  };
  const [{ keys, unknown }] = await Promise.all([sampling, read()]);
  const found = keys.find(({ key }) => key === `${name}-hot`);
  assertEquals(found?.writesPerSecond ?? 0, 0);
  const isExplained = unknown.length > 0 || keys.length === 100 || readCount < 10;
  assert(found !== undefined || isExplained, `${readCount} reads were not sampled`);
}

async function checkDashboard(http: NodeClient, view: Json): Promise<void> {
  using stream = await http.open({ method: "GET", path: "/dashboard/events" });
  await expectEventually(http.round, "the dashboard showed every leader", () => {
    const text = new TextDecoder().decode(stream.received());
    const frames = [...text.matchAll(/^event: view\ndata: (.*)\n\n/gm)].map(([, data]) =>
      JSON.parse(data)
    );
    const rows = new Map<number, Json>();
    for (const [i, { whole, clusterId, epoch, partitions }] of frames.entries()) {
      assert(whole || i > 0, "the first frame is partial");
      assertEquals(clusterId, view.clusterId);
      assert(i === 0 || epoch >= frames[i - 1].epoch, "the epoch went back");
      for (const row of partitions) rows.set(row.partition, row);
    }
    const hasLeaders = view.routing.every(({ partition }: Json) =>
      rows.get(partition)?.leader !== undefined
    );
    return frames.length > 1 && hasLeaders;
  });
}

/** Checks that the index, the OpenAPI document and the two pages describe the same routes. */
async function checkDescriptions(http: NodeClient): Promise<void> {
  const get = (path: string, headers = {}, status = 200) =>
    http.send({ method: "GET", path, headers }, status);
  const [index, page] = [await get("/"), await get("/docs")];
  const { paths } = await http.get("/openapi.json");
  for (const path of ["/key/{key}", "/keys", "/txn", "/watch", "/lock", "/cluster/members"]) {
    assert(path in paths, `${path} is not described`);
    assertStringIncludes(index.text, ` ${path.replace("{key}", ":key")} `);
    assertStringIncludes(page.text, path);
  }
  const { schema } = paths["/txn"].post.parameters.find(({ name }: Json) =>
    name === "Pontoon-Session"
  );
  assertMatch(`${"0".repeat(32)};seq=1;ack=0;scope=all;quick`, new RegExp(schema.pattern));
  const { headers } = await get("/", { accept: "text/html" });
  assertStringIncludes(headers.get("content-security-policy")!, "default-src 'none'");
  await get("/", { accept: "text/html", "if-none-match": headers.get("etag") }, 304);
}

export async function checkStatus(round: Round): Promise<void> {
  const { env: { random }, isLast } = round;
  const http = await NodeClient.find(round);
  assertEquals(await http.get("/health/live"), { live: true });
  const view = await http.get("/cluster");
  // The node may have restarted since it was ready.
  if (view.members.length === 0 && !isLast) return;
  await checkView(http, view);
  if (isLast) assertEquals((await http.get("/cluster/settings")).settings.name, view.name);
  if (isLast) assertEquals((await http.get("/cluster/edges")).edges, []);
  const { status, text } = await http.send({ method: "GET", path: "/health/stoppable" }, 200, 503);
  const { stoppable = false, reason, detail } = JSON.parse(text);
  assert(stoppable ? status === 200 : status === 503 && (reason ?? detail), text);
  if (isLast) {
    const { tolerates, silent } = await http.get("/cluster/status");
    assert(
      tolerates.node.failures < (view.members.length - silent.length) / 2,
      tolerates.node.limit,
    );
  }
  const checks = [checkHashes, checkMetrics, checkDashboard];
  for (const check of isLast ? [...checks, checkHotKeys] : [random.pick(checks)]) {
    await check(http, view);
  }
  // Building the descriptions takes much CPU time.
  if (isLast && random.chance(0.4)) await checkDescriptions(http);
}
