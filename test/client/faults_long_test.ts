// Randomized fault test with lost requests and responses, rejections, leader changes and node
// failures. A successful write must be applied exactly once, and a write with outcome `none` must
// not be applied.

import { seededRandom } from "../../chaos/base/random.ts";
import { assert, assertEquals } from "@std/assert";
import { PontoonError } from "../../src/client/mod.ts";
import { FakeCluster, type Fault, problemResponse, VALUES_BY_PATH } from "./fake_cluster.ts";
import { testSeed } from "../support/seed.ts";

const SEEDS = 6;
const WORKERS = 8;
const WRITES = 12;

/** Injects a fault into half of all requests. */
function randomFault(cluster: FakeCluster, random: () => number): Fault {
  const dice = random();
  if (dice < 0.08) cluster.leader = Math.floor(random() * 3);
  if (dice < 0.12) {
    cluster.down.clear();
    if (random() < 0.5) cluster.down.add((cluster.leader + 1) % 3);
  }
  if (dice < 0.2) return "before";
  if (dice < 0.35) return "after";
  if (dice < 0.4) return problemResponse(503, "no-leader");
  if (dice < 0.45) return problemResponse(503, "unavailable");
  if (dice < 0.5) return problemResponse(504, "timeout", { outcome: "unknown" });
  return undefined;
}

for (const [path, value] of VALUES_BY_PATH) {
  Deno.test(`reported outcomes are correct under random faults when calls are sent ${path}`, () =>
    outcomesAreTrue(value));
}

async function outcomesAreTrue(value: string): Promise<void> {
  const first = testSeed();
  const outcomes = { done: 0, none: 0, unknown: 0 };
  for (let seed = first; seed < first + SEEDS; seed++) {
    const random = seededRandom(seed);
    const cluster = new FakeCluster();
    cluster.showsBatches = true;
    // Use short timeouts, so that some calls reach their deadline.
    await using kv = await cluster.connect({ timeoutMs: 150, attemptTimeoutMs: 50 });
    cluster.fate = () => randomFault(cluster, random);
    const said = new Map<string, keyof typeof outcomes>();
    await Promise.all(Array.from({ length: WORKERS }, async (_, worker) => {
      for (let i = 0; i < WRITES; i++) {
        const key = `k${worker}-${i}`;
        try {
          const result = i % 2 === 0
            ? await kv.set(key, value, { ifRevision: 0 })
            : await kv.atomic().check({ key, revision: 0 }).set(key, value).commit();
          // A second execution would conflict with the first.
          assertEquals(result.ok, true, `seed ${seed}: ${key} was applied twice`);
          said.set(key, "done");
        } catch (error) {
          if (!(error instanceof PontoonError)) throw error;
          said.set(key, error.outcome);
        }
      }
    }));
    cluster.fate = () => undefined;
    cluster.down.clear();
    for (const [key, outcome] of said) {
      outcomes[outcome]++;
      const { revision } = await kv.get(key, { timeoutMs: 5000 });
      if (outcome === "done") assert(revision > 0, `seed ${seed}: ${key} is lost`);
      if (outcome === "none") {
        assertEquals(revision, 0, `seed ${seed}: ${key} was applied despite outcome none`);
      }
    }
  }
  assert(outcomes.done > SEEDS * WORKERS, JSON.stringify(outcomes));
}
