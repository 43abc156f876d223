// Compares the code that a campaign's runs have tested, by the hashes and versions in their reports.
// A step that held says nothing about other code.

import type { RunResults } from "../check/run_record.ts";
import { describeCode, runsOwnSource } from "../run/versions.ts";
import { type Campaign, listFinished } from "./campaign.ts";

/** Returns the hash or the version of each part of a run's system and workloads, by its name. */
function identifyCode(
  { options, versions, workloads = [] }: Pick<RunResults, "options" | "versions" | "workloads">,
): Map<string, string> {
  // For another system, Pontoon is only the runner.
  const ignored = ["os", "cores", ...runsOwnSource(options.system) ? [] : ["pontoon", "commit"]];
  return new Map([
    ...Object.entries(versions).filter(([name]) => !ignored.includes(name)),
    ...workloads.flatMap(({ files, libraries }): [string, string][] => [
      ...files.map(({ file, sha256 }): [string, string] => [file, `sha256:${sha256}`]),
      // Two workloads may use different versions of one library.
      ...Object.entries(libraries).map(([name, version]): [string, string] => [
        `${name} (of ${files[0]?.file})`,
        version,
      ]),
    ]),
  ]);
}

/** Returns the names of the parts that differ between the finished runs. */
export function listChangesBetweenRuns(campaign: Campaign): string[] {
  const parts = listFinished(campaign).flatMap(({ results }) => [...identifyCode(results)]);
  return [...Map.groupBy(parts, ([name]) => name)]
    // Work elsewhere in the checkout changes the commit. The hash of the source decides.
    .filter(([name, all]) => name !== "commit" && all.some(([, id]) => id !== all[0]![1]))
    .map(([name]) => name);
}

/** Returns the names of the parts that have changed or gone since the finished runs. */
export async function listChangesSinceRuns(campaign: Campaign): Promise<string[]> {
  const changed = new Set<string>();
  const byWorkload = Map.groupBy(listFinished(campaign), ({ options }) => options.workload);
  for (const runs of byWorkload.values()) {
    const { options } = runs[0]!;
    const present = identifyCode({ options, ...await describeCode(options) });
    for (const [name, id] of runs.flatMap(({ results }) => [...identifyCode(results)])) {
      // Only a run learns the version of an installed system, such as etcd.
      const isComparable = present.has(name) || id.startsWith("sha256:");
      if (isComparable && present.get(name) !== id) changed.add(name);
    }
  }
  return [...changed];
}
