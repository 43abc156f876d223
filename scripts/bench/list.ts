// `deno task bench [NAME [FLAG…]]`: runs a benchmark, or lists all benchmarks with what they
// measure. A benchmark is a row of `catalogue.ts`, or else a script in this folder.

import { fileURLToPath } from "node:url";
import { bypassProxy } from "../../src/bypass_proxy.ts";
import { lockFlag } from "../support/lock_file.ts";
import { CATALOGUE } from "./catalogue.ts";
import { printTable } from "./support/report.ts";

const EXIT_USAGE = 64;
const FOLDER = new URL("./", import.meta.url);

interface Benchmark {
  readonly name: string;
  readonly measures: string;
  /** The arguments of `deno` that run the benchmark. */
  readonly args: readonly string[];
}

/** Returns the first sentence of the comment with which a script begins. */
function readSummary(script: URL): string {
  const header = Deno.readTextFileSync(script).match(/^(\/\/.*\n)*/)![0];
  return header.replace(/\s*^\/\/\s*/gm, " ").trim().split(/[.:](?:\s|$)/)[0];
}

function findBenchmarks(): Benchmark[] {
  const rows = Object.entries(CATALOGUE);
  const found = rows.map(([name, { script, measures, flags = "-A" }]): Benchmark => {
    const lock = flags.includes("--no-lock") ? [] : [lockFlag()];
    const args = ["run", ...lock, ...flags.split(" "), fileURLToPath(new URL(script, FOLDER))];
    return { name, measures, args };
  });
  const listed = new Set(["list.ts", "catalogue.ts", ...rows.map(([, { script }]) => script)]);
  for (const { name: file, isFile } of Deno.readDirSync(FOLDER)) {
    if (!isFile || !file.endsWith(".ts") || listed.has(file)) continue;
    const script = new URL(file, FOLDER);
    const name = file.slice(0, -".ts".length).replaceAll("_", "-");
    // A package that a benchmark imports at run time must stay out of the lock file.
    const args = ["run", "-A", "--no-lock", fileURLToPath(script)];
    found.push({ name, measures: readSummary(script), args });
  }
  return found.sort((a, b) => a.name.localeCompare(b.name));
}

async function main([name, ...flags]: readonly string[]): Promise<number> {
  const benchmarks = findBenchmarks();
  if (name === undefined || name.startsWith("-")) {
    printTable(
      benchmarks.map(({ name, measures }) => ({ task: `deno task bench ${name}`, measures })),
    );
    return 0;
  }
  const benchmark = benchmarks.find((candidate) => candidate.name === name.replaceAll("_", "-"));
  if (benchmark === undefined) {
    console.error(`Cannot find the benchmark "${name}": deno task bench lists them all`);
    return EXIT_USAGE;
  }
  const child = new Deno.Command(Deno.execPath(), { args: [...benchmark.args, ...flags] }).spawn();
  // The benchmark has nodes to stop, so this process waits for it. Ctrl-C reaches both processes.
  Deno.addSignalListener("SIGINT", () => {});
  if (Deno.build.os !== "windows") Deno.addSignalListener("SIGTERM", () => child.kill("SIGTERM"));
  return (await child.status).code;
}

bypassProxy();
Deno.exit(await main(Deno.args));
