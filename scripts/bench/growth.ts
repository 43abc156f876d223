// Finds requests whose cost grows with state that they do not touch. Every Redis command and HTTP
// route runs on clusters of 1, 10 and 100 times the size along each axis. The benchmark fails if
// the CPU time or the logged bytes grow faster than `growth/complexity.ts` allows, or if only a
// larger cluster rejects the request, other than for a documented limit on its response.
//
//   deno task bench growth [keys|members|consumers|listeners|partitions …] [--only REGEXP]
//     [--nodes 1] [--all]
//
// `--only` selects inputs, and `--all` prints each result as it is measured. It needs Linux.

import { AXES, type Axis, BASE_SIZES, FACTORS } from "./growth/axes.ts";
import { acceptLimit, findExcess, mayBeLinear } from "./growth/complexity.ts";
import { type Input, isConsuming, listInputs } from "./growth/inputs.ts";
import { type Sample, Subject } from "./growth/subject.ts";
import { partsAndFlags } from "./support/flags.ts";
import { printTable, writeJson } from "./support/report.ts";

/** Number of requests in a sample of a cheap input, which share the cost of their connection. */
const REQUESTS_PER_SAMPLE = 5;
/** The number of samples in each round. An input fails only if all rounds together show an excess. */
const ROUNDS: readonly number[] = [1, 2, 6];

const flags = partsAndFlags(
  `usage: deno task bench growth [${AXES.join("|")} …] [--only REGEXP] [--nodes N] [--all]`,
  AXES,
  { only: "", nodes: 1, all: false },
);

/**
 * Returns a low cost among the samples, because compilation and garbage collection only add. The
 * lowest CPU time may lack a time slice that the kernel had not counted yet.
 */
function findLowCost(samples: readonly Sample[]): Sample {
  const timesUs = samples.map(({ cpuUs }) => cpuUs).sort((a, b) => a - b);
  return {
    cpuUs: timesUs[Math.ceil((timesUs.length - 1) / 4)],
    loggedBytes: Math.min(...samples.map(({ loggedBytes }) => loggedBytes)),
    error: samples[0].error,
  };
}

async function measure(subjects: readonly Subject[], axis: Axis, input: Input) {
  const isLinear = mayBeLinear(input.label, axis);
  const isOnce = isConsuming(input);
  const count = isLinear || isOnce ? 1 : REQUESTS_PER_SAMPLE;
  const samples = subjects.map((): Sample[] => []);
  const addSamples = (sampleCount: number) =>
    Promise.all(subjects.map(async (subject, size) => {
      for (let i = 0; i < sampleCount; i++) {
        if (i === 0 || isOnce) await subject.prepare();
        samples[size].push(await subject.sample(input, count));
      }
    }));
  // A first run includes compilation, which would hide the growth of the request's own cost.
  if (!isOnce) await addSamples(2);
  let excess: string | undefined;
  for (const sampleCount of isOnce ? [1, 2] : ROUNDS) {
    await addSamples(sampleCount);
    excess = findExcess(samples.map((own) => acceptLimit(input.label, findLowCost(own))), isLinear);
    if (excess === undefined) break;
  }
  const costs = samples.map(findLowCost);
  return {
    axis,
    input: input.label.slice(0, 70),
    allowed: isLinear ? "linear" : "flat",
    "CPU µs": costs.map(({ cpuUs }) => Math.round(cpuUs)).join(" → "),
    "logged bytes": costs.map(({ loggedBytes }) => Math.round(loggedBytes)).join(" → "),
    "grows too fast": excess,
    "error at the largest size": costs[2].error?.slice(0, 50),
  };
}

const selection = new RegExp(flags.only ?? "");
// Inputs that remove data go last, so that the others find their fixtures whole.
const inputs = listInputs().filter(({ label }) => selection.test(label))
  .sort((a, b) => Number(isConsuming(a)) - Number(isConsuming(b)));
const rows = [];
for (const axis of flags.parts as readonly Axis[]) {
  await using stack = new AsyncDisposableStack();
  const subjects = FACTORS.map((factor) =>
    stack.use(new Subject({ ...BASE_SIZES, [axis]: factor * BASE_SIZES[axis] }, flags.nodes))
  );
  await Promise.all(subjects.map((subject) => subject.open()));
  for (const input of inputs) {
    const row = await measure(subjects, axis, input);
    rows.push(row);
    const seconds = (performance.now() / 1000).toFixed(1);
    if (flags.all) console.log([`${seconds} s`, ...Object.values(row)].join(" | "));
  }
}
const failed = rows.filter((row) => row["grows too fast"] !== undefined);
printTable(failed);
console.log(`${inputs.length} inputs on ${flags.parts.length} axes; ${failed.length} failures`);
writeJson("growth", rows);
Deno.exitCode = failed.length > 0 ? 1 : 0;
