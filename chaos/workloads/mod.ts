// Registry of the workloads.

import type { Feature, Workload } from "../types.ts";
import { MAELSTROM_WORKLOADS } from "../maelstrom/workloads/mod.ts";
import { isModulePath } from "../systems/capabilities.ts";
import { apiWorkload } from "./api.ts";
import { appendWorkload } from "./append.ts";
import { bankWorkload } from "./bank.ts";
import { combineWorkloads } from "./combined.ts";
import { counterWorkload } from "./counter.ts";
import { durabilityWorkload } from "./durability.ts";
import { listAppendWorkload } from "./list_append.ts";
import { casRegister, kvWorkload, register } from "./registers.ts";
import { lockWorkload, mutexWorkload } from "./lock.ts";
import { findUserWorkload } from "./module/user_workload.ts";
import { findNativeWorkload } from "./native_transactions.ts";
import { predicateWorkload } from "./predicate.ts";
import { queueWorkload } from "./queue.ts";
import { scanWorkload } from "./scan.ts";
import { setWorkload } from "./set.ts";
import { tillsWorkload } from "./tills.ts";
import { ttlWorkload } from "./ttl.ts";
import { txnWorkload } from "./txn.ts";
import type { WorkloadDefinition } from "./types.ts";
import { watchWorkload } from "./watch.ts";
import { parseModel, selectForConsistency, withConsistencyModel } from "./weak_consistency.ts";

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

/** Workloads that need the proxies of `--edge`. No list of all workloads includes them. */
export const EDGE_WORKLOADS: readonly WorkloadDefinition[] = [tillsWorkload];

/** Returns the features that `workload` needs and that `offers` lacks. */
export function missingFeatures(workload: Workload, offers: readonly Feature[]): Feature[] {
  const { needs } = offers.includes("steps") && findNativeWorkload(workload.name) || workload;
  return needs.filter((need) =>
    !offers.includes(need) && !(need === "cas" && offers.includes("conditions"))
  );
}

/** Returns whether both the system and this installation support `workload`. */
export function isRunnable(workload: WorkloadDefinition, offers: readonly Feature[]): boolean {
  return missingFeatures(workload, offers).length === 0 && workload.obstacle?.() === undefined;
}

/**
 * Returns the workloads that `offers` supports, without those that another includes or that cannot
 * violate the weaker model `consistency`.
 *
 * @throws Error if no supported workload can violate `consistency`
 */
export function rankWorkloads(offers: readonly Feature[], consistency?: string): readonly string[] {
  const supported = [...new Set([register, durabilityWorkload, ...WORKLOADS])]
    .filter((workload) => isRunnable(workload, offers));
  const names = supported
    .filter((one) => one !== mutexWorkload || !supported.includes(lockWorkload))
    .map(({ name }) => name);
  return consistency === undefined ? names : selectForConsistency(names, consistency);
}

/** Selects the form of a workload. */
export interface WorkloadVariant {
  /** The model to check, if it is weaker than linearizability. */
  readonly consistency?: string | undefined;
  /** True if the system runs native transactions, which are then preferred. */
  readonly isNative?: boolean;
}

/** Returns a built-in workload or a module by its name, or a combination that "+" joins. */
export function findWorkload(name: string, variant: WorkloadVariant = {}): WorkloadDefinition {
  if (name.includes("+")) {
    return combineWorkloads(name.split("+").map((part) => findWorkload(part, variant)));
  }
  if (isModulePath(name)) return findUserWorkload(name);
  const { consistency, isNative } = variant;
  const native = isNative && findNativeWorkload(name, parseModel(consistency ?? ""));
  if (native) return native;
  const found = [...WORKLOADS, ...EDGE_WORKLOADS, ...MAELSTROM_WORKLOADS]
    .find((workload) => workload.name === name);
  if (found === undefined) throw new Error(`Cannot find a workload named ${name}`);
  return consistency === undefined ? found : withConsistencyModel(found, consistency);
}
