// Registry of the workloads.

import type { Feature } from "../types.ts";
import { MAELSTROM_WORKLOADS } from "../maelstrom/workloads/mod.ts";
import { appendWorkload } from "./append.ts";
import { bankWorkload } from "./bank.ts";
import { counterWorkload } from "./counter.ts";
import { listAppendWorkload } from "./list_append.ts";
import { casRegister, kvWorkload, register } from "./registers.ts";
import { lockWorkload } from "./lock.ts";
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
  ttlWorkload,
  lockWorkload,
  counterWorkload,
  queueWorkload,
  scanWorkload,
  watchWorkload,
];

/** Returns the workloads that `offers` supports, with those most likely to find bugs first. */
export function rankWorkloads(offers: readonly Feature[]): readonly string[] {
  return [
    ...[register, txnWorkload, casRegister, bankWorkload, listAppendWorkload, setWorkload],
    ...[counterWorkload, lockWorkload, appendWorkload, ttlWorkload, watchWorkload, scanWorkload],
  ].filter(({ needs }) => needs.every((need) => offers.includes(need)))
    .map(({ name }) => name);
}

export function findWorkload(name: string): WorkloadDefinition {
  const found = [...WORKLOADS, ...MAELSTROM_WORKLOADS].find((workload) => workload.name === name);
  if (found === undefined) throw new Error(`Cannot find a workload named ${name}`);
  return found;
}
