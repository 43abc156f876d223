// The `set` workload. Each element is a key in the set's key group. Adds and removes are single-key
// requests whose status shows whether the set changed, and a read is a transaction over all
// possible elements.
//
// Each element is added and removed at most once, and exhausted sets are replaced. This keeps
// histories with many indeterminate outcomes checkable.

import { type AnyModel, set } from "../../checker/mod.ts";
import { draw } from "../base/random.ts";
import { kvCall, requestCall } from "./kv_calls.ts";
import { txnRequest } from "./txn_calls.ts";
import type { Random } from "../types.ts";
import type { Call, WorkloadDefinition, WorkloadRun, WorkloadSettings } from "./types.ts";

/** Elements per set. A read names all of them, and a transaction is limited to 128 operations. */
const ELEMENTS = 16;
const READS_MAX = 24;

/** Returns the checker's set model, partitioned by set name. Inputs are `{f, set, value}`. */
function setsByName(): AnyModel {
  const one: AnyModel = set();
  return {
    ...one,
    partition: ({ input }) => input.set,
    describe: (operation) => `${operation.input.set}: ${one.describe(operation)}`,
  };
}

/** For each operation, the request on the element's key and the status that means true. */
const REQUESTS = { add: ["put", 201], remove: ["delete", 200], contains: ["get", 200] } as const;

function onElement(f: keyof typeof REQUESTS, set: string, value: number): Call {
  const [kind, yes] = REQUESTS[f];
  const request = kvCall({ f: kind, key: `{${set}}e${value}`, ...(kind === "put" && { value }) });
  return {
    kind: f,
    input: { f, set, value },
    async perform(session) {
      const outcome = await request.perform(session);
      if (outcome.type !== "ok") return outcome;
      return { ...outcome, output: (outcome.output as { status: number }).status === yes };
    },
  };
}

function read(set: string, attemptsMax?: number): Call {
  const request = txnRequest({
    f: "txn",
    then: Array.from({ length: ELEMENTS }, (_, i) => ({ kind: "get", key: `{${set}}e${i}` })),
  });
  return requestCall("read", { f: "read", set }, request, ({ body }) => {
    const results = body.results as readonly { revision: number }[];
    return results.flatMap(({ revision }, element) => revision > 0 ? [element] : []);
  }, attemptsMax);
}

/** State of an active set. */
interface ActiveSet {
  readonly name: string;
  added: number;
  readonly removable: number[];
  /** Read-only calls remaining before the set may be replaced. */
  readsLeft: number;
}

class SetRun implements WorkloadRun {
  readonly model: AnyModel = setsByName();
  readonly #lives: ActiveSet[];
  readonly #random: Random;
  readonly #names: string[] = [];

  constructor({ keys, random }: WorkloadSettings) {
    this.#random = random;
    this.#lives = Array.from({ length: keys }, () => this.#begin());
  }

  #begin(): ActiveSet {
    const name = `set${this.#names.length}`;
    this.#names.push(name);
    return { name, added: 0, removable: [], readsLeft: READS_MAX };
  }

  next(): Call {
    const at = draw(this.#random, this.#lives.length);
    const life = this.#lives[at]!;
    const dice = this.#random();
    if (dice < 0.3 && life.added < ELEMENTS) {
      life.removable.push(life.added);
      return onElement("add", life.name, life.added++);
    }
    if (dice < 0.5 && life.removable.length > 0) {
      const [element] = life.removable.splice(draw(this.#random, life.removable.length), 1);
      return onElement("remove", life.name, element!);
    }
    if (--life.readsLeft < 0 && life.added === ELEMENTS) this.#lives[at] = this.#begin();
    return dice < 0.7
      ? onElement("contains", life.name, draw(this.#random, ELEMENTS))
      : read(life.name);
  }

  readBack({ input }: Call): Call {
    const { set, value } = input as { readonly set: string; readonly value?: number };
    return value === undefined ? read(set) : onElement("contains", set, value);
  }

  after(): readonly Call[] {
    return this.#names.map((set) => read(set, 50));
  }

  finalWrites(): readonly Call[] {
    return this.#names.flatMap((set) =>
      Array.from({ length: ELEMENTS }, (_, i) => onElement("add", set, i))
    );
  }
}

export const setWorkload: WorkloadDefinition = {
  name: "set",
  summary: "adds, removes and full reads of sets, with one key per element",
  needs: ["kv", "txn"],
  kinds: ["add", "remove", "contains", "read"],
  start: (settings) => new SetRun(settings),
};
