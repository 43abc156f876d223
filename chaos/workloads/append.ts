// The `append` workload, which tests exactly-once writes under retries.
//
// A call appends by read-modify-write: it reads the list, then sends a conditional put and retries
// it under one idempotency key. If a retry were applied twice, or reported a conflict with its own
// first attempt, the element would appear twice and the checker would detect it.

import { appendKv } from "../../checker/mod.ts";
import { draw } from "../base/random.ts";
import { sleep } from "../base/sleep.ts";
import type { Random } from "../types.ts";
import { appliedPosition, kvRequest, overwrite, requestCall, undecided } from "./kv_calls.ts";
import type { Call, Outcome, WorkloadDefinition, WorkloadRun, WorkloadSettings } from "./types.ts";

/** Appends after which a new list is started, to keep values and model states small. */
const ELEMENTS_MAX = 60;
/** Maximum number of attempts under one idempotency key. */
const ATTEMPTS_MAX = 10;
/** Every fifth client repeats each acknowledged write, as if the response had been lost. */
const REPEATER_EVERY = 5;
/** Maximum delay before a repeat. Faults that start in the meantime separate the attempts. */
const REPEAT_AFTER_MS_MAX = 1000;
/** Maximum number of read-modify-write rounds in one call. */
const ROUNDS_MAX = 6;

function get(key: string, attemptsMax?: number): Call {
  const input = { f: "get", key } as const;
  return requestCall(
    "get",
    input,
    kvRequest(input),
    ({ status, body }) => status === 404 ? "" : body.value!,
    attemptsMax,
  );
}

function append(key: string, element: string, repeatAfterMs?: number): Call {
  return {
    kind: "append",
    input: { f: "append", key, value: element },
    async perform(session): Promise<Outcome> {
      for (let round = 0; round < ROUNDS_MAX; round++) {
        const before = await session.attempt(kvRequest({ f: "get", key }));
        if (before.kind !== "decided") return { type: "fail", error: before.error };
        const found = before.status === 200;
        const value = `${found ? before.body.value : ""}${element}`;
        const send = () =>
          session.persist(
            kvRequest(
              found
                ? { f: "cas", key, value, ifMatch: before.body.revision as number }
                : { f: "put", key, value, ifNoneMatch: "*" },
            ),
            `${session.id}.${round}`,
            ATTEMPTS_MAX,
          );
        let response = await send();
        if (response.kind !== "decided") return undecided(response);
        if (repeatAfterMs !== undefined && response.status !== 412) {
          await sleep(repeatAfterMs);
          const repeated = await send();
          if (repeated.kind === "decided") response = repeated;
        }
        // Under an idempotency key, 412 is as definite as 200: this round had no effect.
        if (response.status !== 412) {
          return { type: "ok", output: null, ...appliedPosition(response) };
        }
      }
      return { type: "fail", error: "conflict in every round" };
    },
  };
}

class AppendRun implements WorkloadRun {
  readonly model = appendKv();
  readonly #random: Random;
  readonly #appends: number[];
  #lastElement = 0;

  constructor({ keys, random }: WorkloadSettings) {
    this.#random = random;
    this.#appends = new Array(keys).fill(0);
  }

  #key(list: number): string {
    return `a${list}.${Math.floor(this.#appends[list]! / ELEMENTS_MAX)}`;
  }

  next(client: number): Call {
    const list = draw(this.#random, this.#appends.length);
    const key = this.#key(list);
    if (this.#random() < 0.35) return get(key);
    this.#appends[list]!++;
    const repeats = client % REPEATER_EVERY === 1;
    const repeatAfterMs = repeats ? this.#random() * REPEAT_AFTER_MS_MAX : undefined;
    return append(key, `${++this.#lastElement} `, repeatAfterMs);
  }

  #listKeys(): string[] {
    return this.#appends.flatMap((appends, list) =>
      Array.from(
        { length: 1 + Math.floor(appends / ELEMENTS_MAX) },
        (_, generation) => `a${list}.${generation}`,
      )
    );
  }

  after(): readonly Call[] {
    return this.#listKeys().map((key) => get(key, 50));
  }

  finalWrites(): readonly Call[] {
    return this.#listKeys().map(overwrite);
  }
}

export const appendWorkload: WorkloadDefinition = {
  name: "append",
  summary: "appends to lists with idempotency keys: exactly once under retries",
  needs: ["kv", "conditions", "idempotency"],
  kinds: ["get", "append"],
  start: (settings) => new AppendRun(settings),
};
