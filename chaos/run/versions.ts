// Describes what a run tests, for its report: the code of the system and of the workloads by their
// hashes, Pontoon's version and Git commit, the operating system and the CPU count.

import { createHash } from "node:crypto";
import { createReadStream, existsSync, statSync } from "node:fs";
import { readdir, readFile } from "node:fs/promises";
import { resolve } from "node:path";
import type { RunResults } from "../check/run_record.ts";
import type { RunOptions } from "../options.ts";
import { findTraits, isModulePath } from "../systems/capabilities.ts";
import { ROOT } from "../systems/deno_command.ts";
import { userFolder } from "../systems/program/command.ts";
import { programFile } from "../systems/program/program_file.ts";
import { shellSplit } from "../systems/program/shell_split.ts";
import { traceModule } from "../workloads/module/provenance.ts";

/** The arguments that are code. Any other file may be a log or a database, which a run changes. */
const SCRIPT = /\.([cm]?[jt]s|py|rb|sh|pl|php|lua|exs|clj|go|java|jar|dll|wasm)$/;

/** The hashes of programs, by their path, size and time of change. A program can be large. */
const hashes = new Map<string, string>();

/** Returns `git describe --dirty` for this checkout, or undefined outside a repository. */
async function commit(): Promise<string | undefined> {
  // Git would describe the project in which the package is installed.
  if (!existsSync(`${ROOT}.git`)) return undefined;
  try {
    const { success, stdout } = await new Deno.Command("git", {
      args: ["-C", ROOT, "describe", "--always", "--dirty", "--abbrev=10"],
      stdout: "piped",
      stderr: "null",
    }).output();
    return success ? new TextDecoder().decode(stdout).trim() : undefined;
  } catch {
    // Git is not installed.
    return undefined;
  }
}

async function describeEnvironment(): Promise<Record<string, string>> {
  const known = await commit();
  return {
    pontoon: JSON.parse(await Deno.readTextFile(`${ROOT}package.json`)).version,
    ...(known === undefined ? {} : { commit: known }),
    os: `${Deno.build.os} ${Deno.osRelease()} ${Deno.build.arch}`,
    cores: String(navigator.hardwareConcurrency),
  };
}

/** Returns the hash of each of a system module's files, and the version of each of its libraries. */
async function describeSystemModule(path: string): Promise<Record<string, string>> {
  const { files, libraries } = await traceModule(path);
  const hashes = files.map(({ file, sha256 }) => [file, `sha256:${sha256}`]);
  return { ...Object.fromEntries(hashes), ...libraries };
}

async function hashProgram(path: string): Promise<string> {
  const { size, ctimeMs } = statSync(path);
  const key = `${path} ${size} ${ctimeMs}`;
  if (!hashes.has(key)) {
    const hash = createHash("sha256");
    for await (const chunk of createReadStream(path)) hash.update(chunk);
    hashes.set(key, `sha256:${hash.digest("hex")}`);
  }
  return hashes.get(key)!;
}

/** Returns the hash of a command's program, and of each script or program among its arguments. */
async function describeCommand(command: string): Promise<Record<string, string>> {
  const { words } = shellSplit(command, (name) => Deno.env.get(name) ?? `$${name}`);
  const found: Record<string, string> = {};
  // An argument may be the script of `sh -c`.
  for (const word of new Set(words.flatMap((word) => [word, ...word.split(/[\s;&|"']+/)]))) {
    try {
      const path = word === words[0]
        ? programFile(word, userFolder())
        : resolve(userFolder(), word);
      const stats = statSync(path);
      const isCode = SCRIPT.test(word) || (stats.mode & 0o111) !== 0;
      if (stats.isFile() && isCode) found[word] = await hashProgram(path);
    } catch {
      // The word names no readable file. The start of the system reports a missing program.
    }
  }
  return found;
}

/** Returns one hash of Pontoon's source, because neither a package nor an edit has a commit. */
async function hashSource(): Promise<string> {
  const hash = createHash("sha256");
  const files = await readdir(`${ROOT}src`, { recursive: true });
  for (const file of files.filter((name) => /(^|[\\/])\w[\w.-]*\.(ts|json)$/.test(name)).sort()) {
    hash.update(`${file}\0`).update(await readFile(`${ROOT}src/${file}`));
  }
  return `sha256:${hash.digest("hex")}`;
}

/** Returns whether the nodes of `system` run this installation's source. */
export function runsOwnSource(system: string): boolean {
  return findTraits(system).source === "built-in" && system.startsWith("pontoon");
}

async function describeSystemCode({ system, hosts }: RunOptions): Promise<Record<string, string>> {
  if (runsOwnSource(system)) return { "src/": await hashSource() };
  if (isModulePath(system)) return isPresent(system) ? await describeSystemModule(system) : {};
  const [, command] = /^(?:cmd|maelstrom):(.*)/s.exec(system) ?? [];
  // With `--hosts`, the program is on the hosts.
  return command === undefined || hosts !== undefined ? {} : await describeCommand(command);
}

function isPresent(module: string): boolean {
  return existsSync(resolve(userFolder(), module));
}

/** Describes the code that a run with `options` would test now. It leaves out missing files. */
export async function describeCode(
  options: RunOptions,
): Promise<Required<Pick<RunResults, "versions" | "workloads">>> {
  const { workload, mutant, includesSource } = options;
  const modules = workload.split("+").filter(isModulePath).filter(isPresent);
  return {
    versions: {
      ...await describeSystemCode(options),
      ...await describeEnvironment(),
      ...mutant && { mutant },
    },
    workloads: await Promise.all(modules.map((path) => traceModule(path, includesSource))),
  };
}
