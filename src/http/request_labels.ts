// Refines how a request counts in the request metrics (`node/metrics.ts`), where its route alone
// does not tell.

import type { Operation } from "../node/metrics.ts";

/** The part of a route that says where its requests name their keys. */
interface Route {
  readonly keys?: string | undefined;
}

export interface RequestLabels {
  readonly operation?: Operation;
  /** Whether the request may wait for another client, so that its duration is no latency. */
  readonly waits?: boolean;
}

/** Returns the labels that follow from a JSON body, which need not be valid. */
export function classifyBody({ keys }: Route, document: unknown): RequestLabels {
  const { wait, then, else: otherwise, operations } = (document ?? {}) as Record<string, unknown>;
  if (keys !== "operations") return { waits: typeof wait === "number" && wait > 0 };
  const onlyReads = (list: unknown) =>
    list === undefined || Array.isArray(list) && list.every((item) => item?.op === "get");
  return [then, otherwise, operations].every(onlyReads) ? { operation: "get" } : {};
}

/** Returns the status that counts. KV Connect sends 409 for an unknown outcome, instead of 504. */
export function toCountedStatus({ keys }: Route, status: number): number {
  return keys === "database" && status === 409 ? 504 : status;
}
