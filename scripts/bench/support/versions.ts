// Starts clusters of two versions for benchmarks that compare them.

import { TestCluster, type TestClusterOptions } from "../../support/cluster.ts";

/**
 * Starts a cluster `this` from this checkout and, if `against` is set, a cluster `other` from that
 * checkout. Resolves when both are ready.
 */
export async function startVersions(
  against: string | undefined,
  optionsOf: (checkout: string | undefined) => TestClusterOptions,
): Promise<{ readonly clusters: Readonly<Record<string, TestCluster>> } & AsyncDisposable> {
  const checkouts = against === undefined
    ? { this: undefined }
    : { this: undefined, other: against };
  const clusters = Object.fromEntries(
    Object.entries(checkouts).map(([name, checkout]) => {
      return [name, TestCluster.start({ ...optionsOf(checkout), checkout })];
    }),
  );
  for (const cluster of Object.values(clusters)) await cluster.ready(120_000);
  return {
    clusters,
    [Symbol.asyncDispose]: async () => {
      for (const cluster of Object.values(clusters)) await cluster[Symbol.asyncDispose]();
    },
  };
}
