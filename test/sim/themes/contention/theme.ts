// The themes `contended-transactions` and `gathered-transactions`: bursts of conflicting
// cross-partition transactions, with faults that are timed to hit each burst.

import type { Fault, Target } from "../../faults/faults.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { SimOptions } from "../../schedule.ts";
import type { Plot } from "../plot.ts";
import { type ContentionOptions, REQUEST_KINDS } from "./workload.ts";

/** Number of requests in a run, which determines its CPU time. */
const REQUESTS = 72;
/** Duration of a loss that is not abandoned, which outlasts the first queries of recovery. */
const OUTAGE_MS = 3500;

export function contendedTransactions(random: SeededRandom, drawn: SimOptions): Plot {
  const { beginsOld: _, ...rest } = drawn;
  const bursts = random.pick([2, 3, 4]);
  const requests = random.pick([1, 2]);
  const contention: ContentionOptions = {
    bursts,
    burstIntervalMs: random.pick([300, 700]),
    clients: REQUESTS / bursts / requests,
    requests,
    coordinators: random.pick([1, 2, 3, 6]),
    hotKeys: random.pick([2, 3, 5]),
    kinds: [
      "narrow",
      "narrow",
      "wide",
      "range",
      "append",
      ...REQUEST_KINDS.filter(() => random.chance(0.5)),
    ],
    duplicateChance: random.pick([0, 0.2]),
  };
  const options: SimOptions = {
    ...rest,
    nodes: 3,
    spares: 0,
    partitions: random.pick([2, 3, 3, 4]),
    clients: 1,
    operationsPerSecond: 10,
    mix: { get: 1, put: 0.3, putIfAbsent: 0, cas: 0, delete: 0, txn: 0, ttl: 0 },
    readers: { scanners: 0, staleReaders: 0, watchers: 0 },
    coordinators: 0,
    tokens: false,
    contention,
    networkDelayMsMean: random.pick([0.2, 1, 3]),
    syncDelayMsMean: random.pick([0.1, 1, 3]),
    splitChance: 0,
    snapshotLogBytes: random.pick([8, 48, 200]) * 1024,
    safetyMs: bursts * contention.burstIntervalMs,
    lostNode: -1,
    ...random.chance(0.2) && { beginsOld: true },
  };
  const faults = Array.from({ length: bursts }, (_, burst) => {
    const atMs = burst * contention.burstIntervalMs;
    return Array.from({ length: random.int(4) }, () => drawBurstFault(random, options, atMs));
  }).flat();
  const lostAtMs = (bursts - 1 - random.int(2)) * contention.burstIntervalMs;
  const abandons = options.partitions > 2 && random.chance(0.7);
  if (!random.chance(0.6)) return { options, faults };
  return {
    options: abandons ? options : { ...options, safetyMs: lostAtMs + OUTAGE_MS + 300 },
    faults: [...faults, ...drawLoss(random, options, lostAtMs, abandons)],
  };
}

/**
 * Gathers the leaders at one node, where unrelated transactions share batches. That node then also
 * coordinates all of them, so the first faults strike it within a batch.
 */
export function gatheredTransactions(random: SeededRandom, drawn: SimOptions): Plot {
  const plot = contendedTransactions(random, drawn);
  const { beginsOld: _, ...options } = plot.options;
  const leadersAt = random.int(options.nodes);
  const { kinds, burstIntervalMs } = options.contention!;
  const contention: ContentionOptions = {
    ...options.contention!,
    groups: random.pick([1, 3, 8]),
    kinds: [...kinds, "cas", "stale"],
  };
  const faults = plot.faults.map((fault) =>
    fault.kind === "stall-commits" && fault.downMs !== undefined && fault.atMs === 0
      ? { ...fault, node: leadersAt }
      : fault
  );
  // After a crash, the leaders gather at another node within seconds.
  const atMs = random.int(2) * burstIntervalMs + random.int(40);
  const kind = random.pick(["crash", "stop", undefined] as const);
  if (kind) faults.push({ atMs, kind, node: { leaderOf: 1 }, downMs: 20 + random.int(400) });
  return { options: { ...options, leadersAt, contention }, faults };
}

function drawBurstFault(random: SeededRandom, options: SimOptions, burstMs: number): Fault {
  const node = random.int(options.nodes);
  const leader: Target = { leaderOf: 1 + random.int(options.partitions) };
  const atMs = burstMs + random.int(random.pick([20, 100]));
  const durationMs = random.pick([20, 200, 1200]) + random.int(200);
  switch (random.int(12)) {
    case 0:
      return { atMs, kind: "crash", node: leader, downMs: 20 + random.int(300) };
    case 1:
      return { atMs, kind: "pause", node, durationMs };
    case 2:
      return {
        atMs,
        kind: "isolate",
        node: leader,
        lost: random.pick(["sent", "both"]),
        durationMs,
      };
    case 3:
      return { atMs, kind: "transfer", to: node };
    case 4:
      return { atMs, kind: "snapshot", node };
    case 5:
      return { atMs, kind: "reset", from: node, to: (node + 1) % options.nodes };
    case 6:
      return { atMs, kind: "slow-sync", node, delayMs: 20 + random.int(100), durationMs };
    default: {
      const step = random.pick(
        ["prepare", "prepare", "commit", "commit", "commit", "abort", "ask", "forget"] as const,
      );
      const skip = random.int(step === "prepare" || step === "commit" ? 10 : 3);
      const stall = { atMs: burstMs, kind: "stall-commits", node, step, skip } as const;
      return random.chance(0.35)
        ? { ...stall, durationMs }
        : { ...stall, durationMs: random.pick([0, 2, 20]), downMs: 20 + random.int(400) };
    }
  }
}

/** Loses a partition while the coordinators of a burst have sent only some of their commits. */
function drawLoss(
  random: SeededRandom,
  options: SimOptions,
  burstMs: number,
  abandons: boolean,
): Fault[] {
  const partition = 1 + random.int(options.partitions);
  const atMs = burstMs + 30 + random.int(150);
  const abandonMs = atMs + random.int(200);
  const stalls = Array.from({ length: options.nodes }, (_, node): Fault => {
    const durationMs = abandons ? abandonMs - burstMs + random.int(400) : OUTAGE_MS;
    const skip = random.pick([0, 1, 1, 2, 2, 4]);
    return { atMs: burstMs, kind: "stall-commits", node, step: "commit", skip, durationMs };
  });
  const durationMs = abandons ? random.pick([400, 10_000]) : OUTAGE_MS;
  const faults: Fault[] = [...stalls, { atMs, kind: "lose-partition", partition, durationMs }];
  return abandons ? [...faults, { atMs: abandonMs, kind: "abandon", partition }] : faults;
}
