// The theme `sustained-load`: a few requests must finish while other clients keep writing the
// same keys. The load ends as soon as the requests finish, so a seed that passes is cheap.

import { drawFault, type Fault } from "../../faults/faults.ts";
import type { LimitOverrides } from "../../limits/ranges.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { SimOptions } from "../../schedule.ts";
import type { Plot } from "../plot.ts";
import type { BystanderKind, RequestKind } from "./requests.ts";
import type { SceneName } from "./scenes.ts";
import { times } from "../../../support/arrays.ts";

export interface ProgressOptions {
  readonly scene: SceneName;
  /** The request that each background client repeats without a pause. */
  readonly writers: readonly RequestKind[];
  /** The requests that each foreground client sends in turn. */
  readonly contenders: readonly (readonly RequestKind[])[];
  /** The request of a client whose keys nobody else uses. */
  readonly bystander: BystanderKind;
  /** Number of times that a leader drops its reservations. */
  readonly drops: number;
  /** Fault that hits the holder of a reservation in the scene `lost-holder`. */
  readonly loss: "crash" | "isolate" | "pause";
}

/** Writes of one key, which never conflict and so never wait for a turn. */
const PLAIN_WRITERS: readonly RequestKind[] = ["append", "http-append"];
const WRITERS: readonly RequestKind[] = [...PLAIN_WRITERS, "multi", "script", "txn", "transact"];
const CONTENDERS: readonly RequestKind[] = [
  ...["multi", "script", "long-script", "long-read", "shifting-script"] as const,
  ...["bulk-multi", "union", "txn", "transact", "transact-list", "transact-read"] as const,
  ...["snapshot", "clear", "long-listing", "long-listing-all", "long-sweep"] as const,
];
const FAULT_KINDS = ["crash", "pause", "isolate", "reset", "transfer", "slow-sync"] as const;
/** Time in which the scene `faults` injects them. */
const FAULTY_MS = 300;

function drawClients(
  random: SeededRandom,
  scene: SceneName,
): Pick<ProgressOptions, "writers" | "contenders"> {
  const plain = times(3, () => random.pick(PLAIN_WRITERS));
  switch (scene) {
    case "recovery": {
      const writer = random.pick<RequestKind>(["append", "txn", "shared-read", "shared-read"]);
      const contender = writer === "shared-read" ? "clear" : random.pick(CONTENDERS);
      return { writers: Array(5).fill(writer), contenders: [[contender]] };
    }
    case "lost-holder":
      return { writers: plain, contenders: [[random.pick(["long-script", "transact"])]] };
    case "greedy-token":
      return { writers: plain, contenders: [[random.pick(["long-script", "multi", "transact"])]] };
    default: {
      const kinds = times(2, () => random.pick(CONTENDERS));
      const contenders = times(1 + random.int(3), () => times(2, () => random.pick(kinds)));
      if (random.chance(0.15)) contenders.push([random.pick(["endless", "endless-writer"])]);
      const writers = [plain[0], ...times(1 + random.int(2), () => random.pick(WRITERS))];
      if (kinds.includes("long-sweep")) writers.push("expiring", "expiring");
      if (kinds.includes("union")) writers.push("add-member", "add-member");
      if (kinds.includes("clear") || kinds.includes("snapshot")) writers.push("txn", "txn");
      return { writers, contenders };
    }
  }
}

export function sustainedLoad(random: SeededRandom, drawn: SimOptions): Plot {
  const scene = random.pick<SceneName>([
    ...Array(9).fill("contention"),
    ...["faults", "faults", "recovery", "lost-holder", "lost-holder", "greedy-token"],
  ]);
  const progress: ProgressOptions = {
    scene,
    ...drawClients(random, scene),
    bystander: random.pick(["hash", "pipeline", "script", "http", "sdk"]),
    drops: scene === "faults" || scene === "contention" ? random.pick([0, 1, 4]) : 0,
    loss: random.pick(["crash", "isolate", "pause"]),
  };
  // Near nodes pool their transactions, whose shared locks then leave gaps.
  const sharesLocks = progress.writers.includes("shared-read");
  const limits: LimitOverrides = {
    // Without pauses, a script that runs for this long would cause an election.
    REDIS_LONG_MS_MAX: 1000,
    ...random.chance(0.5) && { REDIS_SLICE_STEPS_MAX: 2 },
    ...random.chance(0.5) && { REDIS_STEP_UNITS: 2000, REDIS_STEP_MEMBERS: 2 },
    ...random.chance(0.3) && { REDIS_DOCUMENT_SIZE_BYTES_MAX: 64 },
    ...scene === "greedy-token" && { RESERVATIONS_MAX: 4 },
    ...sharesLocks && { CLEAR_BATCH_KEYS: 2 },
  };
  const partitions = scene === "greedy-token"
    ? 1
    : random.pick(scene === "lost-holder" ? [1, 2] : [1, 2, 3, 3]);
  const faults: Fault[] = times(scene === "faults" ? 1 + random.int(3) : 0, () => {
    const cluster = { nodes: 3, partitions, skewed: 0 };
    return drawFault(random, random.pick(FAULT_KINDS), random.int(FAULTY_MS), cluster);
  });
  const options: SimOptions = {
    ...drawn,
    nodes: 3,
    spares: 0,
    partitions,
    lostNode: -1,
    beginsOld: false,
    tokens: scene === "greedy-token" || random.chance(0.3),
    networkDelayMsMean: random.pick(sharesLocks ? [2, 12] : [2, 3]),
    syncDelayMsMean: random.pick([1, 2]),
    splitChance: 0,
    snapshotLogBytes: 1024 * 1024,
    safetyMs: faults.length > 0 ? 2 * FAULTY_MS : 0,
    limits,
    progress,
  };
  return { options, faults };
}
