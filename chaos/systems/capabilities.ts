// Static capabilities of each system: the features it offers and the faults it supports. They are
// needed to plan runs before a system is created.

import { findHostObstacle } from "../hosts/abilities.ts";
import type { Ability, Feature, Links } from "../types.ts";
import type { ExternalSystem } from "./external/external_system.ts";

export interface Capabilities {
  readonly features: readonly Feature[];
  /** Supported faults, excluding those that depend on the link mechanism. */
  readonly suffers: readonly Ability[];
  /** True if nodes are connected by TCP links, whose faults depend on `--net`. */
  readonly isLinked: boolean;
}

const PROCESS = ["processes", "pauses"] as const;
/**
 * Faults supported by every Pontoon system. Only plain `pontoon` also supports membership changes.
 */
const PONTOON_FAULTS = [
  ...PROCESS,
  "graceful-stop",
  "moves",
  "transfers",
  "snapshots",
  "clocks",
  "space",
  "disks",
  "power",
  "frames",
] as const;

export const CAPABILITIES = {
  pontoon: {
    features: [
      "kv",
      "conditions",
      "cas",
      "txn",
      "idempotency",
      "ttl",
      "sums",
      "locks",
      "scan",
      "watch",
      "applied",
      "frontends",
    ],
    suffers: [...PONTOON_FAULTS, "files", "membership", "overload"],
    isLinked: true,
  },
  "pontoon-redis": { features: ["kv", "sums", "queues"], suffers: PONTOON_FAULTS, isLinked: true },
  "pontoon-deno-kv": {
    features: ["kv", "conditions", "txn", "sums"],
    suffers: PONTOON_FAULTS,
    isLinked: true,
  },
  "deno-kv": {
    features: ["kv", "conditions", "txn", "sums"],
    suffers: [...PROCESS, "clocks"],
    isLinked: false,
  },
  wrong: { features: ["kv", "conditions"], suffers: [...PROCESS, "clocks"], isLinked: true },
  /** Upper bound for a `cmd:` system. Its actual features are detected by probing. */
  program: {
    features: ["kv", "conditions", "txn", "idempotency", "ttl", "sums", "locks", "scan", "watch"],
    suffers: [...PROCESS, "clocks", "space", "power"],
    isLinked: true,
  },
  /** Upper bound for a user's module. Its actual features are detected by probing. */
  module: {
    features: ["kv", "cas", "conditions", "txn", "steps", "sums", "watch", "locks"],
    suffers: [...PROCESS, "power"],
    isLinked: true,
  },
  maelstrom: {
    features: ["messages"],
    suffers: ["pauses", "links", "packet-loss", "slow-links", "client-links", "frames"],
    isLinked: false,
  },
} as const satisfies Record<string, Capabilities>;

/** Returns the capabilities of an external system. */
export function externalCapabilities(
  { features, suffers }: Pick<ExternalSystem, "features" | "suffers">,
): Capabilities {
  return { features, suffers: [...PROCESS, "power", ...suffers], isLinked: true };
}

/** Returns the faults that a system supports because it declares the means for them. */
export function listDeclaredAbilities(
  { snapshots, transfer }: { readonly snapshots?: unknown; readonly transfer?: unknown } = {},
): Ability[] {
  return [...snapshots ? ["snapshots"] as const : [], ...transfer ? ["transfers"] as const : []];
}

/** Returns the faults that a system supports with the given link mechanism. */
export function supportedFaults(
  { suffers, isLinked }: Capabilities,
  net: Links["net"],
): Ability[] {
  if (!isLinked) return [...suffers];
  if (net === "proxy") return [...suffers, "links", "slow-links"];
  const isKept = (ability: Ability) =>
    net === "hosts" ? findHostObstacle(ability) === undefined : ability !== "frames";
  return [...suffers.filter(isKept), "links", "packet-loss"];
}

/** Returns whether a value of `--system` is the path of a module. */
export function isModulePath(system: string): boolean {
  return !/^(cmd|maelstrom):/.test(system) && /\.m?[jt]s$/.test(system);
}

/** What the runner may expect of a system. */
export interface Traits {
  /** Where the system's description comes from. The nodes of a user's may avoid the link proxy. */
  readonly source: "built-in" | "program" | "module";
  /** True if the system is known to elect leaders. Another may have a fixed primary by design. */
  readonly mustFailOver: boolean;
  /** True if every node that reaches a majority serves reads and writes. */
  readonly servesFromMajority: boolean;
  /** True if the system has several partitions, of which the runner observes only the first. */
  readonly isPartitioned: boolean;
  /** Least time that the system gets to serve again after the last heal. */
  readonly recoveryTimeoutMs: number;
}

/** Returns the traits of a value of `--system`. */
export function findTraits(system: string): Traits {
  const source = isModulePath(system)
    ? "module"
    : system.startsWith("cmd:")
    ? "program"
    : "built-in";
  const isPontoon = source === "built-in" && system.startsWith("pontoon");
  return {
    source,
    mustFailOver: isPontoon || system === "etcd",
    servesFromMajority: isPontoon,
    isPartitioned: isPontoon,
    recoveryTimeoutMs: isPontoon ? 40_000 : 20_000,
  };
}
