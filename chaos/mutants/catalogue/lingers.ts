// Mutants that make a batch wait for too long, for the wrong clients, or not at all.

import { killedBy, type Mutant } from "../types.ts";

const inLinger = killedBy("test/base/linger_test.ts");
const inRounds = killedBy("test/node/api/request_rounds_test.ts");
const inConnection = killedBy("test/redis/shared_connection_test.ts");
const inCluster = killedBy("test/sim/scenarios/redis/shared_rounds_long_test.ts");

export const LINGER_MUTANTS: readonly Mutant[] = [
  {
    name: "linger-never-backs-off",
    breaks: "linger-is-bounded",
    recipe: inLinger("hundred"),
    file: "src/base/linger.ts",
    target: "return this.#backoffBatches > 0;",
    replacement: "return this.#backoffBatches < 0;",
  },
  {
    name: "linger-backs-off-only-for-batches",
    breaks: "linger-is-bounded",
    recipe: inLinger("hundredth"),
    file: "src/base/linger.ts",
    target: "nowMs + factor * waitedMs;",
    replacement: "nowMs + 0 * factor * waitedMs;",
  },
  {
    name: "linger-extends-without-end",
    breaks: "linger-is-bounded",
    recipe: inLinger("extend"),
    file: "src/base/linger.ts",
    target: "idleMs < LINGER_MS_MAX && wait.iterationsLeft-- > 0",
    replacement: "wait.iterationsLeft-- > 0",
  },
  {
    name: "open-loop-passes-for-returning-clients",
    breaks: "linger-is-bounded",
    recipe: inRounds("fill"),
    file: "src/base/linger.ts",
    target: "this.#wait.sinceMs > LINGER_MS_MAX;",
    replacement: "this.#wait.sinceMs > 100 * LINGER_MS_MAX;",
  },
  {
    name: "round-waits-for-a-slow-partition",
    breaks: "linger-is-bounded",
    recipe: inRounds("slower"),
    file: "src/node/api/request_rounds.ts",
    target: "PROMPT_FACTOR * fastestMs + marginMs,",
    replacement: "100 * PROMPT_FACTOR * fastestMs + marginMs,",
  },
  {
    name: "read-round-has-the-margin-of-writes",
    breaks: "linger-is-bounded",
    recipe: inRounds("zone"),
    file: "src/node/api/request_rounds.ts",
    target: "PROMPT_MARGIN_SHARE * this.#promptMsMax;",
    replacement: "PROMPT_MARGIN_SHARE * COMMIT_MS_MAX;",
  },
  {
    name: "round-waits-for-distant-leaders",
    breaks: "linger-is-bounded",
    recipe: inRounds("distant"),
    file: "src/node/api/request_rounds.ts",
    target: "durationMs <= this.#promptMs;",
    replacement: "durationMs <= 100 * this.#promptMs;",
  },
  {
    name: "round-holds-few-clients",
    breaks: "linger-is-bounded",
    recipe: inRounds("few"),
    file: "src/node/api/request_rounds.ts",
    target: "this.#linger.clients >= REQUEST_ROUND_CLIENTS_MIN",
    replacement: "this.#linger.clients >= REQUEST_ROUND_CLIENTS_MIN / 8",
  },
  {
    name: "round-keeps-waiting-for-a-lost-leader",
    breaks: "linger-is-bounded",
    recipe: inRounds("loses"),
    file: "src/node/api/request_rounds.ts",
    target: "if (nowMs - member.startMs < this.#stallMs) return;",
    replacement: "if (nowMs - member.startMs < 1000 * this.#stallMs) return;",
  },
  {
    name: "sets-skip-the-round",
    breaks: "concurrent writes share their rounds",
    recipe: inCluster("SETs"),
    file: "src/node/api/batch_queue.ts",
    target: "isGathering(this.#partition, timeoutMs)",
    replacement: "isGathering(this.#partition, 0)",
  },
  {
    name: "gets-skip-the-round",
    breaks: "concurrent reads share their rounds",
    recipe: inCluster("GETs"),
    file: "src/redis/keyspace/keyspace.ts",
    target: "createReadPolicy(clock, this.isStale)",
    replacement: "createReadPolicy(clock, true)",
  },
  {
    name: "puts-skip-the-round",
    breaks: "concurrent writes share their rounds",
    recipe: inCluster("HTTP"),
    file: "src/node/routing/write_service.ts",
    target: "partitionOf(command.key), options.timeoutMs, send)",
    replacement: "partitionOf(command.key), 0, send)",
  },
  {
    name: "shared-connection-does-not-linger",
    breaks: "concurrent writes share their rounds",
    recipe: inCluster("tasks"),
    file: "src/redis/connection/shared_linger.ts",
    target: "this.#isShared ||= waitingCount > 0;",
    replacement: "this.#isShared = false;",
  },
  {
    name: "lane-does-not-linger",
    breaks: "concurrent writes share their rounds",
    recipe: inCluster("tasks"),
    file: "src/redis/scheduling/lane.ts",
    target: "if (clients <= 1 ||",
    replacement: "if (clients >= 0 ||",
  },
  {
    name: "lingering-connection-misses-the-shutdown",
    breaks: "a node stops promptly",
    recipe: inConnection("brings"),
    file: "src/redis/connection/connection.ts",
    target: "if (this.#isFinishing && input.receivedBytes === 0) return;",
    replacement: "if (this.#isFinishing && input.receivedBytes < 0) return;",
  },
  {
    name: "single-task-lingers",
    breaks: "linger-is-bounded",
    recipe: inConnection("single"),
    file: "src/redis/connection/shared_linger.ts",
    target: "this.#isShared ||= waitingCount > 0;",
    replacement: "this.#isShared = true;",
  },
];
