// Defines the simulator's faults as JSON values and generates their random parameters.
// `injector.ts` applies them. Only faults that Pontoon guarantees to survive belong here.

import type { MachineFault } from "./machines.ts";
import type { SeededRandom } from "../world/random.ts";
import type { TieringFault } from "../themes/tiering/faults.ts";

/** A node index, or the leader of a partition at the time of the fault. */
export type Target = number | { readonly leaderOf: number };

/** A scheduled fault. Node indexes start at 0. A fault with a duration heals automatically. */
export type Fault =
  & {
    readonly atMs: number;
    /** The state of the cluster until which the theme `general` delays this and later faults. */
    readonly awaits?: "move" | "repair" | "idleness";
  }
  & (
    | { readonly kind: "crash"; readonly node: Target; readonly downMs: number }
    | {
      readonly kind: "power-cut";
      readonly node: Target;
      readonly downMs: number;
      /** Whether peers get no connection reset. */
      readonly silent: boolean;
    }
    | { readonly kind: "crash-all"; readonly power: boolean; readonly downMs: number }
    | { readonly kind: "stop"; readonly node: Target; readonly downMs: number }
    | { readonly kind: "pause"; readonly node: Target; readonly durationMs: number }
    | { readonly kind: "partition"; readonly left: readonly number[]; readonly durationMs: number }
    /** Drops one node's outbound packets, inbound packets, or both. */
    | {
      readonly kind: "isolate";
      readonly node: Target;
      readonly lost: "sent" | "received" | "both";
      readonly durationMs: number;
    }
    /** Splits the cluster into two halves that are connected only through one node. */
    | {
      readonly kind: "bridge";
      readonly node: number;
      readonly left: readonly number[];
      readonly durationMs: number;
    }
    /** Lets each node reach only its two neighbours. */
    | { readonly kind: "ring"; readonly durationMs: number }
    | {
      readonly kind: "one-way";
      readonly from: number;
      readonly to: number;
      readonly durationMs: number;
    }
    | {
      readonly kind: "clog";
      readonly from: number;
      readonly to: number;
      readonly durationMs: number;
    }
    /** Delays one link, which reorders its messages relative to other links. */
    | {
      readonly kind: "slow-link";
      readonly from: number;
      readonly to: number;
      readonly delayMs: number;
      readonly durationMs: number;
    }
    | {
      readonly kind: "refuse";
      readonly from: number;
      readonly to: number;
      readonly durationMs: number;
    }
    | { readonly kind: "reset"; readonly from: number; readonly to: number }
    /** Redelivers old Raft frames from the current or earlier connections. */
    | {
      readonly kind: "late-frames";
      readonly from: Target;
      readonly chance: number;
      readonly durationMs: number;
    }
    | { readonly kind: "wall-jump"; readonly node: number; readonly offsetMs: number }
    | { readonly kind: "clock-rate"; readonly node: number; readonly rate: number }
    | {
      readonly kind: "slow-sync";
      readonly node: Target;
      readonly delayMs: number;
      readonly durationMs: number;
    }
    | {
      readonly kind: "sync-failure";
      readonly node: Target;
      readonly downMs: number;
      /** Whether the machine also loses power, so that the unsynced writes can be lost. */
      readonly power: boolean;
      /** Whether to fail only the sync of an empty segment, with `no-space`, which is not fatal. */
      readonly unused?: boolean;
    }
    | {
      readonly kind: "disk-full";
      readonly node: Target;
      readonly freeBytes: number;
      readonly durationMs: number;
    }
    | { readonly kind: "snapshot"; readonly node: Target }
    | { readonly kind: "transfer"; readonly to: number }
    /** Erases the data directory. */
    | { readonly kind: "wipe"; readonly node: number; readonly downMs: number }
    /**
     * Erases the data directory as an operator would: once all nodes are ready and it is safe to
     * stop.
     */
    | { readonly kind: "replace"; readonly node: number; readonly downMs: number }
    /**
     * Flips synced bits while the node is down. In the WAL, only bits before the durable mark flip.
     */
    | {
      readonly kind: "rot";
      readonly node: number;
      readonly file: "log" | "snapshot";
      readonly power: boolean;
      readonly downMs: number;
      /** Relative position (0 to 1) of each flipped bit within the eligible data. */
      readonly places: readonly number[];
    }
    /**
     * Misdirects a WAL write, then crashes the process once the durable mark has passed the write.
     */
    | {
      readonly kind: "misdirect";
      readonly node: number;
      /** Relative position (0 to 1) in the segment at which the write lands. */
      readonly place: number;
      readonly downMs: number;
    }
    /** Starts a spare node, which joins the cluster. */
    | { readonly kind: "join"; readonly node: number }
    /** Removes a member. */
    | { readonly kind: "remove"; readonly node: number }
    /** Moves one replica of a partition to a node that has none. */
    | {
      readonly kind: "move";
      readonly partition: number;
      readonly leaving: number;
      readonly arriving: number;
      /** Delay after which the same move is requested again. */
      readonly againMs?: number;
    }
    /** Restarts a node that was emulating the first release as the current version. */
    | { readonly kind: "upgrade"; readonly node: number; readonly downMs: number }
    /** Drains a member and reactivates it later. */
    | { readonly kind: "drain"; readonly node: number; readonly durationMs: number }
    /** Stalls a node between two steps of two-phase commit, and may then crash it. */
    | {
      readonly kind: "stall-commits";
      readonly node: number;
      /** Command at which the stall begins, once `skip` of its kind have been sent. */
      readonly step: "prepare" | "commit" | "abort" | "ask" | "forget";
      readonly skip: number;
      readonly durationMs: number;
      /** Downtime after the crash. Without it, the node sends the delayed commands. */
      readonly downMs?: number;
    }
    /** Drops all Raft messages of a partition. It may stay lost after the cluster has healed. */
    | { readonly kind: "lose-partition"; readonly partition: number; readonly durationMs: number }
    /** Abandons a partition, after which its keys need not be consistent with the others. */
    | { readonly kind: "abandon"; readonly partition: number }
    | TieringFault
    | MachineFault
  );

export type FaultKind = Fault["kind"];

/** Fault kinds that may occur any number of times in a run. */
export const REPEATED_KINDS = [
  "crash",
  "power-cut",
  "crash-all",
  "stop",
  "pause",
  "partition",
  "isolate",
  "bridge",
  "ring",
  "one-way",
  "clog",
  "slow-link",
  "refuse",
  "reset",
  "late-frames",
  "wall-jump",
  "clock-rate",
  "slow-sync",
  "sync-failure",
  "disk-full",
  "snapshot",
  "transfer",
] as const satisfies readonly FaultKind[];

/** Fault kinds that destroy a node's replicas. Three replicas tolerate only one of them per run. */
export const LOSING_KINDS = [
  "wipe",
  "rot",
  "misdirect",
  "remove",
] as const satisfies readonly FaultKind[];

/** Fault kinds that model admin operations. */
export const OPERATOR_KINDS = ["move", "drain"] as const satisfies readonly FaultKind[];

export const FAULT_KINDS: readonly FaultKind[] = [
  ...REPEATED_KINDS,
  ...LOSING_KINDS,
  ...OPERATOR_KINDS,
  "join",
];

/** The cluster shape for which faults are generated. */
export interface FaultScene {
  readonly nodes: number;
  readonly partitions: number;
  /** The only node whose wall clock may jump in this run. See `docs/internals/simulator.md`. */
  readonly skewed: number;
}

/** Generates a random fault of a repeatable kind. */
export function drawFault(
  random: SeededRandom,
  kind: typeof REPEATED_KINDS[number],
  atMs: number,
  { nodes, partitions, skewed }: FaultScene,
): Fault {
  const node = random.int(nodes);
  const other = (node + 1 + random.int(nodes - 1)) % nodes;
  const target: Target = random.chance(0.4) ? { leaderOf: random.int(partitions + 1) } : node;
  const durationMs = Math.round(random.between(20, 200) * random.pick([1, 4, 15]));
  const some = () => {
    const left = Array.from({ length: nodes }, (_, i) => i).filter(() => random.chance(0.5));
    return left.length % nodes === 0 ? [node] : left;
  };
  switch (kind) {
    case "crash":
    case "stop":
      return { atMs, kind, node: target, downMs: durationMs };
    case "sync-failure":
      return { atMs, kind, node: target, downMs: durationMs, power: random.chance(0.5) };
    case "power-cut":
      return { atMs, kind, node: target, downMs: durationMs, silent: random.chance(0.5) };
    case "crash-all":
      return { atMs, kind, power: random.chance(0.7), downMs: durationMs };
    case "pause":
      return { atMs, kind, node: target, durationMs };
    case "partition":
      return { atMs, kind, left: some(), durationMs };
    case "isolate": {
      const lost = random.pick(["sent", "received", "both"] as const);
      return { atMs, kind, node: target, lost, durationMs };
    }
    case "bridge":
      return { atMs, kind, node, left: some(), durationMs };
    case "ring":
      return { atMs, kind, durationMs };
    case "one-way":
    case "clog":
    case "refuse":
      return { atMs, kind, from: node, to: other, durationMs };
    case "slow-link": {
      const delayMs = Math.round(random.between(2, 20) * random.pick([1, 10]));
      return { atMs, kind, from: node, to: other, delayMs, durationMs };
    }
    case "reset":
      return { atMs, kind, from: node, to: other };
    case "late-frames":
      return { atMs, kind, from: target, chance: random.pick([0.05, 0.2, 0.5]), durationMs };
    case "wall-jump": {
      const scaleMs = random.pick([500, 60_000, 86_400_000]);
      return { atMs, kind, node: skewed, offsetMs: Math.round(random.between(-scaleMs, scaleMs)) };
    }
    case "clock-rate":
      return { atMs, kind, node, rate: random.pick([0.9, 0.99, 1, 1.01, 1.1]) };
    case "slow-sync": {
      const delayMs = Math.round(random.between(20, 500));
      return { atMs, kind, node: target, delayMs, durationMs };
    }
    case "disk-full": {
      const freeBytes = random.pick([0, 20_000, 200_000, 100 * 1024 * 1024]);
      return { atMs, kind, node: target, freeBytes, durationMs };
    }
    case "snapshot":
      return { atMs, kind, node: target };
    case "transfer":
      return { atMs, kind, to: node };
  }
}

/** Generates a random fault that destroys the replicas on `node`. */
export function drawLosingFault(
  random: SeededRandom,
  kind: typeof LOSING_KINDS[number],
  atMs: number,
  node: number,
): Fault {
  const downMs = 10 + random.int(500);
  switch (kind) {
    case "wipe":
      return { atMs, kind, node, downMs };
    case "rot": {
      const places = Array.from({ length: random.pick([1, 1, 3]) }, () => random.float());
      const file = random.chance(0.7) ? "log" : "snapshot";
      return { atMs, kind, node, file, power: random.chance(0.5), downMs, places };
    }
    case "misdirect":
      return { atMs, kind, node, place: random.float(), downMs };
    case "remove":
      return { atMs, kind, node };
  }
}

/** Generates a random admin operation. */
export function drawOperatorFault(
  random: SeededRandom,
  kind: typeof OPERATOR_KINDS[number],
  atMs: number,
  { nodes, partitions }: FaultScene,
): Fault {
  switch (kind) {
    case "move": {
      // The range includes the meta group.
      const partition = random.int(partitions + 1);
      const order = { partition, leaving: random.int(3), arriving: random.int(nodes) };
      const again = random.chance(0.4) ? { againMs: 20 + random.int(400) } : {};
      return { atMs, kind, ...order, ...again };
    }
    case "drain":
      return { atMs, kind, node: random.int(nodes), durationMs: 500 + random.int(3000) };
  }
}

/** Restricts `fault` to a cluster of `nodes` nodes. Returns null if it no longer applies. */
export function restrictToNodes(fault: Fault, nodes: number): Fault | null {
  const fits = (target: Target) => typeof target !== "number" || target < nodes;
  if ("node" in fault && !fits(fault.node)) return null;
  if ("from" in fault && !fits(fault.from)) return null;
  if ("to" in fault && !fits(fault.to)) return null;
  if (!("left" in fault)) return fault;
  const left = fault.left.filter(fits);
  return left.length === 0 ? null : { ...fault, left };
}

/** Returns the number of nodes whose clock jumps or drifts. The fault model allows one. */
export function countWrongClocks(faults: readonly Fault[]): number {
  const nodes = faults.flatMap((fault) =>
    fault.kind === "wall-jump" || fault.kind === "clock-rate" && fault.rate !== 1 ? fault.node : []
  );
  return new Set(nodes).size;
}
