// Options of the whole-API workload. Each seed enables a random subset of its features (swarm
// testing), so that the enabled ones interact often.

import type { ConnectOptions } from "../../../../src/client/mod.ts";
import type { SeededRandom } from "../../world/random.ts";
import { FAMILIES, type Family } from "./model/redis.ts";
import { drawRedisRounds, type RedisRoundName } from "./redis/rounds.ts";

/** Ways of sending requests on a group of keys, by frontend. */
export const STYLES = {
  redis: ["single", "pipeline", "multi", "watch", "eval", "blocking", "keyspace"],
  sdk: [
    "key",
    "txn",
    "atomic",
    "batch",
    "list",
    "snapshot",
    "clear",
    "stale",
    "sdk-read",
    "sdk-write",
    "transact",
  ],
  http: ["http-key", "http-txn", "http-batch", "deno-kv"],
  httpVariants: ["http-read", "http-write", "http-malformed", "http-clear"],
} as const;
export type Style = typeof STYLES[keyof typeof STYLES][number];
export const ALL_STYLES: readonly Style[] = Object.values(STYLES).flat();

/**
 * Sequences of requests that applications send often, but that independent draws rarely produce:
 * - `expire`: a Redis command is followed by a `PEXPIRE` of its key.
 * - `bound`: a transaction ends with an increment that has a tight bound.
 * - `repeat`: a batch reads one key many times, while the key is being written.
 * - `read-back`: an SDK client follows each call with a stale read, often from its cache.
 * - `rewatch`: a Redis client watches keys again, or selects another database inside `MULTI`.
 * - `branch`: a `transact` callback writes what it has read, and an SDK client lists from its cache.
 * - `balancer`: a Redis client changes its node within a `SCAN`, and before `EVALSHA`.
 * - `hang-up`: a Redis client that may interrupt its calls disconnects before their replies.
 * - `read-only`: a Redis client sends `READONLY`, and reads a key after writing it.
 * - `list-in-script`: a script finds keys with `KEYS`, and is pipelined behind another command.
 * - `local-reads`: most calls of `transact` have `reads: "local"`, also in the scenarios.
 */
export const HABITS = [
  "expire",
  "bound",
  "repeat",
  "read-back",
  "rewatch",
  "branch",
  "balancer",
  "hang-up",
  "read-only",
  "list-in-script",
  "local-reads",
] as const;
export type Habit = typeof HABITS[number];

/** Programs that run next to the groups and have their own checks. */
export const SCENARIOS = [
  "lock",
  "election",
  "lease",
  "queue",
  "rate-limit",
  "log",
  "quota",
  "bank",
  "orders",
  "fencing",
] as const;
export type ScenarioName = typeof SCENARIOS[number];

/** Checks of one client on keys of its own, in `rounds/`. */
export const ROUNDS = [
  "values",
  "collections",
  "watches",
  "deno-kv",
  "coordination",
  "status",
  "access",
  "transact",
  "bounds",
  "bursts",
  "idempotency",
  "revocation",
  "routes",
  "sdk-options",
  "offline-cache",
] as const;
/** Rounds that generate their inputs from pools, and so gain most from many seeds. */
export const GENERATED_ROUNDS: readonly RoundName[] = [
  "idempotency",
  "revocation",
  "routes",
  "sdk-options",
];
export type RoundName = typeof ROUNDS[number];

export interface ApiOptions {
  /** Number of groups of keys that are in use at the same time. */
  readonly groups: number;
  /** Number of clients of each group. */
  readonly clients: number;
  /** Mean pause of a client between requests. */
  readonly pauseMs: number;
  readonly styles: readonly Style[];
  /** Command families from which each group draws. Defaults to all. */
  readonly families?: readonly Family[];
  /** Fraction of a family's commands that one group uses. Defaults to 1. */
  readonly commandShare?: number;
  readonly habits?: readonly Habit[];
  readonly scenarios?: readonly ScenarioName[];
  readonly redisRounds?: readonly RedisRoundName[];
  readonly rounds?: readonly RoundName[];
  /** Whether the run ends with admin operations that change the cluster. */
  readonly administers?: boolean;
  /** Probability that an HTTP connection breaks, for each chunk of its response. */
  readonly lossChance: number;
  /** Whether `fetch` silently resends a request whose connection broke before the response. */
  readonly resends?: boolean;
  /** Whether the SDK has the runtime's own `fetch` and sockets, and so streams its calls. */
  readonly streams?: boolean;
  /** Options of the SDK clients that use the groups. */
  readonly sdk?: Pick<ConnectOptions, "maxInFlight" | "hedgeAfterMs">;
  /** Probability that an SDK call is aborted, gets a short deadline, or has its client closed. */
  readonly interruptChance: number;
  /** Probability that a replica reports the outcome of an applied proposal as unknown. */
  readonly lostOutcomeChance?: number;
  /** Maximum duration for which one partition rejects all proposals. None does by default. */
  readonly overloadMsMax?: number;
  /**
   * Maximum duration for which the memory of a node is full. If it is set, even to 0, the memory of
   * the healed cluster fills up too.
   */
  readonly fullMemoryMsMax?: number | undefined;
  /** Maximum duration of the pauses of the SDK's process. There are none by default. */
  readonly clientPauseMsMax?: number;
  /** Whether clients send requests to each node as soon as it listens. */
  readonly probesStartups?: boolean;
  /** Whether a Redis client caches some groups with `CLIENT TRACKING`. */
  readonly tracks?: boolean;
  /** Whether leaders often drop their watch histories. */
  readonly dropsHistories?: boolean;
  /** Whether the revision floor is raised repeatedly. */
  readonly raisesRevisions?: boolean;
  /** Whether a node restarts after the cluster has been idle, and then gets the first requests. */
  readonly restartsWhenIdle?: boolean;
  /** Whether the run ends by idling until all sessions and pinned views must have expired. */
  readonly outlastsRetention?: boolean;
}

/** The options that turn off every disturbance. */
export const CALM_API = {
  lossChance: 0,
  interruptChance: 0,
  lostOutcomeChance: 0,
  overloadMsMax: 0,
  fullMemoryMsMax: undefined,
  clientPauseMsMax: 0,
  dropsHistories: false,
  raisesRevisions: false,
  restartsWhenIdle: false,
  administers: false,
} as const satisfies Partial<ApiOptions>;

export const ALL_FAMILIES = Object.keys(FAMILIES) as Family[];

export function drawApiOptions(random: SeededRandom): ApiOptions {
  const share = random.pick([0.25, 0.5]);
  const atomic = random.pick<Style>(["multi", "watch", "eval", "txn", "transact"]);
  return {
    groups: 2 + random.int(2),
    clients: 2 + random.int(2),
    pauseMs: random.pick([10, 40]),
    styles: ALL_STYLES.filter((style) => random.chance(share) || style === atomic),
    families: random.pick<readonly Family[]>([
      ["string", ...ALL_FAMILIES],
      ["string"],
      [random.pick(ALL_FAMILIES), random.pick(ALL_FAMILIES)],
    ]),
    commandShare: random.pick([1, 0.4, 0.2]),
    scenarios: SCENARIOS.filter(() => random.chance(0.2)),
    redisRounds: drawRedisRounds(random.stream("redis-rounds")),
    lossChance: random.pick([0, 0.02, 0.1]),
    resends: random.chance(0.3),
    interruptChance: random.pick([0, 0, 0.05]),
    lostOutcomeChance: random.pick([0, 0.05, 0.2]),
    clientPauseMsMax: random.pick([0, 0, 0, 1200]),
    probesStartups: random.chance(0.5),
    outlastsRetention: random.chance(0.02),
    // Only some runs have tokens, and without them the access rounds do nothing.
    rounds: ROUNDS.filter((name) => {
      if (name === "bursts" || name === "offline-cache") return random.stream(name).chance(0.15);
      if (GENERATED_ROUNDS.includes(name)) return random.stream(name).chance(0.3);
      return random.chance(name === "access" ? 0.5 : 0.2);
    }),
    administers: random.chance(0.15),
    streams: random.chance(0.5),
    sdk: { maxInFlight: random.pick([1, 2, 256]), ...random.chance(0.5) && { hedgeAfterMs: 1 } },
    habits: HABITS.filter((name) => random.stream(name).chance(0.35)),
    tracks: random.stream("tracks").chance(0.3),
    dropsHistories: random.chance(0.2),
    raisesRevisions: random.chance(0.15),
    restartsWhenIdle: random.chance(0.3),
    overloadMsMax: random.pick([0, 0, 0, 30, 400]),
    ...random.chance(0.2) && { fullMemoryMsMax: random.pick([0, 600, 1500]) },
  };
}
