// Compares the SDK with ioredis on Pontoon's Redis port, from one client process on Node and on
// Deno, in alternating rounds. This is the `redis` part of `deno task bench client`.

import type { TestCluster } from "../../support/cluster.ts";
import { ClientLoader, type ClientResult, RUNTIMES } from "./client_load.ts";
import { alternateRounds, median, ratio } from "./measure.ts";
import { startVersions } from "./versions.ts";

/**
 * Yields the SDK's results as ratios to those of ioredis. If `against` names a checkout, ioredis
 * uses a cluster built from it, and both clusters run throughout.
 */
export async function* compareWithIoredis(
  rounds: number,
  seconds: number,
  against: string | undefined,
  inFlights: readonly number[],
): AsyncGenerator<Record<string, string | number>, void, void> {
  using loader = await ClientLoader.prepare(true);
  await using versions = await startVersions(against, () => {
    return { nodes: 3, partitions: 8, flags: ["--log-level", "warn"], redis: true };
  });
  const { this: own, other = own } = versions.clusters;
  const pidsOf = ({ nodes }: TestCluster) => nodes.map(({ process }) => process!.pid);
  for (const runtime of RUNTIMES) {
    for (const operation of ["get", "set"] as const) {
      for (const inFlight of inFlights) {
        const load = { runtime, operation, inFlight, seconds };
        const redis = `127.0.0.1:${other.nodes[0].redis.plain}`;
        const { sdk, ioredis } = await alternateRounds(rounds, {
          sdk: () =>
            loader.load({ ...load, kind: "sdk", address: own.nodes[0].http, pids: pidsOf(own) }),
          ioredis: () =>
            loader.load({ ...load, kind: "ioredis", address: redis, pids: pidsOf(other) }),
        });
        const all = (results: readonly ClientResult[], figure: keyof ClientResult) =>
          results.map((result) => result[figure]);
        const over = (figure: keyof ClientResult) =>
          ratio(all(sdk, figure), all(ioredis, figure)).toFixed(2);
        yield {
          runtime,
          operation,
          inFlight,
          perSecond: median(all(sdk, "perSecond")),
          rate: over("perSecond"),
          client: over("clientUs"),
          nodes: over("nodesUs"),
          p99: over("p99Ms"),
        };
      }
    }
  }
}
