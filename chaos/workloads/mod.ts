// Registry of the workloads.

import type { Feature, Workload } from "../types.ts";
import { MAELSTROM_WORKLOADS } from "../maelstrom/workloads/mod.ts";
import { apiWorkload } from "./api.ts";
import { appendWorkload } from "./append.ts";
import { bankWorkload } from "./bank.ts";
import { combineWorkloads } from "./combined.ts";
import { counterWorkload } from "./counter.ts";
import { durabilityWorkload } from "./durability.ts";
import { listAppendWorkload } from "./list_append.ts";
import { casRegister, kvWorkload, register } from "./registers.ts";
import { lockWorkload, mutexWorkload } from "./lock.ts";
import { predicateWorkload } from "./predicate.ts";
import { queueWorkload } from "./queue.ts";
import { scanWorkload } from "./scan.ts";
import { setWorkload } from "./set.ts";
import { ttlWorkload } from "./ttl.ts";
import { txnWorkload } from "./txn.ts";
import type { WorkloadDefinition } from "./types.ts";
import { watchWorkload } from "./watch.ts";

/** Workloads for HTTP systems. */
export const WORKLOADS: readonly WorkloadDefinition[] = [
  register,
  casRegister,
  kvWorkload,
  setWorkload,
  appendWorkload,
  bankWorkload,
  txnWorkload,
  listAppendWorkload,
  predicateWorkload,
  ttlWorkload,
  lockWorkload,
  mutexWorkload,
  counterWorkload,
  queueWorkload,
  scanWorkload,
  watchWorkload,
  durabilityWorkload,
  apiWorkload,
];

/** Returns the features that `workload` needs and that `offers` lacks. */
export function missingFeatures({ needs }: Workload, offers: readonly Feature[]): Feature[] {
  return needs.filter((need) =>
    !offers.includes(need) && !(need === "cas" && offers.includes("conditions"))
  );
}

/** Returns the workloads that `offers` supports, without those that another includes. */
export function rankWorkloads(offers: readonly Feature[]): readonly string[] {
  const supported = [...new Set([register, durabilityWorkload, ...WORKLOADS])]
    .filter((workload) => missingFeatures(workload, offers).length === 0);
  return supported.filter((one) => one !== mutexWorkload || !supported.includes(lockWorkload))
    .map(({ name }) => name);
}

/** Returns the workload `name`, or the combination of several names that are joined by "+". */
export function findWorkload(name: string): WorkloadDefinition {
  if (name.includes("+")) return combineWorkloads(name.split("+").map(findWorkload));
  const found = [...WORKLOADS, ...MAELSTROM_WORKLOADS].find((workload) => workload.name === name);
  if (found === undefined) throw new Error(`Cannot find a workload named ${name}`);
  return found;
}
