// Tests exactly-once conditional writes through the SDK while nodes are killed. Counts duplicated
// writes, lost writes and stale reads after an acknowledged write.
//
// Each key has one writer, which makes every write conditional on its previous revision. A conflict
// therefore means that a write was applied twice, was lost, or was applied although it was reported
// as not applied.
//
// Usage: `deno task exactly-once [WRITES]`. Exit codes: 0 no violation, 1 violations, 64 usage.

import { connect, PontoonError } from "../src/client/mod.ts";
import { TestCluster } from "./support/cluster.ts";
import { sleep } from "./support/wait.ts";

/**
 * Number of concurrent writers. High concurrency enables batching, so a million writes take only
 * minutes.
 */
const WRITERS = 2000;
const KILL_EVERY_MS = 4000;
const DOWN_MS = 500;
const PROGRESS_INTERVAL_MS = 10_000;

const wanted = Number(Deno.args[0] ?? 1_000_000);
if (!(Number.isInteger(wanted) && wanted > 0)) {
  console.log("Usage: deno task exactly-once [WRITES]");
  Deno.exit(64);
}

await using cluster = TestCluster.start({
  nodes: 3,
  partitions: 8,
  flags: ["--log-level", "error"],
});
await cluster.ready();
await using kv = await connect(cluster.nodes.map(({ http }) => http), {
  timeoutMs: 30_000,
  maxInFlight: WRITERS,
});
const found = { twice: 0, lost: 0, stale: 0 };
let [writes, unknown, kills] = [0, 0, 0];
let isOver = false;

async function writer(number: number): Promise<void> {
  const key = `writer/${number}`;
  /** Revision of the last write known to have been applied. */
  let revision = 0;
  for (let count = 1; writes < wanted; count++) {
    try {
      const result = await kv.set(key, count, { ifRevision: revision });
      writes++;
      if (!result.ok) {
        found[result.revision > revision ? "twice" : "lost"]++;
        revision = result.revision;
        continue;
      }
      revision = result.revision;
      const entry = await kv.get<number>(key);
      if (entry.revision !== revision || entry.value !== count) found.stale++;
    } catch (error) {
      if (!(error instanceof PontoonError)) throw error;
      const entry = await kv.get<number>(key);
      if (error.outcome === "none" && entry.value === count) found.twice++;
      if (error.outcome === "unknown") unknown++;
      // The key must have either the last acknowledged write or this one.
      if (entry.revision < revision) found.lost++;
      revision = entry.revision;
    }
  }
}

async function killer(): Promise<void> {
  for (let i = 0; !isOver; i++) {
    await sleep(KILL_EVERY_MS);
    if (isOver) return;
    const node = cluster.nodes[i % cluster.nodes.length];
    await cluster.kill(node);
    kills++;
    await sleep(DOWN_MS);
    cluster.spawn(node);
    await cluster.ready();
  }
}

const telling = setInterval(
  () => console.error(`${writes} of ${wanted} writes, ${kills} kills`),
  PROGRESS_INTERVAL_MS,
);
const killing = killer();
await Promise.all(Array.from({ length: WRITERS }, (_, i) => writer(i)));
isOver = true;
clearInterval(telling);
await killing;
console.log(JSON.stringify({ writes, unknown, kills, ...found }));
if (found.twice + found.lost + found.stale > 0) Deno.exitCode = 1;
