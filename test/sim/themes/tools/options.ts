// The theme `tools`: draws the route of a migration, its two clusters, and their faults.

import { drawFault, type Fault, type REPEATED_KINDS } from "../../faults/faults.ts";
import { drawEvictionLimits, drawToolLimits, type LimitOverrides } from "../../limits/ranges.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { SimOptions } from "../../schedule.ts";
import type { Plot } from "../plot.ts";
import { withTiering } from "../tiering/options.ts";

/** The ways in which data gets from the source to the target. Repeated ones are drawn more often. */
const ROUTES = [
  ...["backup", "backup", "backup", "follow", "follow", "follow", "follow"],
  ...["export", "export", "redis", "recover", "documents"],
] as const;
export type RouteName = typeof ROUTES[number] | "caches" | "damage" | "repository";
/** Share of the backups and live migrations that go through a repository instead. */
const REPOSITORY_CHANCE = 0.3;
const DAMAGE_CHANCE = 0.06;
const CACHES_CHANCE = 0.08;
const KiB = 1024;

/** Options of a migration. `SimOptions` has the shape of the source. */
export interface ToolsOptions {
  readonly route: RouteName;
  readonly target: { readonly nodes: number; readonly partitions: number };
  readonly valueSizeBytesMax: number;
  /** Fraction of the workload's kinds of writes that are used. */
  readonly writeShare: number;
  /** Factor on the delays between a client and a node, which average 0.6 ms. */
  readonly latencyFactor: number;
  /** Probability that a tool's HTTP connection breaks, for each chunk of its response. */
  readonly lossChance: number;
  /** Probability that a tool's request, or a chunk of its response, is delayed by seconds. */
  readonly stallChance: number;
  /** Probability that a run of a tool is killed, interrupted, or loses power or disk space. */
  readonly interruptChance: number;
  /** Probability that a replica of the target reports an applied proposal as unknown. */
  readonly lostOutcomeChance: number;
  /** Time for which the source frees its pinned views, once an export has begun. Defaults to 0. */
  readonly evictionMs?: number;
  /** Memory limits of the nodes. By default they have none. */
  readonly memoryMaxBytes?: { readonly source: number; readonly target: number };
}

/** A fault of one cluster. Its `atMs` counts only the time in which a tool sends requests. */
export type ClusterFault = Fault & { readonly inTarget?: boolean };

type Kind = typeof REPEATED_KINDS[number];
/** Clock faults are left out, because they would excuse any TTL. */
const NODE_KINDS: readonly Kind[] = [
  "crash",
  "power-cut",
  "stop",
  "pause",
  "slow-sync",
  "snapshot",
];
const CLUSTER_KINDS: readonly Kind[] = [
  ...NODE_KINDS,
  ...["crash-all", "partition", "isolate", "slow-link", "reset", "transfer"] as const,
];

/** Limits that end a page of changes inside a revision, which neither does alone. */
const SPLIT_REVISIONS: LimitOverrides = { CHANGES_SIZE_BYTES_MAX: 1, WATCH_BATCH_EVENTS_MAX: 1 };

export function splitsRevisions(limits: LimitOverrides): boolean {
  return Object.keys(SPLIT_REVISIONS).every((name) => name in limits);
}

function drawFaults(
  random: SeededRandom,
  { nodes, partitions }: ToolsOptions["target"],
  untilMs: number,
): Fault[] {
  const kinds = (nodes === 1 ? NODE_KINDS : CLUSTER_KINDS).filter(() => random.chance(0.4));
  const everyMs = random.pick([400, 1200]);
  const scene = { nodes: Math.max(2, nodes), partitions, skewed: 0 };
  const faults: Fault[] = [];
  for (let atMs = random.int(everyMs); kinds.length > 0 && atMs < untilMs;) {
    const fault = drawFault(random, random.pick(kinds), atMs, scene);
    faults.push(nodes === 1 ? { ...fault, node: 0 } as Fault : fault);
    atMs += random.int(2 * everyMs);
  }
  return faults;
}

/** Delays all messages to one of three nodes, so that its replicas are behind each consistent cut. */
function drawLaggard(random: SeededRandom, durationMs: number): Fault[] {
  const to = random.int(3);
  const delayMs = random.pick([150, 400]);
  return [1, 2].map((i) => {
    return { atMs: 0, kind: "slow-link", from: (to + i) % 3, to, delayMs, durationMs };
  });
}

function drawEviction(random: SeededRandom, limits: LimitOverrides): { evictionMs?: number } {
  if (!random.chance("EXPORT_LOSSES_MAX" in limits ? 0.6 : 0.15)) return {};
  return { evictionMs: random.pick([50, 1000, 3000, 3000]) };
}

export function toolsTheme(random: SeededRandom, drawn: SimOptions): Plot {
  const route = random.pick(ROUTES);
  const isCalm = random.chance(0.35);
  const unlessCalm = (...chances: number[]) => isCalm ? 0 : random.pick(chances);
  const source = {
    nodes: random.pick(
      route === "recover" ? [3, 3, 4, 5] : route === "documents" ? [1] : [1, 3, 3],
    ),
    partitions: random.pick([1, 2, 3, 4]),
  };
  let limits = drawToolLimits(random.stream("limits"));
  if ((route === "backup" || route === "follow") && random.stream("split").chance(0.35)) {
    // With a short history, the backup would have a gap and no cut.
    const { HISTORY_BYTES_MAX: _bytes, HISTORY_EVENTS_MAX: _events, ...others } = limits;
    limits = { ...others, ...SPLIT_REVISIONS };
  }
  // An inline collection must fit a value.
  const hasSmallValues = "REDIS_DOCUMENT_SIZE_BYTES_MAX" in limits && random.chance(0.7);
  const isRepository = (route === "backup" || route === "follow") &&
    random.stream("s3").chance(REPOSITORY_CHANCE);
  const tools: ToolsOptions = {
    route: isRepository ? "repository" : route,
    target: { nodes: random.pick([1, 1, 3]), partitions: random.pick([1, 2, 3]) },
    valueSizeBytesMax: hasSmallValues ? 1024 : 1024 * 1024,
    writeShare: random.pick([0.3, 0.6, 1]),
    latencyFactor: random.pick([1, 3, 8]),
    lossChance: unlessCalm(0, 0.01, 0.05),
    stallChance: unlessCalm(0, 0, 0.005),
    interruptChance: random.pick([0, 0.5, 0.8, 0.8]),
    lostOutcomeChance: unlessCalm(0, 0, 0.1),
    ...route === "export" && drawEviction(random.stream("eviction"), limits),
  };
  const safetyMs = 2000 + random.int(4000);
  const faults: ClusterFault[] = isCalm ? [] : [
    ...drawFaults(random, source, safetyMs),
    ...drawFaults(random, tools.target, safetyMs).map((fault) => ({ ...fault, inTarget: true })),
  ];
  const hasLaggard = route === "backup" && source.nodes === 3 && !isCalm;
  if (hasLaggard && "BACKUP_FOLLOWER_PAUSES_MAX" in limits) {
    faults.unshift(...drawLaggard(random.stream("laggard"), 4 * safetyMs));
  }
  const options: SimOptions = {
    ...drawn,
    ...source,
    spares: 0,
    lostNode: -1,
    safetyMs,
    networkDelayMsMean: Math.min(5, drawn.networkDelayMsMean),
    syncDelayMsMean: Math.min(5, drawn.syncDelayMsMean),
    beginsOld: false,
    ...random.chance(0.15) && { isSourceOld: true },
    ...random.chance(0.3) && { compressionThresholdBytes: 32 },
    limits,
    tools,
  };
  const caches = random.stream("caches");
  if (caches.chance(CACHES_CHANCE)) {
    const memoryMaxBytes = { source: 1024 * KiB, target: caches.pick([640, 1024]) * KiB };
    const { compressionThresholdBytes: _, ...plain } = options;
    const { CACHE_RULES_MAX: _rules, ...limits } = drawEvictionLimits(caches);
    const own = { route: "caches", valueSizeBytesMax: 1024 * KiB, memoryMaxBytes } as const;
    return {
      options: { ...plain, limits, tools: { ...tools, ...own } },
      faults,
    };
  }
  if (!random.stream("damage").chance(DAMAGE_CHANCE)) return { options, faults };
  // Without other faults, every replica is there to confirm that a value is lost.
  const calm = {
    valueSizeBytesMax: 1024 * 1024,
    lossChance: 0,
    stallChance: 0,
    lostOutcomeChance: 0,
  };
  const nodes = random.pick([1, 1, 3]);
  return withTiering(random.stream("damage"), {
    options: { ...options, nodes, limits: {}, tools: { ...tools, ...calm, route: "damage" } },
    faults: [],
  });
}
