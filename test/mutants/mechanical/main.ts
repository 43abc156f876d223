// Mechanical mutation testing (`deno task mutants:mechanical`). It samples mutants, records which
// tests and seeds each could affect, and runs only those, the cheapest first. Stryker does the
// same, but has no runner for Deno, so it would run every test for every mutant.

import { createHash } from "node:crypto";
import { cpSync, existsSync, rmSync } from "node:fs";
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { parseArgs } from "node:util";
import { findTestFiles, isSelected } from "../../../scripts/test/suites.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { readSources, ROOT } from "../../sim/reach/sources.ts";
import { runWorker } from "./run_worker.ts";
import { addSwitches, describeSite, findSites, overlaps, type Site } from "./sites.ts";
import { runsProductInProcess } from "./test_files.ts";
import type { Check, Report } from "./worker.ts";

const HELP = `Usage: deno task mutants:mechanical [options]

Flips a comparison, drops a statement or makes a condition constant at random places in src, and
prints the share that tests and seeds kill, by folder, with the survivors. Tests that start nodes as
processes do not take part. A second run with the same --out resumes the campaign, and tries new and
changed test files on the survivors.

  --count N         number of mutants                                      [100]
  --seed N          seed of the sample                                     [1]
  --folders A,B     folders of src to mutate        [store,node,http,redis,kv_connect,client]
  --cpu-seconds N   CPU time for the checks of one mutant in this run      [15]
  --tests A,B       record only the test files and themes whose name contains one of these
  --long            also use the test files of the long suite
  --jobs N          number of concurrent processes                         [1]
  --out DIR         directory of the campaign's state and tree             [out/mechanical]
  --help`;

const COPIED = ["src", "checker", "chaos", "test", "scripts", "docs", "deno.json", "deno.lock"];
/** Number of seeds that are recorded, by theme. */
const SEED_COUNTS = {
  "api-model": 12,
  "whole-api": 12,
  "whole-api-upgrade": 2,
  "sustained-load": 8,
  "contended-transactions": 6,
  tiering: 6,
  tools: 4,
  "everything-at-once": 3,
  "moves-under-elections": 3,
};
const FILES_TOGETHER_MAX = 12;
const RECORDING_CPU_MS_MAX = 90_000;
/** A check hangs if it needs this many times its recorded CPU time, plus the margin. */
const HANG_FACTOR = 5;
const HANG_MARGIN_MS = 10_000;
/** Estimated CPU time to load a test file. It keeps trivial tests from filling the plan. */
const LOAD_MS = 40;
/** Factor by which a test in the folder that mirrors the mutant's folder is preferred. */
const MIRROR_PREFERENCE = 5;

interface Trial {
  site: Site;
  /** The checks that passed with the mutant. */
  passed: string[];
  kill?: string;
}

interface State {
  readonly trials: Trial[];
  /** The passing checks of the unmutated tree, by test file or theme. */
  readonly recordings: Record<string, { readonly version: string; readonly reports: Report[] }>;
  cpuMs: number;
}

const { values: flags } = parseArgs({
  strict: true,
  options: {
    count: { type: "string", default: "100" },
    seed: { type: "string", default: "1" },
    folders: { type: "string", default: "store,node,http,redis,kv_connect,client" },
    "cpu-seconds": { type: "string", default: "15" },
    tests: { type: "string", default: "" },
    long: { type: "boolean", default: false },
    jobs: { type: "string", default: "1" },
    out: { type: "string", default: "out/mechanical" },
    help: { type: "boolean", default: false },
  },
});
const tree = resolve(flags.out, "tree");
const stateFile = resolve(flags.out, "state.json");

function positive(name: "count" | "seed" | "cpu-seconds" | "jobs"): number {
  const value = Number(flags[name]);
  if (Number.isSafeInteger(value) && value > 0) return value;
  throw new Error(`--${name} must be a positive integer: got ${flags[name]}`);
}

/** Draws each kind of mutation equally often, and its place uniformly. */
function sample(sources: ReadonlyMap<string, string>): Site[] {
  const folders = flags.folders.split(",").map((folder) => `src/${folder}/`);
  const all = [...sources]
    .filter(([file]) =>
      folders.some((folder) => file.startsWith(folder)) && !/\/examples\//.test(file)
    )
    .flatMap(([file, text]) => findSites(file, text));
  const kinds = [...Map.groupBy(all, ({ kind }) => kind).values()];
  const random = new SeededRandom(positive("seed"));
  const sites: Site[] = [];
  for (let draws = 0; sites.length < positive("count"); draws++) {
    if (draws >= all.length) throw new Error(`--folders ${flags.folders} has too few mutants`);
    const site = random.pick(kinds[sites.length % kinds.length]);
    if (!sites.some((other) => overlaps(site, other))) sites.push(site);
  }
  return sites;
}

/** Finds a site again after its file has changed. */
function relocate(site: Site, sources: ReadonlyMap<string, string>): Site | undefined {
  return findSites(site.file, sources.get(site.file) ?? "")
    .filter((other) => other.original === site.original && other.replacement === site.replacement)
    .sort((a, b) => Math.abs(a.start - site.start) - Math.abs(b.start - site.start))[0];
}

/** Copies the checkout, with a switch for each mutant that is alive. */
function buildTree({ trials }: State, sources: ReadonlyMap<string, string>): void {
  rmSync(tree, { recursive: true, force: true });
  for (const path of COPIED) cpSync(ROOT + path, `${tree}/${path}`, { recursive: true });
  const switches = pathToFileURL(`${tree}/test/mutants/mechanical/switches.ts`);
  const alive = [...trials.entries()].filter(([, { kill }]) => kill === undefined);
  for (const [file, own] of Map.groupBy(alive, ([, { site }]) => site.file)) {
    const sites = new Map<number, Site>();
    for (const [id, trial] of own) {
      const site = relocate(trial.site, sources);
      if (site !== undefined) sites.set(id, trial.site = site);
      else console.log(`no longer in the source: ${describeSite(trial.site)}`);
    }
    if (sites.size > 0) {
      const text = addSwitches(sources.get(file)!, sites);
      Deno.writeTextFileSync(`${tree}/${file}`, `import { $mutation } from "${switches}"; ${text}`);
    }
  }
}

function save(state: State): void {
  Deno.writeTextFileSync(`${stateFile}.tmp`, JSON.stringify(state));
  Deno.renameSync(`${stateFile}.tmp`, stateFile);
}

async function forEachConcurrently<T>(items: T[], run: (item: T) => Promise<void>): Promise<void> {
  const queue = items.values();
  await Promise.all(Array.from({ length: positive("jobs") }, async () => {
    for (const item of queue) await run(item);
  }));
}

function groupName(check: Check): string {
  return "file" in check ? check.file : check.theme;
}

function checkName(check: Check): string {
  return `${groupName(check)}: ${"file" in check ? check.name : `seed ${check.seed}`}`;
}

/** Runs the test files and themes that have no current recording, without a mutant. */
async function record(state: State): Promise<void> {
  const files = findTestFiles(pathToFileURL(`${tree}/`))
    .filter(runsProductInProcess)
    .filter((file) => flags.long || isSelected(file, "short"));
  const groups = [
    ...Object.entries(SEED_COUNTS).map(([theme, length]) => ({
      name: theme,
      version: `${length}`,
      checks: Array.from({ length }, (_, i): Check => ({ theme, seed: i + 1 })),
    })),
    ...files.map(({ path }) => ({
      name: path,
      version: createHash("sha1").update(Deno.readFileSync(`${tree}/${path}`)).digest("hex"),
      checks: [{ file: path }],
    })).sort((a, b) => a.name.localeCompare(b.name)),
  ].filter(({ name }) => flags.tests.split(",").some((filter) => name.includes(filter)))
    .filter(({ name, version }) => state.recordings[name]?.version !== version);
  const recordBatch = async (batch: typeof groups): Promise<void> => {
    const order = { checks: batch.flatMap(({ checks }) => checks) };
    const { reports, crash, cpuMs } = await runWorker(tree, order, () => RECORDING_CPU_MS_MAX);
    state.cpuMs += cpuMs;
    // After a crash, the group of the last report or the following one is at fault.
    const last = reports.at(-1)?.check;
    const reached = batch.findIndex(({ name }) => last !== undefined && name === groupName(last));
    const done = crash === undefined ? batch.length : Math.max(1, reached + 1);
    if (crash !== undefined) console.log(`left out at or after ${batch[done - 1].name}: ${crash}`);
    for (const { check, failure } of reports) {
      if (failure !== undefined) console.log(`left out ${checkName(check)}: ${failure}`);
    }
    for (const { name, version } of batch.slice(0, done)) {
      const own = reports.filter(({ check, failure }) => groupName(check) === name && !failure);
      state.recordings[name] = { version, reports: own };
      for (const trial of state.trials) {
        trial.passed = trial.passed.filter((check) => !check.startsWith(`${name}: `));
      }
    }
    save(state);
    if (done < batch.length) await recordBatch(batch.slice(done));
  };
  const batches = Map.groupBy(
    groups,
    ({ name }, i) => name in SEED_COUNTS ? name : Math.floor(i / FILES_TOGETHER_MAX),
  );
  await forEachConcurrently([...batches.values()], recordBatch);
}

/** Returns the checks that could kill a mutant and have not run with it. */
function listCandidates({ trials, recordings }: State, id: number): Report[] {
  const passed = new Set(trials[id].passed);
  return Object.values(recordings).flatMap(({ reports }) => reports)
    .filter(({ infected, check }) => infected.includes(id) && !passed.has(checkName(check)));
}

/** Selects checks for the CPU budget. Each further check of a file or theme counts for less. */
function plan(state: State, id: number): Report[] {
  const mirror = `test/${state.trials[id].site.file.split("/")[1]}/`;
  const groups = Map.groupBy(listCandidates(state, id), ({ check }) => groupName(check));
  const ranked = [...groups].flatMap(([name, reports]) => {
    const preference = name.startsWith(mirror) || !name.includes("/") ? MIRROR_PREFERENCE : 1;
    return reports.sort((a, b) => a.cpuMs - b.cpuMs)
      .map((report, i) => ({
        report,
        rank: (report.cpuMs + LOAD_MS) * Math.sqrt(i + 1) / preference,
      }));
  }).sort((a, b) => a.rank - b.rank);
  let leftMs = positive("cpu-seconds") * 1000;
  return ranked.map(({ report }) => report).filter(({ cpuMs }) => {
    if (leftMs <= 0) return false;
    leftMs -= cpuMs + LOAD_MS;
    return true;
  });
}

async function tryMutant(state: State, id: number): Promise<void> {
  const trial = state.trials[id];
  const planned = plan(state, id);
  if (planned.length === 0) return;
  for (let from = 0; from < planned.length && trial.kill === undefined;) {
    const rest = planned.slice(from);
    const order = { checks: rest.map(({ check }) => check), mutant: id };
    const cpuMsMax = (index: number) => HANG_FACTOR * (rest[index]?.cpuMs ?? 0) + HANG_MARGIN_MS;
    const { reports, crash, cpuMs } = await runWorker(tree, order, cpuMsMax);
    state.cpuMs += cpuMs;
    from += reports.length;
    for (const { check, failure } of reports) {
      if (failure === undefined) trial.passed.push(checkName(check));
      else trial.kill = `${checkName(check)}: ${failure}`;
    }
    // A timer of an earlier check can cause a crash, so only the crash of a first check counts.
    if (reports.length === 0) trial.kill = `${checkName(rest[0].check)}: ${crash}`;
  }
  save(state);
  console.log(`${trial.kill === undefined ? "SURVIVED" : "killed  "}  ${describeSite(trial.site)}`);
}

function printSummary(state: State): void {
  console.log("\nSurvivors:");
  for (const [id, { site, passed, kill }] of state.trials.entries()) {
    if (kill !== undefined) continue;
    const counts = `${passed.length} checks passed, ${listCandidates(state, id).length} not tried`;
    console.log(`  ${describeSite(site)} (${counts})`);
  }
  const folders = Map.groupBy(state.trials, ({ site }) => site.file.split("/")[1]);
  for (const [folder, trials] of [...folders, ["total", state.trials] as const]) {
    const killed = trials.filter(({ kill }) => kill !== undefined).length;
    const percent = Math.round(100 * killed / trials.length);
    console.log(`${folder.padEnd(12)}${killed} of ${trials.length} killed (${percent} %)`);
  }
  console.log(`${(state.cpuMs / 60_000).toFixed(1)} CPU minutes in all runs; see ${stateFile}`);
}

if (flags.help) console.log(HELP);
else {
  const sources = readSources();
  const state: State = existsSync(stateFile)
    ? JSON.parse(Deno.readTextFileSync(stateFile))
    : { trials: sample(sources).map((site) => ({ site, passed: [] })), recordings: {}, cpuMs: 0 };
  buildTree(state, sources);
  await record(state);
  // A resumed campaign starts with the mutants that have had the fewest checks.
  const alive = [...state.trials.keys()].filter((id) => state.trials[id].kill === undefined)
    .sort((a, b) => state.trials[a].passed.length - state.trials[b].passed.length);
  await forEachConcurrently(alive, (id) => tryMutant(state, id));
  printSummary(state);
}
