// Benchmarks the linearizability checker on synthetic histories of a million operations, in memory
// and end to end from an NDJSON file. With `--porcupine`, which takes a checkout, it also compares
// the checker with Porcupine on the histories from Porcupine's tests.
//
//   deno task bench checker [--porcupine DIR] [--quick]

import { check, kv, type Operation, register, type Verdict } from "../../../checker/mod.ts";
import { readHistoryFile } from "../../../checker/cli/files.ts";
import { ownCpuMs } from "../support/measure.ts";
import { readFlags } from "../support/flags.ts";
import { kvHistory, registerHistory, toNdjson } from "./checker_histories.ts";
import { compareWithPorcupine, type Comparison } from "./checker_porcupine.ts";

interface Row {
  readonly name: string;
  readonly ms: number;
  readonly limitMs: number;
  readonly note: string;
}

/** Returns the lowest CPU time in milliseconds of `runs` runs, after one warm-up run. */
function best(run: () => unknown, runs: number): number {
  run();
  let least = Infinity;
  for (let i = 0; i < runs; i++) {
    const from = ownCpuMs();
    run();
    least = Math.min(least, ownCpuMs() - from);
  }
  return least;
}

function expectVerdict(verdict: Verdict, expected: Verdict["verdict"]): void {
  if (verdict.verdict !== expected) {
    throw new Error(`expected ${expected}, got ${verdict.verdict}: ${verdict.reason ?? ""}`);
  }
}

const { porcupine, quick } = readFlags({ porcupine: "", quick: false });
// Run this first, so that the JIT has seen only these histories, as in a program that checks one
// kind.
if (porcupine !== undefined) showComparisons(await compareWithPorcupine(porcupine, quick));

const rows: Row[] = [];
if (!quick) {
  const runs = 3;
  const folder = Deno.makeTempDirSync();
  try {
    // Run this first, so that without `--porcupine` the resident memory reflects only this history.
    const keyed = kvHistory(1_000_000, 100, 1000, 0.02);
    rows.push({
      name: "kv 1M",
      ms: best(() => expectVerdict(check(keyed, kv()), "linearizable"), runs),
      limitMs: 10_000,
      note: `1,000 keys, ${Math.round(Deno.memoryUsage().rss / 1e6)} MB resident`,
    });
    rows.push(await fromFile("kv 1M, file", keyed, kv(), 12_000, folder));
    const plain = registerHistory(1_000_000, 100, 0.05);
    rows.push({
      name: "register 1M",
      ms: best(() => expectVerdict(check(plain, register(0)), "linearizable"), runs),
      limitMs: 2000,
      note: "100 processes, 5% unknown, distinct values",
    });
    rows.push(await fromFile("register 1M, file", plain, register(0), 4000, folder));
    rows.push(...fewValues());
  } finally {
    Deno.removeSync(folder, { recursive: true });
  }
}

/**
 * Measures registers that cycle through ten values. No fast path applies, and some cases stay
 * undecided.
 */
function fewValues(): Row[] {
  return [10, 30, 100].flatMap((processes) =>
    [0, 0.01, 0.05].map((unknownShare): Row => {
      const history = registerHistory(100_000, processes, unknownShare, 10);
      const from = ownCpuMs();
      const { verdict } = check(history, register(0), { stepsMax: 50_000_000 });
      return {
        name: "register 100k, ten values",
        ms: ownCpuMs() - from,
        limitMs: Infinity,
        note: `${processes} processes, ${100 * unknownShare}% unknown: ${
          verdict === "unknown" ? "not decided" : verdict
        }`,
      };
    })
  );
}

async function fromFile(
  name: string,
  history: readonly Operation[],
  model: Parameters<typeof check>[1],
  limitMs: number,
  folder: string,
): Promise<Row> {
  const path = `${folder}/history.ndjson`;
  await toNdjson(history, path);
  let ms = Infinity;
  for (let i = 0; i < 2; i++) {
    const from = ownCpuMs();
    const { operations } = await readHistoryFile(path);
    expectVerdict(check(operations, model), "linearizable");
    ms = Math.min(ms, ownCpuMs() - from);
  }
  return { name, ms, limitMs, note: `NDJSON, ${Math.round(Deno.statSync(path).size / 1e6)} MB` };
}

/**
 * Prints the comparison. The etcd logs are summed in one row, and listed only if Porcupine is
 * faster.
 */
function showComparisons(compared: readonly Comparison[]): void {
  const times = ({ ms, porcupineMs }: Comparison) =>
    `${ms.toFixed(3)} | ${porcupineMs.toFixed(3)} | ${(porcupineMs / ms).toFixed(1)} |`;
  const slower = compared.filter(({ ms, porcupineMs }) => ms > porcupineMs);
  const logs = compared.filter(({ name }) => name.startsWith("etcd_"));
  const sum = (of: (row: Comparison) => number) => logs.reduce((total, row) => total + of(row), 0);
  console.log("| history | ms | Porcupine ms | speedup |\n| --- | ---: | ---: | ---: |");
  const all = { name: "", ms: sum(({ ms }) => ms), porcupineMs: sum((row) => row.porcupineMs) };
  console.log(`| ${logs.length} etcd logs, total | ${times(all)}`);
  for (const row of compared) {
    if (!logs.includes(row) || slower.includes(row)) console.log(`| ${row.name} | ${times(row)}`);
  }
  console.log(`Porcupine is faster on ${slower.length} of ${compared.length}.\n`);
}

if (rows.length > 0) {
  console.log("| history | ms | limit | | note |\n| --- | ---: | ---: | --- | --- |");
}
for (const { name, ms, limitMs, note } of rows) {
  const met = ms <= limitMs ? "met" : "MISSED";
  console.log(
    `| ${name} | ${ms.toFixed(ms < 10 ? 2 : 0)} | ${
      limitMs === Infinity ? "none" : limitMs.toFixed(0)
    } | ${met} | ${note} |`,
  );
}
if (rows.some(({ ms, limitMs }) => ms > limitMs)) Deno.exit(1);
