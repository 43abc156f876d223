// The interface of the workloads whose clients last for a whole run, through all faults and moves.

import type { PartitionId } from "../../../../src/base/ids.ts";
import { type BurstHost, type BurstWorkload, requireThat } from "../burst.ts";

const POLL_MS = 100;

export interface LastingWorkload extends Pick<BurstWorkload, "burst"> {
  /** Runs the clients until `conclude` has ended them. */
  run(): Promise<void>;
  /** Requires that the repaired cluster serves every client, and then ends the clients. */
  conclude(): Promise<void>;
}

/** Waits until `find` has no complaint, or one of `partitions` is lost. Throws after `limitMs`. */
export async function awaitService(
  { checks, env }: BurstHost,
  partitions: readonly PartitionId[],
  limitMs: number,
  find: () => Promise<string | undefined> | string | undefined,
): Promise<void> {
  const mustServe = () => {
    const serving = checks.listServing();
    return serving.nodes.length > 0 && partitions.every((id) => serving.partitions.includes(id));
  };
  for (const endMs = performance.now() + limitMs; mustServe(); await env.sleep(POLL_MS)) {
    const problem = await find();
    if (problem === undefined) return;
    requireThat("a lasting client is served", performance.now() < endMs, () => problem);
  }
}
