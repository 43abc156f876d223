// An append-only journal of test results, from which an interrupted run resumes. A result counts
// only for the tree and the settings that produced it.

import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { DURATIONS_PATH } from "./durations.ts";
import type { FileResult } from "./run_file.ts";
import { listFiles, TEST_ROOTS } from "./suites.ts";

/** Everything that tests read. A checkout can also hold data directories and reports. */
const INPUTS = [
  ...TEST_ROOTS,
  "scripts",
  "docs",
  ".ci",
  ".github",
  "README.md",
  "deno.json",
  "deno.lock",
  "package.json",
];

/** Returns a digest of the tree's content, the version of Deno and `settings`. */
export function digestRun(root: URL, settings: unknown): string {
  const hash = createHash("sha256").update(JSON.stringify([Deno.version.deno, settings]));
  for (const path of listFiles(root, INPUTS)) {
    if (path === DURATIONS_PATH) continue;
    const bytes = Deno.readFileSync(fileURLToPath(root) + path);
    hash.update(`${path} ${bytes.length}\n`).update(bytes);
  }
  return hash.digest("hex").slice(0, 16);
}

export class Journal {
  readonly #file: URL;

  /** @param folder the folder of all journals, ending with a slash */
  constructor(folder: URL, digest: string) {
    Deno.mkdirSync(folder, { recursive: true });
    this.#file = new URL(`${digest}.ndjson`, folder);
  }

  append(results: readonly FileResult[]): void {
    const text = JSON.stringify(results, (name, value) => name === "output" ? "" : value);
    // The line break comes first, so that a torn line does not spoil the next one.
    Deno.writeTextFileSync(this.#file, `\n${text}`, { append: true });
  }

  /** Returns the results of the files whose last run passed and lacked no program, by path. */
  readPasses(): Map<string, FileResult> {
    const passes = new Map<string, FileResult>();
    const lines = existsSync(this.#file) ? Deno.readTextFileSync(this.#file).split("\n") : [];
    for (const result of lines.flatMap(parseLine)) {
      if (result.failed === 0 && result.needs.length === 0) passes.set(result.path, result);
      else passes.delete(result.path);
    }
    return passes;
  }
}

function parseLine(line: string): FileResult[] {
  try {
    return JSON.parse(line);
  } catch {
    // An interruption has torn the line, so its files run again.
    return [];
  }
}
