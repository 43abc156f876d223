// One application on a full cluster, through a spike, restarts and replaced machines.
//
// Three nodes with default flags run in memory cgroups behind HAProxy, beside a continuous backup.
// The application (`soak/application.ts`) arrives at a fixed rate while the events of
// `soak/schedule.ts` happen. The run then checks the data, the state hashes and the backup, and
// writes `out/bench/soak.html`. It exits with 1 if a check fails, and then keeps the nodes' logs.
//
//   deno task bench soak [--minutes 45] [--rate ARRIVALS_PER_SECOND] [--spike TIMES_THE_RATE]
//     [--memory MIB] [--fill SHARE] [--backlog JOBS] [--disk 25M] [--checkout DIR] [--results-only]
//
// The run fails if data is lost or wrong, if a lock has two holders, if state hashes differ, or if
// the backup does not restore. It also fails on an error or an election outside the events, and if
// the CPU time per operation of all nodes grows by 15%. The same bound holds for an undisturbed
// node's memory, its memory beyond the stored data, its open files and its disk use.
//
// `--results-only` accepts errors, elections and growing costs, which depend on the machine. On
// shared cores, the CPU time of the same work varies by 30% within a run. The report therefore also
// shows the load generator's CPU time, whose work is constant.
//
//   deno task bench soak --against CHECKOUT [--memory 1024,256]
//
// This form compares two versions under ordinary traffic, without events or a backup
// (`soak/comparison.ts`). It fails on wrong data, on an error, and on a clearly higher median.

import { resolve } from "node:path";
import { connect } from "../../src/client/mod.ts";
import { ROOT } from "../support/bundle.ts";
import { TestCluster } from "../support/cluster.ts";
import { sleep, until } from "../support/wait.ts";
import { Application } from "./soak/application.ts";
import { compareVersions } from "./soak/comparison.ts";
import { summarizeParts } from "./soak/latencies.ts";
import { Cgroups } from "./support/cgroups.ts";
import { runKv, startKv } from "./support/kv_command.ts";
import { renderPage } from "./soak/page.ts";
import { type NodeSample, sampleNode } from "./soak/sampler.ts";
import { awaitHealth, playSchedule, type Span } from "./soak/schedule.ts";
import { Site } from "./soak/site.ts";
import { judgeSteadiness, measureDrifts, type SoakRecord, WINDOW_SHARE } from "./soak/verdict.ts";
import { exitWithUsage, readFlags } from "./support/flags.ts";
import { hasPrograms } from "./support/programs.ts";
import { printTable, writeJson } from "./support/report.ts";
import { enterPrivateMounts, findVolumeObstacle } from "./support/slow_volumes.ts";

const SOAK_DEFAULTS = { minutes: 45, rate: 200, memory: [1024], fill: 0.7, backlog: 5000 };
const COMPARISON_DEFAULTS = { minutes: 3, rate: 40, memory: [1024, 256], fill: 0.1, backlog: 200 };

const flags = readFlags({
  ...Deno.args.some((arg) => arg.startsWith("--against")) ? COMPARISON_DEFAULTS : SOAK_DEFAULTS,
  against: "",
  spike: 20,
  disk: "",
  checkout: "",
  "results-only": false,
});
if (flags.against === undefined && flags.memory.length > 1) {
  exitWithUsage("--memory takes several sizes only with --against");
}
const [checkout, against] = [flags.checkout, flags.against].map((path) =>
  path && `${resolve(path)}/`
);
const durationMs = flags.minutes * 60_000;
const DEFAULT_DEAD_AFTER_MS = 300_000;
/** A short run cannot wait for the default twice. */
const deadAfterMs = Math.round(Math.min(DEFAULT_DEAD_AFTER_MS, Math.max(15_000, durationMs / 9)));
const SAMPLE_MS = Math.max(1000, durationMs / 900);
const BACKUP_MS_MAX = 600_000;

/** Returns the volumes' speed, or undefined and a remark if there are to be none or can be none. */
async function chooseDiskSpeed(remarks: string[]): Promise<number | undefined> {
  if (flags.disk === undefined) return undefined;
  if (!/^\d+M$/.test(flags.disk)) exitWithUsage("--disk takes megabytes per second, such as 25M");
  const obstacle = findVolumeObstacle();
  if (obstacle !== undefined) {
    return void remarks.push(`The volumes are not slow: that ${obstacle}.`);
  }
  await enterPrivateMounts();
  return parseInt(flags.disk) * 1e6;
}

/** Returns the nodes' cgroups, or undefined and a remark if this process cannot create any. */
function tryCreateCgroups(remarks: string[]): Cgroups | undefined {
  try {
    return new Cgroups("memory");
  } catch (error) {
    return void remarks.push(`The nodes have --memory-max instead of a cgroup. ${error}`);
  }
}

/** Removes all files but the logs. Returns whether any file is left. */
function keepLogs(dir: string): boolean {
  const kept = [...Deno.readDirSync(dir)].filter(({ name, isDirectory }) => {
    const isKept = isDirectory ? keepLogs(`${dir}/${name}`) : name.endsWith(".log");
    if (!isKept) Deno.removeSync(`${dir}/${name}`);
    return isKept;
  });
  return kept.length > 0;
}

/** Samples all running nodes until `signal` aborts. */
async function sampleAll(site: Site, nowMs: () => number, signal: AbortSignal) {
  const samples: NodeSample[] = [];
  while (!signal.aborted) {
    const taken = await Promise.all(site.nodes.map((node) => sampleNode(node, nowMs())));
    samples.push(...taken.filter((sample) => sample !== undefined));
    await sleep(SAMPLE_MS);
  }
  return samples;
}

/** Offers the load through all events. Appends to `failures` if the cluster does not heal. */
async function drive(
  site: Site,
  application: Application,
  failures: string[],
): Promise<SoakRecord> {
  const load = application.offer(flags.rate);
  const ended = new AbortController();
  const sampling = sampleAll(site, () => application.nowMs(), ended.signal);
  const events: Span[] = [];
  const stage = { site, application, deadAfterMs, spikePerSecond: flags.rate * (flags.spike - 1) };
  try {
    await playSchedule(stage, durationMs, events);
    // The last window is free of events, even if they have taken longer than planned.
    await sleep(Math.max(durationMs - application.nowMs(), WINDOW_SHARE * durationMs));
  } catch (error) {
    failures.push(String(error));
  }
  ended.abort();
  const samples = await sampling;
  await load.stop();
  return {
    durationMs,
    events,
    arrivals: application.arrivals,
    samples,
    veteran: site.veteran.name,
  };
}

/** Restores the last point of the backup into a new node, and checks its data. */
async function verifyBackup(repository: string, application: Application): Promise<string[]> {
  const { generations } = JSON.parse(await runKv("backups", repository, "-o", "json"));
  await using copy = TestCluster.start({ nodes: 1, partitions: 2 });
  await copy.ready();
  await runKv("restore", repository, "-e", copy.nodes[0].http);
  await using kv = await connect(copy.nodes[0].http);
  const broken = (await application.verify(kv)).map((text) => `in the backup, ${text}`);
  return generations.length > 1 ? [...broken, "the continuous backup has a gap"] : broken;
}

async function soak(site: Site, failures: string[]): Promise<SoakRecord> {
  const { veteran, entrance } = site;
  await using application = new Application();
  await awaitHealth(site, 0);
  await application.prepare({ site, connect, backlog: flags.backlog, fill: flags.fill });
  const repository = `${site.dir}/backup/`;
  const from = ["-e", `127.0.0.1:${entrance.http}`];
  const backup = startKv(`${site.dir}/backup.log`, "backup", repository, "--continuous", ...from);
  site.defer(() => backup.kill("SIGKILL"));
  await until("the backup has its first copy", BACKUP_MS_MAX, async () => {
    await sleep(2000);
    if (backup.exit !== undefined) throw new Error("the backup has ended: see backup.log");
    return await runKv("backups", repository, "--max-age", "1m").then(() => true, () => false);
  });
  await awaitHealth(site);
  application.begin();
  const record = await drive(site, application, failures);
  const check = async (what: string, run: () => Promise<string[]>) =>
    failures.push(...await run().catch((error) => [`${what}: ${error}`]));
  await check("the data", () => application.verify());
  await check(
    "the state hashes",
    () => runKv("endpoint", "hash", "-e", veteran.http).then(() => []),
  );
  await check("the backup", async () => {
    backup.kill("SIGTERM");
    await until("the backup ends", BACKUP_MS_MAX, () => backup.exit !== undefined);
    if (backup.exit!.code !== 0) return ["the continuous backup failed: see backup.log"];
    return await verifyBackup(repository, application);
  });
  if (!flags["results-only"]) failures.push(...judgeSteadiness(record));
  return record;
}

function report(record: SoakRecord, failures: readonly string[], remarks: readonly string[]): void {
  const parts = summarizeParts(record.arrivals).map(({ part, arrivals, p50Ms, p99Ms, errors }) => (
    { part, arrivals, "p50 ms": p50Ms.toFixed(1), "p99 ms": p99Ms.toFixed(1), errors }
  ));
  const drifts = measureDrifts(record).map(({ name, first, last }) => (
    { [record.veteran]: name, first: first.toFixed(0), last: last.toFixed(0) }
  ));
  printTable(parts);
  console.log();
  printTable(drifts);
  const { events, samples } = record;
  writeJson("soak", { flags, parts, drifts, events, samples, failures, remarks });
  Deno.writeTextFileSync(`${ROOT}out/bench/soak.html`, renderPage(record, failures, remarks));
  console.log("\nThe charts are in out/bench/soak.html.");
}

const remarks: string[] = [];
const failures: string[] = [];
const diskBytesPerSecond = await chooseDiskSpeed(remarks);
const isShort = against === undefined && deadAfterMs < DEFAULT_DEAD_AFTER_MS;
if (isShort) remarks.push(`The run is short, so the nodes have --dead-after-ms ${deadAfterMs}.`);
if (!hasPrograms("haproxy")) {
  remarks.push("HAProxy is not installed, so the clients connect to one node.");
}
const dir = Deno.makeTempDirSync({ prefix: "pontoon-soak-" });
try {
  await using resources = new AsyncDisposableStack();
  // A signal can arrive twice, and a second disposal would not wait for the first.
  let disposal: Promise<void> | undefined;
  for (const signal of ["SIGINT", "SIGTERM"] as const) {
    Deno.addSignalListener(signal, async () => {
      await (disposal ??= resources.disposeAsync());
      console.log(`The run was interrupted. Its files are in ${dir}.`);
      Deno.exit(1);
    });
  }
  const cgroups = resources.use(tryCreateCgroups(remarks));
  for (const remark of remarks) console.log(remark);
  const machines = { dir, cgroups, diskBytesPerSecond, checkout };
  if (against === undefined) {
    const site = resources.use(
      new Site({
        ...machines,
        memoryBytes: flags.memory[0] * 1024 * 1024,
        flags: isShort ? ["--dead-after-ms", String(deadAfterMs)] : [],
      }),
    );
    await site.start();
    const record = await soak(site, failures).finally(() => failures.push(...site.listCrashes()));
    report(record, failures, remarks);
  } else {
    const { rate, fill, backlog, memory: memoriesMiB, "results-only": isResultsOnly } = flags;
    const load = { durationMs, rate, fill, backlog, isResultsOnly };
    failures.push(
      ...await compareVersions({ ...machines, ...load, resources, against, memoriesMiB }),
    );
  }
} catch (error) {
  failures.push(String(error));
}
if (failures.length === 0) Deno.removeSync(dir, { recursive: true });
else keepLogs(dir);
for (const failure of failures) console.log(`FAILED: ${failure}`);
console.log(failures.length === 0 ? "The soak run passed." : `The logs are in ${dir}.`);
// Libraries that have lost their cluster keep their timers.
Deno.exit(failures.length === 0 ? 0 : 1);
