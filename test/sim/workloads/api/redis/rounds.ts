// Plays the Redis rounds that a seed enables: a few under faults, and each on the healed cluster.

import type { Environment } from "../environment.ts";
import type { Scenario } from "../scenario.ts";
import {
  checkBatchedReads,
  checkBlocking,
  checkBlockingStreams,
  checkHyperLogLogs,
  checkLongPipeline,
  checkScan,
  checkTranscript,
} from "./data_rounds.ts";
import { checkDatabases } from "./database_round.ts";
import {
  checkKeyChain,
  checkManyReads,
  checkPendingEntries,
  checkSpreadCollections,
} from "./limit_rounds.ts";
import { checkConditionalWrites, checkDump, checkFunctions } from "./newer_rounds.ts";
import { checkNotifications } from "./event_rounds.ts";
import { checkPubSub, checkTracking } from "./push_rounds.ts";
import { Interrupted, Round } from "./round.ts";
import { checkAccess, checkClients, checkServer, checkTopology } from "./server_rounds.ts";

/** Probability that a step plays a round. */
const ROUND_CHANCE = 0.2;

const CHECKS = {
  commands: (round: Round) => checkTranscript(round, "commands"),
  scripts: (round: Round) => checkTranscript(round, "scripts"),
  collections: (round: Round) => checkTranscript(round, "collections"),
  connection: (round: Round) => checkTranscript(round, "connection"),
  pipeline: checkLongPipeline,
  "batched-reads": checkBatchedReads,
  scan: checkScan,
  blocking: (round: Round) => checkBlockingStreams(round).then(() => checkBlocking(round)),
  pubsub: checkPubSub,
  notifications: checkNotifications,
  tracking: checkTracking,
  server: checkServer,
  clients: checkClients,
  topology: checkTopology,
  access: checkAccess,
  "many-reads": checkManyReads,
  "pending-entries": checkPendingEntries,
  "key-chain": checkKeyChain,
  "spread-collections": checkSpreadCollections,
  databases: checkDatabases,
  hyperloglogs: checkHyperLogLogs,
  geo: (round: Round) => checkTranscript(round, "geo"),
  "conditional-writes": checkConditionalWrites,
  dump: checkDump,
  functions: checkFunctions,
} as const;
export type RedisRoundName = keyof typeof CHECKS;
export const REDIS_ROUNDS = Object.keys(CHECKS) as readonly RedisRoundName[];

/** Draws the rounds of a seed. Those that check the most code or need a fault are more likely. */
export function drawRedisRounds(random: Environment["random"]): RedisRoundName[] {
  const chances: Partial<Record<RedisRoundName, number>> = {
    commands: 0.6,
    collections: 0.3,
    "batched-reads": 0.4,
    "many-reads": 0.1,
    "pending-entries": 0.1,
    "key-chain": 0.1,
    "spread-collections": 0.08,
  };
  return REDIS_ROUNDS.filter((name) => random.chance(chances[name] ?? 0.2));
}

export function createRedisRounds(env: Environment, kinds: readonly RedisRoundName[]): Scenario {
  let count = 0;
  const finished = new Set<RedisRoundName>();
  const play = async (kind: RedisRoundName, isHealed: boolean) => {
    using round = new Round(env, `redis-${kind}-${++count}.`, isHealed);
    try {
      await CHECKS[kind](round);
      env.note(round.name, "is complete");
      if (isHealed) finished.add(kind);
    } catch (error) {
      if (!(error instanceof Interrupted)) throw error;
    }
  };
  return {
    async step() {
      if (env.random.chance(ROUND_CHANCE)) await play(env.random.pick(kinds), false);
    },
    async conclude() {
      for (const kind of kinds) if (!finished.has(kind)) await play(kind, true);
    },
  };
}
