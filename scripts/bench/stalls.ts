// Sends every Redis command and every HTTP route its most expensive inputs, and lists the longest
// event-loop stalls in CPU time. Fails if a node dies, an election takes place, or an input twice
// stalls a node beyond its bound (`stalls/bounds.ts`). A busy leader may hand over.
//
//   deno task bench stalls [--nodes 3] [--partitions 1] [--all] [--from N] [--seconds S] [REGEXP]
//
// REGEXP selects the inputs for which it matches `NAME: INPUT`. `--seconds` starts no input after
// that time, and prints the `--from` with which another run continues.
//
// An input with a size starts at the largest size that fits a request. The size is lowered while
// the node rejects the request for a limit; rejected attempts count, too.

import { parseArgs } from "node:util";
import { fileURLToPath } from "node:url";
import { clusterView, peakResidentBytes, TestCluster } from "../support/cluster.ts";
import { sleep } from "../support/wait.ts";
import { type HttpInput, httpInputs } from "./stalls/http_inputs.ts";
import { send } from "./stalls/redis_client.ts";
import { expand, FIXTURES, fixturesOf, largestSize, redisInputs } from "./stalls/redis_inputs.ts";
import { printTable, writeJson } from "./support/report.ts";
import { findBoundMs } from "./stalls/bounds.ts";
import { sumMetric } from "./support/metrics.ts";

/** The factors by which a size is lowered until it is accepted, and then raised again. */
const SHRINK_FACTOR = 0.25;
const REFINEMENTS = 2;
/** Redis errors that a smaller request may avoid. */
const LIMIT_ERROR = /limit|may |too (?:long|much|many|large)|out of range|EXECABORT/;
/** Commands that remove what their fixtures hold. */
const DESTRUCTIVE =
  /^(?:b?[lrz]m?pop|spop|smove|[hx]?del|getdel|unlink|[lsz]rem|[lx]trim|xack|xadd|rename|flush|xgroup|append|set(?:nx)?$|[sz]add|[lr]push|hsetnx|linsert|getset|DELETE)/;
/** Time for a new cluster to balance its leaders. */
const BALANCING_MS = 12_000;
const STREAM_MS = 1000;
const DEADLINE_MS = 40_000;

interface Row {
  readonly name: string;
  readonly input: string;
  /** The size at which the longest stall occurred. */
  readonly size: number;
  readonly stallMs: number;
  /** The stall of a second attempt at that size, if the first one was too long. */
  readonly repeatMs?: number;
  /** The largest size that the node accepted, or the last error. */
  readonly accepted: number | string;
}

/** Sends an input of one size. Resolves with the error, and whether a smaller size may help. */
type Attempt = (size: number) => Promise<{ error?: string; isLimit: boolean }>;

const { values: options, positionals: [filter = ""] } = parseArgs({
  args: Deno.args,
  allowPositionals: true,
  options: {
    nodes: { type: "string", default: "3" },
    partitions: { type: "string", default: "1" },
    all: { type: "boolean", default: false },
    from: { type: "string", default: "0" },
    seconds: { type: "string", default: "Infinity" },
  },
});
const selected = <T>(inputs: Map<string, readonly T[]>, labelOf: (input: T) => string) =>
  Array.from(inputs, ([name, all]) => {
    const own = all.filter((input) => new RegExp(filter).test(`${name}: ${labelOf(input)}`));
    return [name, own] as const;
  }).filter(([, own]) => own.length > 0);
const commands = selected(redisInputs(), (template) => template);
const routes = selected(httpInputs(), ({ label }) => label);

await using cluster = TestCluster.start({
  nodes: Number(options.nodes),
  partitions: Number(options.partitions),
  redis: true,
  flags: ["--memory-max", "512M"],
  main: [fileURLToPath(new URL("stalls/probed_node.ts", import.meta.url))],
});
await cluster.ready();
if (Number(options.partitions) > 1) await sleep(BALANCING_MS);
const node = await cluster.leader();
let failureCount = 0;
const rows: Row[] = [];
const loaded = new Set<string>();
let electionCount = await countElections();
// The stalls of starting a node belong to no input.
console.log(`Longest stall during startup: ${await takeStallMs()} ms`);

function fail(message: string): void {
  console.error(`FAILED ${message}`);
  failureCount++;
  Deno.exitCode = 1;
}

/** Returns the number of elections that no handover has started. Throws if a node has died. */
async function countElections(): Promise<number> {
  for (let attempt = 0; attempt < 30; attempt++) {
    const views = await Promise.all(cluster.nodes.map(({ http }) => clusterView(http)));
    if (views.every((view) => view !== undefined)) {
      const transferCount = await sumMetric(cluster.nodes, "transfers_won_total");
      return await sumMetric(cluster.nodes, "elections_won_total") - transferCount;
    }
    await sleep(200);
  }
  const logs = cluster.nodes.map(({ logFile }) => Deno.readTextFileSync(logFile).slice(-1000));
  throw new Error(`A node died after ${JSON.stringify(rows.at(-1))}:\n${logs.join("\n")}`);
}

/** Returns the longest stall of any node since the last call. */
async function takeStallMs(): Promise<number> {
  // A round trip to each node, and a pause in which the probes' timers run.
  await Promise.all(cluster.nodes.map(({ redis }) => send(redis.plain, [])));
  await sleep(5);
  return Math.round(Math.max(...cluster.nodes.flatMap(({ dataDir }) => {
    const stalls = Deno.readTextFileSync(`${dataDir}.stalls`).split("\n").map(Number);
    Deno.truncateSync(`${dataDir}.stalls`);
    return stalls;
  })));
}

function keyOf(fixture: string): string {
  return `@${fixture}`;
}

/** Removes the output of earlier inputs, and loads the fixtures that are missing. */
async function prepare(fixtures: readonly string[]): Promise<void> {
  await send(node.redis.plain, [["DEL", "out"]]);
  const missing = fixtures.filter((name) => !loaded.has(name));
  for (const name of missing) {
    const { load, size, batch, finish } = FIXTURES[name];
    const run = async (template: string, offset = 0) => {
      const requests = expand(template.replaceAll("@", keyOf(name)), batch, offset);
      const { error } = await send(node.redis.plain, requests);
      if (error !== undefined) throw new Error(`Cannot load fixture ${name}: ${error}`);
    };
    if (load.includes("@")) await run("DEL @");
    for (let offset = 0; offset < size; offset += batch) await run(load, offset);
    if (finish !== undefined) await run(finish);
    loaded.add(name);
  }
  if (missing.length > 0) await takeStallMs();
}

/** Awaits an attempt. A late attempt is a failure of its input, and the run continues. */
async function withDeadline(attempt: ReturnType<Attempt>, input: string): ReturnType<Attempt> {
  const late = Promise.withResolvers<Awaited<typeof attempt>>();
  const timer = setTimeout(() => {
    fail(`${input}: no reply within ${DEADLINE_MS} ms`);
    late.resolve({ error: "no reply", isLimit: false });
  }, DEADLINE_MS);
  try {
    return await Promise.race([attempt, late.promise]);
  } finally {
    clearTimeout(timer);
  }
}

/** Finds the largest size that the node accepts, and records the longest stall on the way. */
async function measure(
  name: string,
  input: string,
  fixtures: readonly string[],
  largest: number,
  attempt: Attempt,
): Promise<void> {
  const row = {
    name,
    input: input.slice(0, 60),
    size: largest,
    stallMs: 0,
    accepted: "" as number | string,
  };
  rows.push(row);
  const run = async (size: number) => {
    await prepare(fixtures);
    const { error, isLimit } = await withDeadline(attempt(size), `${name} ${row.input}`);
    const stallMs = await takeStallMs();
    if (error === undefined && DESTRUCTIVE.test(name)) {
      for (const fixture of name.startsWith("flush") ? [...loaded] : fixtures) {
        loaded.delete(fixture);
      }
    }
    return { error, isLimit, stallMs };
  };
  let [low, high] = [0, largest];
  for (let size = largest, refinements = 0; size > low && refinements <= REFINEMENTS;) {
    const { error, isLimit, stallMs } = await run(size);
    if (stallMs > row.stallMs) Object.assign(row, { size, stallMs });
    if (low === 0 || error === undefined) row.accepted = error?.slice(0, 50) ?? size;
    if (isLimit) high = size;
    else if (error !== undefined) break;
    else low = size;
    if (low > 0) refinements++;
    size = Math.floor(low > 0 ? Math.sqrt(low * high) : high * SHRINK_FACTOR);
  }
  // A full garbage collection or a snapshot may coincide with any input. An input fails only if its
  // stall repeats, and both figures are reported.
  const limitMs = findBoundMs(`${name}: ${input}`);
  if (row.stallMs >= limitMs) {
    const { stallMs: repeatMs } = await run(row.size);
    Object.assign(row, { repeatMs });
    if (repeatMs >= limitMs) fail(`${name} ${row.input}: ${row.stallMs}, ${repeatMs} ms`);
  }
  const before = electionCount;
  electionCount = await countElections();
  if (electionCount > before) fail(`${name} ${row.input}: an election took place`);
  const seconds = (performance.now() / 1000).toFixed(1);
  if (options.all) console.log([`${seconds} s`, ...Object.values(row)].join(" | "));
}

async function request(method: string, input: HttpInput, size: number): ReturnType<Attempt> {
  const response = await fetch(`http://${node.http}${input.target}`, {
    method,
    body: input.body?.(size),
    headers: {
      "content-type": "application/json",
      "pontoon-timeout-ms": "60000",
      ...input.headers,
    },
  });
  if (!response.ok) {
    const error = `${response.status} ${(await response.text()).match(/"detail":"(.*)/)?.[1]}`;
    if (response.status === 500) fail(`${method} ${input.label}: ${error}`);
    return { error, isLimit: response.status === 400 || response.status === 413 };
  }
  const isEndless = /watch|events|changes/.test(input.target);
  const signal = isEndless ? AbortSignal.timeout(STREAM_MS) : undefined;
  await response.body?.pipeTo(new WritableStream(), { signal }).catch(() => {});
  return { isLimit: false };
}

// Inputs that remove data go last, so that fixtures are loaded as rarely as possible.
const measurements: (() => Promise<void>)[] = [];
for (const isDestructive of [false, true]) {
  for (const [name, inputs] of routes) {
    if (DESTRUCTIVE.test(name) !== isDestructive) continue;
    for (const input of inputs) {
      const attempt = (size: number) => request(name.split(" ")[0], input, size);
      const { label, fixtures = [], largestSize = 1 } = input;
      measurements.push(() => measure(name, label, fixtures, largestSize, attempt));
    }
  }
  for (const [name, templates] of commands) {
    if (DESTRUCTIVE.test(name) !== isDestructive) continue;
    for (const template of templates) {
      const attempt = async (size: number) => {
        const { error } = await send(node.redis.plain, expand(template, size));
        return { error, isLimit: LIMIT_ERROR.test(error ?? "") };
      };
      measurements.push(() =>
        measure(name, template, fixturesOf(template), largestSize(template), attempt)
      );
    }
  }
}
for (let index = Number(options.from); index < measurements.length; index++) {
  if (performance.now() > Number(options.seconds) * 1000) {
    console.log(`Stopped before input ${index} of ${measurements.length}: pass --from ${index}`);
    break;
  }
  await measurements[index]();
}

const longest = rows.toSorted((a, b) => b.stallMs - a.stallMs);
printTable(longest.slice(0, 10).map((row) => ({ ...row })));
const peakBytes = Math.max(...cluster.nodes.map(({ process }) => peakResidentBytes(process!.pid)));
console.log(
  `${rows.length} inputs of ${commands.length} commands and ${routes.length} routes; ` +
    `peak resident memory ${Math.round(peakBytes / 2 ** 20)} MiB; ${failureCount} failures`,
);
writeJson("stalls", longest);
