// Measures the overhead of authentication and observability on put throughput. Compares a bare
// cluster with one that has bearer tokens, logging and a metrics scrape every second, and with one
// that also has OpenTelemetry.
//
//   deno task bench:overhead [ROUNDS [SECONDS]]

import { createHash } from "node:crypto";
import { until } from "../support/wait.ts";
import { TestCluster, type TestNode } from "../support/cluster.ts";
import { h2load } from "./support/h2load.ts";
import { alternateRounds, median } from "./support/measure.ts";
import { readNumbers } from "./support/flags.ts";
import { needPrograms } from "./support/programs.ts";
import { printTable, writeJson } from "./support/report.ts";

const [[ROUNDS], [SECONDS]] = readNumbers("deno task bench:overhead [ROUNDS [SECONDS]]", "6", "4");
const CONNECTIONS = 64;
const SCRAPE_MS = 1000;
/** Duration of the JIT warm-up. Without it, results varied by 25% in either direction. */
const WARM_SECONDS = 3;
const TOKEN = "t".repeat(40);

needPrograms("nghttp2-client", "h2load");

const dir = Deno.makeTempDirSync({ prefix: "pontoon-overhead-" });
const valueFile = `${dir}/value`;
const tokenFile = `${dir}/tokens.json`;
Deno.writeTextFileSync(valueFile, "v".repeat(128));
const sha256 = createHash("sha256").update(TOKEN).digest("hex");
const roles = ["read", "write", "admin"];
Deno.writeTextFileSync(tokenFile, JSON.stringify({ tokens: [{ name: "bench", sha256, roles }] }));

let receivedBytes = 0;
const collector = Deno.serve(
  { hostname: "127.0.0.1", port: 0, onListen: () => {} },
  async (request) => {
    receivedBytes += (await request.arrayBuffer()).byteLength;
    return Response.json({});
  },
);

const OBSERVED = ["--token-file", tokenFile, "--log-level", "info"];
interface Variant {
  readonly name: string;
  readonly flags: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  readonly scrape: boolean;
}

const VARIANTS: readonly Variant[] = [
  { name: "nothing", flags: ["--log-level", "error", "--slow-ms", "0"], env: {}, scrape: false },
  { name: "tokens, logs, metrics", flags: OBSERVED, env: {}, scrape: true },
  {
    name: "… and OpenTelemetry",
    flags: OBSERVED,
    env: {
      OTEL_DENO: "true",
      OTEL_EXPORTER_OTLP_PROTOCOL: "http/protobuf",
      OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${collector.addr.port}`,
      OTEL_SERVICE_NAME: "pontoon",
    },
    scrape: true,
  },
];
const AUTHORIZATION = { authorization: `Bearer ${TOKEN}` };

/** Returns the node that accepts a write to `key` without forwarding it. */
function leaderOf(cluster: TestCluster, key: string): Promise<TestNode> {
  return until("a leader", 20_000, async () => {
    for (const node of cluster.nodes) {
      const headers = { ...AUTHORIZATION, "pontoon-forward": "never" };
      const url = `http://${node.http}/key/${key}`;
      const response = await fetch(url, { method: "PUT", body: "x", headers, redirect: "manual" });
      await response.body?.cancel();
      if (response.ok) return node;
    }
    return undefined;
  });
}

async function scrapeAll(cluster: TestCluster): Promise<void> {
  await Promise.all(cluster.nodes.map(async ({ http }) => {
    const response = await fetch(`http://${http}/metrics`, { headers: AUTHORIZATION });
    await response.text();
  }));
}

/** Returns the variant's throughput in puts per second. */
async function measure({ name, flags, env, scrape }: Variant): Promise<number> {
  await using cluster = TestCluster.start({ nodes: 3, flags, env });
  await cluster.ready();
  const leader = await leaderOf(cluster, "bench");
  const load = (seconds: number) =>
    h2load({
      url: `http://${leader.http}/key/bench`,
      connections: CONNECTIONS,
      seconds,
      http1: true,
      method: "PUT",
      bodyFile: valueFile,
      headers: ["content-type: text/plain", `authorization: Bearer ${TOKEN}`],
    });
  await load(WARM_SECONDS);
  // Pending scrapes must finish before the cluster is stopped.
  const scrapes: Promise<void>[] = [];
  const timer = scrape ? setInterval(() => scrapes.push(scrapeAll(cluster)), SCRAPE_MS) : undefined;
  const { perSecond, failed } = await load(SECONDS);
  clearInterval(timer);
  await Promise.all(scrapes);
  if (failed > 0) throw new Error(`${name}: ${failed} requests failed`);
  return perSecond;
}

const rates = await alternateRounds(
  ROUNDS,
  Object.fromEntries(VARIANTS.map((variant) => [variant.name, () => measure(variant)])),
);
await collector.shutdown();
Deno.removeSync(dir, { recursive: true });
if (receivedBytes === 0) throw new Error("no span ever reached the collector");

const bare = rates[VARIANTS[0].name];
const rows = Object.entries(rates).map(([name, values]) => {
  const ratios = values.map((value, i) => value / bare[i]);
  return {
    with: name,
    "puts/s": Math.round(median(values)),
    "x nothing": median(ratios).toFixed(2),
    from: Math.min(...ratios).toFixed(2),
    to: Math.max(...ratios).toFixed(2),
  };
});
printTable(rows);
console.log(`the collector received ${Math.round(receivedBytes / 1024)} KiB of spans and metrics`);
writeJson("overhead", rows);
