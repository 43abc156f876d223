// The theme `locks`: SDK and HTTP clients compete for locks, directly and through a gateway that
// gives requests up and repeats them, while nodes hang or one clock drifts.

import type { Fault, Target } from "../../faults/faults.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { SimOptions } from "../../schedule.ts";
import type { Plot } from "../plot.ts";

/**
 * - `sdk`, `sdk-gateway`: `kv.lock` or `kv.elect`, at the nodes or through the gateway.
 * - `http`: `POST /lock` through the gateway, with idempotency keys.
 * - `ttl`: a key with a TTL that is created if it is absent, as Redis clients make locks.
 */
export type LockClientKind = "sdk" | "sdk-gateway" | "http" | "ttl";

export interface LockOptions {
  readonly kind: "lock" | "election";
  readonly clients: readonly LockClientKind[];
  readonly ttlMs: number;
  /** Probability that a holder stops without a release, so that its TTL must end the lock. */
  readonly vanishChance: number;
  /** Probability that the gateway cuts a request, or repeats it at another node. */
  readonly meddleChance: number;
  readonly gatewayTimeoutMs: number;
}

const NODES = 3;
const LEADER: Target = { leaderOf: 1 };

/** Makes nodes miss events, so that they act on a disconnect long after it has happened. */
function drawHangs(random: SeededRandom, safetyMs: number): Fault[] {
  const faults: Fault[] = [];
  for (let atMs = random.int(500); atMs < safetyMs;) {
    const node = random.chance(0.2) ? LEADER : random.int(NODES);
    const durationMs = 400 + random.int(1000);
    const hang: Fault = { atMs, kind: "pause", node, durationMs };
    faults.push(random.pick<Fault>([
      ...[hang, hang, hang, hang],
      { atMs, kind: "crash", node, downMs: durationMs },
      { atMs, kind: "isolate", node, lost: "both", durationMs },
      { atMs, kind: "slow-sync", node: LEADER, delayMs: 50 + random.int(250), durationMs },
      { atMs, kind: "transfer", to: random.int(NODES) },
    ]));
    atMs += durationMs + random.int(500);
  }
  return faults;
}

/** Cuts a node with a drifting clock off, and then lets it lead. Returns the time that this takes. */
function drawAbsence(random: SeededRandom): { faults: Fault[]; safetyMs: number } {
  const node = random.int(NODES);
  const [other, third] = [(node + 1) % NODES, (node + 2) % NODES];
  const durationMs = random.pick([1500, 4000, 9000]);
  const backMs = 500 + durationMs;
  const leadsMs = backMs + 300 + random.int(500);
  const replacedMs = leadsMs + 2000 + random.int(3000);
  const faults: Fault[] = [
    { atMs: 0, kind: "transfer", to: random.pick([node, other]) },
    { atMs: 0, kind: "clock-rate", node, rate: random.pick([0.9, 1.1]) },
    { atMs: 500, kind: "isolate", node, lost: "both", durationMs },
    ...[0, 400].map((laterMs): Fault => ({ atMs: leadsMs + laterMs, kind: "transfer", to: node })),
    { atMs: replacedMs, kind: "transfer", to: other },
  ];
  if (random.chance(0.3)) {
    faults.push({ atMs: 500, kind: "isolate", node: third, lost: "both", durationMs });
  }
  return { faults, safetyMs: replacedMs + 2000 };
}

export function locksTheme(random: SeededRandom, drawn: SimOptions): Plot {
  const scene = random.pick(["calm", "hangs", "hangs", "absence"] as const);
  const absence = scene === "absence" ? drawAbsence(random) : undefined;
  const safetyMs = absence?.safetyMs ?? 8000;
  const isMeddled = scene === "hangs";
  const kinds = ["sdk", "sdk-gateway", "sdk-gateway", "http"] as const;
  const locks: LockOptions = {
    kind: random.pick(["lock", "election"] as const),
    clients: [
      "sdk-gateway",
      ...Array.from({ length: 2 + random.int(2) }, () => random.pick(kinds)),
      ...absence ? ["ttl", "ttl"] as const : [],
    ],
    ttlMs: random.pick(scene === "calm" ? [500, 800] : absence ? [1500, 2000] : [1000, 4000]),
    vanishChance: absence ? 0.8 : random.pick([0, 0.1]),
    meddleChance: isMeddled ? random.pick([0, 0.1, 0.3]) : 0,
    gatewayTimeoutMs: isMeddled ? random.pick([300, 300, 700]) : 60_000,
  };
  const { beginsOld: _, ...rest } = drawn;
  return {
    options: {
      ...rest,
      nodes: NODES,
      spares: 0,
      partitions: 1,
      tokens: false,
      networkDelayMsMean: random.pick([0.2, 1, 5]),
      syncDelayMsMean: random.pick([0.1, 1, 5]),
      safetyMs,
      lostNode: -1,
      locks,
    },
    faults: absence?.faults ?? (isMeddled ? drawHangs(random, safetyMs) : []),
  };
}
