// Draws the options of an SDK call from the SDK's own table of option names. `coverage_test.ts`
// fails if an option has no pool here.

import { OPTIONS } from "../../../../../src/client/option_names.ts";
import { type Environment, TIMEOUT_MS } from "../environment.ts";
import { createCheckingHooks, rejectIgnoredOption } from "../sdk_hooks.ts";
import type { Json } from "./round.ts";

export type Method = keyof typeof OPTIONS;

/** Unit of the TTLs. It is so long that neither a run nor a clock fault changes a rounded TTL. */
export const TTL_UNIT_MS = 1e9;
export const STALENESS_MS = 60;

/** The state of a round that arguments refer to. */
export interface ArgumentContext {
  readonly env: Environment;
  readonly prefix: string;
  /** Revision of the key that the call concerns. */
  readonly revision: number;
  readonly lease: unknown;
}

const flag = () => [true, false];
/** Pool of an option whose value the caller takes from an earlier result. */
const wanted = () => [true];
const ttls = () => [TTL_UNIT_MS, 2 * TTL_UNIT_MS];

export const SDK_POOLS: Readonly<Record<string, (context: ArgumentContext) => unknown[]>> = {
  after: wanted,
  attemptTimeoutMs: () => [600, 1200],
  beyond: () => ["fail", "clamp", "wrap"],
  consistency: () => ["linearizable", "stale", "stale"],
  contentType: () => ["application/json", "application/ld+json"],
  cost: () => [1, 2],
  cursor: wanted,
  delay: () => [0, 150],
  delayMs: () => [0, 1, 150],
  end: ({ prefix }) => ["b", "b0", "c", "z"].map((name) => prefix + name),
  fetch: ({ env }) => [env.sdkOptions.fetch],
  fetchMayResend: ({ env }) => [env.sdkOptions.fetchMayResend],
  hedgeAfterMs: () => [1, 50],
  hooks: () => [{ ...createCheckingHooks(), log: rejectIgnoredOption }],
  idempotencyKey: ({ env, prefix }) => [`receipt/${prefix}${env.random.uint32()}`],
  idempotencyTtlMs: ttls,
  ifRevision: ({ revision }) => [revision, revision, revision + 1, 0],
  initial: () => [1, 4n],
  intervalMs: () => [20, 400],
  json: () => ["parsed", "text"],
  keep: () => ["all", "all", "read"],
  keepTtl: flag,
  keysOnly: flag,
  lease: ({ lease }) => [lease],
  limit: () => [1, 2, 3],
  max: () => [5, 9n],
  maxAttempts: () => [1, 2],
  maxBytes: () => [1 << 20],
  maxInFlight: () => [1, 256],
  maxStalenessMs: () => [STALENESS_MS],
  maxWatches: () => [4, 64],
  min: () => [-2, 0n],
  pageSize: () => [1, 2, 100],
  prefix: ({ prefix }) => [prefix, prefix, `${prefix}b`],
  progress: flag,
  reads: () => ["leader", "local"],
  reconnectTimeoutMs: () => [TIMEOUT_MS],
  reverse: flag,
  signal: () => [new AbortController().signal],
  snapshot: wanted,
  start: ({ prefix }) => ["", "a", "a0", "b"].map((name) => prefix + name),
  strict: flag,
  timeoutMs: () => [TIMEOUT_MS],
  token: () => ["root", () => "root"],
  ttlMs: ttls,
  visibilityMs: ttls,
  window: () => ["fixed", "sliding"],
  windowMs: ttls,
};

/** Groups of options of which a call may have only one. */
const EXCLUSIVE = [["lease", "keepTtl", "ttlMs"], ["snapshot", "moment", "cursor", "consistency"]];

/** Returns a valid subset of the options of `method`, which includes those that are `required`. */
export function drawArguments(
  context: ArgumentContext,
  method: Method,
  ...required: string[]
): Json {
  const { random } = context.env;
  const options: Json = {};
  const add = (name: string) => options[name] ??= random.pick(SDK_POOLS[name](context));
  for (const name of OPTIONS[method].known) {
    if (name !== "" && (required.includes(name) || random.chance(0.5))) add(name);
  }
  for (const group of EXCLUSIVE) {
    const kept = random.pick(group);
    // A cursor may resume a stale list.
    const isKept = (name: string) => name === kept || kept === "cursor" && name === "consistency";
    if (group.filter((name) => options[name] !== undefined).length < 2) continue;
    for (const name of group) if (!isKept(name)) delete options[name];
  }
  if (options.delayMs !== undefined) delete options.delay;
  if (options.beyond === "wrap") ["min", "max"].forEach(add);
  if (options.consistency !== "stale") delete options.maxStalenessMs;
  if (options.idempotencyKey === undefined) delete options.idempotencyTtlMs;
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined));
}
