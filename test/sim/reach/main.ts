// `deno task sim:reach` runs a simulator campaign under V8's block coverage and prints the line
// coverage of `src/` by folder. `--unreached FOLDER` also lists the lines that no seed ran, and
// `--keep DIRECTORY` accumulates coverage over several runs of the same source. All other
// arguments go to `deno task sim`, which reports failing seeds and determines the exit code.

import { fileURLToPath } from "node:url";
import { simArguments } from "../launch.ts";

const ROOT = fileURLToPath(new URL("../../../", import.meta.url));
const BACKUP_AND_MIGRATION =
  /^src\/(backup\/|http\/backup\/|cli\/(backup|follow|import)\/|cli\/commands\/(backup|export))/;

/** Whether each line of a file ran, by line number. */
type Lines = Map<number, boolean>;

/** Removes the option `name` from `args` and returns its value. */
function takeOption(args: string[], name: string): string | undefined {
  const at = args.indexOf(name);
  if (at < 0) return undefined;
  const [, value] = args.splice(at, 2);
  if (value === undefined) throw new Error(`Cannot parse ${name}: it needs a value`);
  return value;
}

function* listSources(folder: string): Generator<string> {
  for (const { name, isDirectory } of Deno.readDirSync(ROOT + folder)) {
    if (isDirectory) yield* listSources(`${folder}/${name}`);
    else if (/(?<!\.generated)\.ts$/.test(name)) yield `${folder}/${name}`;
  }
}

/** Returns the code lines of a file that no run loaded. A file with only types has none. */
function readUnloaded(path: string): Lines {
  const text = Deno.readTextFileSync(ROOT + path);
  const lines: Lines = new Map();
  if (!/^(export )?(async |abstract )?(const|let|function|class)\b/m.test(text)) return lines;
  text.split("\n").forEach((line, i) => {
    if (!/^\s*($|\/\/|\/?\*)/.test(line)) lines.set(i + 1, false);
  });
  return lines;
}

async function readCoverage(directory: string): Promise<Map<string, Lines>> {
  const { success, stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["coverage", "--lcov", `--include=${RegExp.escape(`${ROOT}src/`)}`, directory],
    cwd: ROOT,
    stderr: "inherit",
  }).output();
  if (!success) throw new Error(`Cannot read the coverage in ${directory}`);
  const loaded = new Map<string, Lines>();
  for (const record of new TextDecoder().decode(stdout).split("end_of_record")) {
    const path = /^SF:(.*)$/m.exec(record)?.[1].slice(ROOT.length);
    if (path === undefined) continue;
    const counts = [...record.matchAll(/^DA:(\d+),(\d+)/gm)];
    loaded.set(path, new Map(counts.map(([, line, count]) => [Number(line), count !== "0"])));
  }
  const paths = [...listSources("src")].sort();
  return new Map(paths.map((path) => [path, loaded.get(path) ?? readUnloaded(path)]));
}

function printTable(files: Map<string, Lines>): void {
  const folders = new Set([...files.keys()].flatMap((path) => /^src\/\w+\//.exec(path) ?? []));
  const rows: [string, RegExp][] = [
    ...[...folders].map((folder): [string, RegExp] => [folder, new RegExp(`^${folder}`)]),
    ["backup and migration", BACKUP_AND_MIGRATION],
    ["total", /^/],
  ];
  for (const [name, pattern] of rows) {
    const lines = [...files].flatMap(([path, own]) => pattern.test(path) ? [...own.values()] : []);
    const reached = lines.filter(Boolean).length;
    const percent = (100 * reached / Math.max(1, lines.length)).toFixed(1);
    console.log(`${name.padEnd(22)}${percent.padStart(6)} %  ${reached} of ${lines.length} lines`);
  }
}

function printUnreached(files: Map<string, Lines>, folder: string): void {
  const prefix = folder.startsWith("src/") ? folder : `src/${folder}`;
  for (const [path, lines] of files) {
    if (!path.startsWith(prefix)) continue;
    const ranges: number[][] = [];
    let isInRange = false;
    for (const [line, isReached] of lines) {
      if (!isReached && isInRange) ranges.at(-1)![1] = line;
      else if (!isReached) ranges.push([line]);
      isInRange = !isReached;
    }
    if (ranges.length > 0) console.log(`${path}: ${ranges.map((r) => r.join("-")).join(" ")}`);
  }
}

const args = [...Deno.args];
const unreached = takeOption(args, "--unreached");
const kept = takeOption(args, "--keep");
const directory = kept ?? Deno.makeTempDirSync({ prefix: "pontoon-reach-" });
try {
  const { code } = await new Deno.Command(Deno.execPath(), {
    args: [...simArguments(ROOT, "test/sim/main.ts"), ...args],
    cwd: ROOT,
    env: { DENO_COVERAGE_DIR: directory },
  }).spawn().status;
  Deno.exitCode = code;
  const files = await readCoverage(directory);
  printTable(files);
  if (unreached !== undefined) printUnreached(files, unreached);
} finally {
  if (kept === undefined) Deno.removeSync(directory, { recursive: true });
}
