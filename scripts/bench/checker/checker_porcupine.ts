// Compares the checker with Porcupine in alternating rounds, on the histories from Porcupine's
// tests and on one long generated history.

import {
  appendKv,
  appendKvWhole,
  casRegister,
  check,
  type Operation,
  parseHistory,
} from "../../../checker/mod.ts";
import { independentKeysHistory } from "./checker_histories.ts";
import { Porcupine, type PorcupineModel } from "./porcupine.ts";

export interface Comparison {
  readonly name: string;
  readonly ms: number;
  readonly porcupineMs: number;
}

const MODELS = { "jepsen": casRegister, "kv": appendKv, "kv-whole": appendKvWhole } as const;
/** Options that skip the counterexample, because Porcupine does not build one either. */
const VERDICT_ONLY = { counterexample: false };
/** Maximum number of warm-up checks per file, which let the JIT see every kind of history. */
const WARM_UP = 30;
const WARM_UP_MS = 200;
const ROUNDS = 20;
/** Target duration of one round of short checks. */
const ROUND_MS = 5;
/** Time per file after which no new round starts. */
const FILE_MS = 4000;
/** Number of operations in the long history. At 100,000, Porcupine needs over 20 GB. */
const LONG_COUNT = 20_000;

/** Returns each checker's best single-core time per file. Throws if the verdicts differ. */
export async function compareWithPorcupine(
  checkout: string,
  quick: boolean,
): Promise<readonly Comparison[]> {
  await using porcupine = await Porcupine.start(checkout);
  const rows: Comparison[] = [];
  for (const folder of ["jepsen", "kv"] as const) {
    const files = [...Deno.readDirSync(`${porcupine.folder}/test_data/${folder}`)]
      .map(({ name }) => `${porcupine.folder}/test_data/${folder}/${name}`)
      // One of the logs is empty.
      .filter((file) => Deno.statSync(file).size > 0).sort();
    for (const file of files) await warmUp(folder, file);
    for (const file of files) rows.push(await compare(porcupine, folder, file));
    if (folder === "jepsen" || quick) continue;
    // Porcupine's tests skip the larger files too, because they need many gigabytes without
    // partitioning.
    const whole = files.filter((file) => /\/c(01|10)-/.test(file));
    for (const file of whole) rows.push(await compare(porcupine, "kv-whole", file));
  }
  if (!quick) {
    const folder = await Deno.makeTempDir();
    try {
      const file = `${folder}/ten-keys-${LONG_COUNT}.txt`;
      await Deno.writeTextFile(file, toLog(independentKeysHistory(50, LONG_COUNT)));
      rows.push(await compare(porcupine, "kv", file));
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
  }
  return rows;
}

async function warmUp(model: PorcupineModel, file: string): Promise<void> {
  const { operations } = parseHistory(await Deno.readTextFile(file));
  const from = performance.now();
  for (let i = 0; i < WARM_UP && performance.now() - from < WARM_UP_MS; i++) {
    check(operations, MODELS[model](), VERDICT_ONLY);
  }
}

async function compare(
  porcupine: Porcupine,
  model: PorcupineModel,
  file: string,
): Promise<Comparison> {
  const { operations } = parseHistory(await Deno.readTextFile(file));
  const own = (count: number) => {
    let linearizable = false;
    const from = performance.now();
    for (let i = 0; i < count; i++) {
      linearizable = check(operations, MODELS[model](), VERDICT_ONLY).verdict === "linearizable";
    }
    return { ms: performance.now() - from, linearizable };
  };
  const theirs = (count: number) => porcupine.check(model, file, count);
  const startedAt = performance.now();
  const first = [own(1), await theirs(1)] as const;
  const name = `${file.split("/").at(-1)!.replace(/(-\w+)?\.\w+$/, "$1")}${
    model === "kv-whole" ? ", unpartitioned" : ""
  }`;
  if (first[0].linearizable !== first[1].linearizable) {
    throw new Error(`${name}: the checker and Porcupine disagree`);
  }
  let [ms, porcupineMs] = first.map((result) => result.ms) as [number, number];
  const countIn = (checkMs: number) => Math.max(1, Math.round(ROUND_MS / checkMs));
  for (let round = 0; round < ROUNDS && performance.now() - startedAt < FILE_MS; round++) {
    const [count, theirCount] = [countIn(ms), countIn(porcupineMs)];
    ms = Math.min(ms, own(count).ms / count);
    porcupineMs = Math.min(porcupineMs, (await theirs(theirCount)).ms / theirCount);
  }
  return { name, ms, porcupineMs };
}

/** Formats the history as a Porcupine key-value log. */
function toLog(history: readonly Operation[]): string {
  const events: (readonly [number, string])[] = [];
  for (const { process, call, return: end, input, output } of history) {
    const { f, key, value } = input as { f: string; key: string; value?: string };
    const line = (type: string, shown: unknown) =>
      `{:process ${process}, :type :${type}, :f :${f}, :key "${key}", :value ${
        typeof shown === "string" ? `"${shown}"` : "nil"
      }}\n`;
    events.push([call, line("invoke", value)]);
    if (typeof end === "number") events.push([end, line("ok", f === "get" ? output : value)]);
  }
  return events.sort(([a], [b]) => a - b).map(([, line]) => line).join("");
}
