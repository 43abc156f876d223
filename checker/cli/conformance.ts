// Conformance runner. Checks every history listed in a folder's `verdicts.tsv` (columns: file,
// model, verdict) and compares the result with the expected verdict.

import { fileURLToPath, pathToFileURL } from "node:url";
import { check } from "../check.ts";
import { modelNamed, parseModelReference } from "../models/registry.ts";
import { readHistoryFile } from "./files.ts";

export interface ConformanceResult {
  readonly passed: number;
  readonly failures: readonly string[];
}

/**
 * Returns `conformance/histories/` under `PONTOON_SHARED`, or under `shared/` next to the
 * repository.
 */
export function defaultDataFolder(): URL {
  const shared = Deno.env.get("PONTOON_SHARED");
  const base = shared === undefined
    ? new URL("../../../shared/", import.meta.url)
    : pathToFileURL(`${shared}/`);
  return new URL("conformance/histories/", base);
}

/**
 * Checks all histories in `folder`.
 *
 * @throws Deno.errors.NotFound if `verdicts.tsv` is missing.
 */
export async function runConformance(folder: URL): Promise<ConformanceResult> {
  const table = await Deno.readTextFile(new URL("verdicts.tsv", folder));
  const failures: string[] = [];
  let passed = 0;
  for (const line of table.trim().split("\n").slice(1)) {
    const [file, model, expected] = line.split("\t");
    let got: string;
    try {
      const path = fileURLToPath(new URL(file!, folder));
      const { operations } = await readHistoryFile(path);
      got = check(operations, modelNamed(parseModelReference(model!)), {
        allowEmpty: true,
        minimize: "none",
        timeoutMs: 60_000,
      }).verdict;
    } catch (error) {
      got = (error as Error).message;
    }
    if (got === expected?.trim()) passed++;
    else failures.push(`${file}: expected ${expected}, got ${got}`);
  }
  return { passed, failures };
}

if (import.meta.main) {
  const at = Deno.args.indexOf("--data");
  const given = at >= 0 ? Deno.args[at + 1] : undefined;
  const folder = given === undefined
    ? defaultDataFolder()
    : pathToFileURL(`${await Deno.realPath(given)}/`);
  const { passed, failures } = await runConformance(folder);
  for (const failure of failures) console.log(failure);
  console.log(`${passed} passed, ${failures.length} failed`);
  Deno.exit(failures.length === 0 ? 0 : 1);
}
