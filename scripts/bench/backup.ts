// Benchmarks an online backup under open-loop load at 30% of peak throughput. Measures the backup's
// duration and its effect on put latency, then restores it into a cluster of a different shape and
// verifies the contents.
//
//   deno task bench backup [--keys 1000000] [--seconds 20] [--rate PUTS_PER_SECOND] [--rounds 1]
//     [--file FILE] [--no-restore] [--restore-only]
//
// With `--file` the backup is retained, so that a separate run with `--restore-only` can restore
// it.

import { fileURLToPath } from "node:url";
import type { Content } from "../../src/backup/mod.ts";
import { residentBytes, TestCluster } from "../support/cluster.ts";
import { checkoutFlags } from "../support/lock_file.ts";
import { sleep } from "../support/wait.ts";
import { fill } from "./support/fill.ts";
import { createHttpSender } from "./support/http_connection.ts";
import { readFlags } from "./support/flags.ts";
import { closedLoop } from "./support/measure.ts";
import { latencyRow, OpenLoop } from "./support/open_loop.ts";
import { printTable, writeJson } from "./support/report.ts";

const VALUE_SIZE_BYTES = 128;
const BATCH = 1000;
const PEAK_CONNECTIONS = 64;
const PEAK_SECONDS = 5;
const LOAD_SHARE = 0.3;
/** Time for which the load runs before measurement starts. */
const WARM_UP_MS = 20_000;
const CLI = fileURLToPath(new URL("../../src/cli/main.ts", import.meta.url));

function keyOf(i: number): string {
  return `key${String(i).padStart(9, "0")}`;
}

/** The fields of the CLI's JSON output that this benchmark uses. */
interface CommandDocument {
  readonly content: Content;
  /** Size of the backup file. Set by `kv backup`. */
  readonly sizeBytes?: number;
  /** Whether the restored cluster was verified against the file. Set by `kv restore`. */
  readonly checked?: boolean;
}

interface CommandEnd {
  readonly durationMs: number;
  readonly residentBytesMax: number;
  readonly document: CommandDocument;
}

/** Runs a CLI command in a child process and measures its duration and peak memory. */
async function kv(...args: string[]): Promise<CommandEnd> {
  const startMs = performance.now();
  const child = new Deno.Command(Deno.execPath(), {
    args: ["run", "--quiet", "--no-prompt", ...checkoutFlags(), "-A", CLI, ...args, "-o", "json"],
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  let residentBytesMax = 0;
  const timer = setInterval(() => {
    try {
      residentBytesMax = Math.max(residentBytesMax, residentBytes(child.pid) || 0);
    } catch {
      // The process has just exited.
    }
  }, 100);
  const { code, stdout, stderr } = await child.output();
  clearInterval(timer);
  const durationMs = performance.now() - startMs;
  if (code !== 0) throw new Error(`kv ${args[0]}: ${new TextDecoder().decode(stderr)}`);
  const text = new TextDecoder().decode(stdout).trim();
  return { durationMs, residentBytesMax, document: JSON.parse(text.split("\n").at(-1)!) };
}

interface BackupRun {
  readonly file: string;
  readonly keys: number;
  /** Duration of the baseline measurements before and after each backup. */
  readonly baseMs: number;
  /** Puts per second. Default: `LOAD_SHARE` of the peak rate. */
  readonly perSecond: number | undefined;
  readonly rounds: number;
}

async function measureBackup({ file, keys, baseMs, perSecond, rounds }: BackupRun) {
  const rows: Record<string, unknown>[] = [];
  const backups: Record<string, unknown>[] = [];
  const ratios: number[] = [];
  let content: Content | undefined;
  {
    await using source = TestCluster.start({ nodes: 3, partitions: 4 });
    await source.ready();
    const { nodes } = source;
    const endpoints = nodes.map(({ http }) => http).join(",");
    const startMs = performance.now();
    const value = "v".repeat(VALUE_SIZE_BYTES - 10);
    const putOf = (i: number) => ({
      key: keyOf(i),
      value: value + String(i).padStart(10, "0"),
      // Give 5% of the keys a TTL that is too long to expire during the run.
      ...(i % 20 === 0 ? { ttl: 360_000 } : {}),
    });
    const share = Math.ceil(keys / nodes.length);
    await Promise.all(
      nodes.map(({ http }, n) =>
        fill(http, Math.min(share, keys - n * share), (i) => putOf(n * share + i), BATCH)
      ),
    );
    console.error(`filled in ${((performance.now() - startMs) / 1000).toFixed(1)} s`);
    const body = new Uint8Array(VALUE_SIZE_BYTES).fill(0x6c);
    const send = createHttpSender(nodes.map(({ http }) => http));
    const put = (n: number) => send("PUT", `/key/${keyOf((n * 104_729) % keys)}`, body);
    const rate = perSecond ??
      Math.round((await closedLoop(PEAK_CONNECTIONS, PEAK_SECONDS, put)).perSecond * LOAD_SHARE);
    console.error(`load ${rate} puts/s`);
    const load = new OpenLoop({ perSecond: rate, send: put });
    await sleep(WARM_UP_MS);
    for (let round = 1; round <= rounds; round++) {
      const t0 = load.nowMs();
      await sleep(baseMs);
      const t1 = load.nowMs();
      const end = await kv("backup", file, "--force", "-e", endpoints);
      const t2 = load.nowMs();
      await sleep(baseMs);
      const t3 = load.nowMs();
      await sleep(1000); // Wait for the last responses.
      const without = [...load.results(t0, t1), ...load.results(t2, t3)];
      const beside = { what: `without ${round}`, ...latencyRow(without, t1 - t0 + t3 - t2) };
      const during = { what: `during ${round}`, ...latencyRow(load.results(t1, t2), t2 - t1) };
      rows.push(beside, during);
      ratios.push(Number(during["p99 ms"]) / Number(beside["p99 ms"]));
      content = end.document.content;
      backups.push({
        backup: round,
        seconds: (end.durationMs / 1000).toFixed(1),
        "keys/s": Math.round(keys * 1000 / end.durationMs),
        "file MB": (end.document.sizeBytes! / 1e6).toFixed(0),
        "client MB": (end.residentBytesMax / 1e6).toFixed(0),
      });
    }
    await load.stop();
  }
  printTable(rows);
  console.log(`put p99 during/without: ${ratios.map((one) => one.toFixed(2)).join(", ")}`);
  printTable(backups);
  const verified = await kv("verify", file, "--at", "copy");
  if (JSON.stringify(verified.document.content) !== JSON.stringify(content)) {
    throw new Error("the backup file's contents differ from what the nodes reported");
  }
  console.log(`verified in ${(verified.durationMs / 1000).toFixed(1)} s`);
  return { keys, rows, ratios, backups };
}

/**
 * Restores the backup into one node with 8 partitions. The CLI verifies the result against the
 * file.
 */
async function measureRestore(file: string): Promise<void> {
  await using target = TestCluster.start({ nodes: 1, partitions: 8 });
  await target.ready();
  const { http } = target.nodes[0];
  const { durationMs, residentBytesMax, document } = await kv(
    "restore",
    file,
    "--at",
    "copy",
    "-e",
    http,
  );
  const { checked, content: { lasting, expiring } } = document;
  const keys = lasting.count + expiring.count;
  if (!checked) throw new Error("the restored cluster was not verified");
  printTable([{
    restored: "into 1 node, 8 partitions",
    keys,
    seconds: (durationMs / 1000).toFixed(1),
    "keys/s": Math.round(keys * 1000 / durationMs),
    "client MB": (residentBytesMax / 1e6).toFixed(0),
    content: `equal: ${lasting.hash}`,
  }]);
}

async function main(): Promise<void> {
  const flags = readFlags({
    ...{ keys: 1_000_000, seconds: 20, rate: "", rounds: 1, file: "" },
    ...{ "no-restore": false, "restore-only": false },
  });
  const folder = Deno.makeTempDirSync({ prefix: "pontoon-backup-" });
  const file = flags.file ?? `${folder}/bench.kvb`;
  try {
    if (!flags["restore-only"]) {
      const { keys, rounds, seconds } = flags;
      const perSecond = flags.rate === undefined ? undefined : Number(flags.rate);
      writeJson(
        "backup",
        await measureBackup({ file, keys, baseMs: seconds * 1000, perSecond, rounds }),
      );
    }
    if (!flags["no-restore"]) await measureRestore(file);
  } finally {
    Deno.removeSync(folder, { recursive: true });
  }
}

await main();
