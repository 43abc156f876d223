// Lists the checker's model for each history of a run, so that `deno task check DIR` needs no flags.

import { forbids } from "../../checker/mod.ts";
import { nameLauncher } from "../base/launcher.ts";
import type { Recheck, RunRecord } from "../check/run_record.ts";
import { type RunOptions, shellQuote, shortWorkloadName } from "../options.ts";
import { isModulePath } from "../systems/capabilities.ts";
import { parseModel } from "../workloads/weak_consistency.ts";

/** The checker's model and the history's format, by workload. The other workloads have no model. */
const MODELS: Readonly<Record<string, readonly [model: string, format: "ndjson" | "edn"]>> = {
  "register": ["kv", "ndjson"],
  "cas-register": ["kv", "ndjson"],
  "kv": ["kv", "ndjson"],
  "durability": ["kv", "ndjson"],
  "watch": ["kv", "ndjson"],
  "ttl": ["kv", "ndjson"],
  "append": ["append-kv", "ndjson"],
  "bank": ["kv-txn", "ndjson"],
  "set": ["set", "edn"],
  "counter": ["counter", "edn"],
  "queue": ["total-queue", "edn"],
  "txn": ["rw-register", "edn"],
  "list-append": ["list-append", "edn"],
  "lin-kv": ["cas-register", "edn"],
};

export function listRechecks(
  { options, calls, finalReads }: Pick<RunRecord, "options" | "calls" | "finalReads">,
): Recheck[] {
  const workloads = options.workload.split("+");
  return workloads.flatMap((workload): Recheck[] => {
    const stem = `history${workloads.length > 1 ? `-${shortWorkloadName(workload)}` : ""}`;
    if (isModulePath(workload)) return [{ history: `${stem}.ndjson`, workload, ...finalReads }];
    const [model, format] = MODELS[workload] ?? [];
    if (model === undefined) return [];
    const history = `${stem}.${format}`;
    if (options.consistency === undefined) return [{ history, model }];
    // Only the transactional models take a consistency model.
    if (workload === "register") return [];
    const consistency = parseModel(options.consistency)!;
    // An emulated append rewrites its list, so a permitted lost update would look like an anomaly.
    const isEmulated = workload === "list-append" &&
      calls.some(({ input }) => "group" in Object(input));
    return isEmulated && !forbids(consistency, "lost-update")
      ? []
      : [{ history, model, consistency }];
  });
}

/** Returns the command that checks the histories in `dir` again. */
export function formatRecheckCommand(dir: string, { workload }: RunOptions): string {
  const modules = workload.split("+").filter(isModulePath).map(shellQuote).join("+");
  return `${nameLauncher()} check ${shellQuote(dir)}${
    modules === "" ? "" : ` --workload ${modules}`
  }`;
}
