// Maelstrom's `pn-counter` and `g-counter` workloads, for eventually consistent counters. Each
// node's final read must equal the sum of all acknowledged adds plus any subset of the
// indeterminate ones.

import type { Json } from "../../../checker/mod.ts";
import type {
  Call,
  Conclusion,
  RecordedRun,
  Violation,
  WorkloadDefinition,
  WorkloadRun,
  WorkloadSettings,
} from "../../workloads/types.ts";
import { inputValue, rpcCall } from "../calls.ts";

const DELTA_MAX = 5;

/** Returns every sum of `known` and a subset of `open`. */
export function possibleSums(known: number, open: readonly number[]): ReadonlySet<number> {
  let sums = new Set([known]);
  for (const delta of open) sums = new Set([...sums, ...[...sums].map((sum) => sum + delta)]);
  return sums;
}

class CounterRun implements WorkloadRun {
  readonly #settings: WorkloadSettings;
  readonly #lowest: number;
  readonly #open: number[] = [];
  #known = 0;
  #final: (number | undefined)[] = [];
  #sums: ReadonlySet<number> = new Set();

  constructor(settings: WorkloadSettings, lowest: number) {
    this.#settings = settings;
    this.#lowest = lowest;
  }

  next(): Call {
    const { random } = this.#settings;
    if (random() < 0.5) return this.#read();
    const delta = this.#lowest + Math.floor(random() * (DELTA_MAX - this.#lowest));
    return rpcCall({ value: delta, body: { type: "add", delta } });
  }

  #read(at?: number): Call {
    return rpcCall({
      body: { type: "read" },
      reads: true,
      at,
      expected: '"value": an integer',
      read: ({ value }) => Number.isInteger(value) ? value : undefined,
    });
  }

  saw(call: Call, outcome: { type: string; output?: Json }): void {
    const { kind, at } = call;
    if (kind === "add") {
      if (outcome.type === "ok") this.#known += inputValue(call) as number;
      if (outcome.type === "info") this.#open.push(inputValue(call) as number);
    } else if (outcome.type === "ok" && at !== undefined) {
      this.#final[at] = outcome.output as number;
    }
  }

  after(): readonly Call[] {
    this.#final = [];
    this.#sums = possibleSums(this.#known, this.#open);
    return this.#settings.nodes().map((_, at) => this.#read(at));
  }

  settled(): boolean {
    return this.#final.every((value) => value !== undefined && this.#sums.has(value));
  }

  conclude({ calls, isComplete = false }: RecordedRun): Conclusion {
    const sums = [...this.#sums].sort((a, b) => a - b);
    const last = new Map(
      calls.filter(({ kind, outcome }) => kind === "read" && outcome?.type === "ok")
        .map((call) => [call.node, call]),
    );
    const expected = this.#open.length === 0
      ? `${sums[0]}`
      : `one of the sums from ${sums[0]} to ${sums.at(-1)} that indeterminate adds allow`;
    const names = this.#settings.nodes().map(({ name }) => name);
    const violations = !isComplete
      ? []
      : this.#final.flatMap((value, at): Violation[] =>
        value === undefined || this.#sums.has(value) ? [] : [{
          anomaly: "wrong total",
          message: `the final read of ${names[at]} is ${value}, not ${expected}`,
          calls: [last.get(names[at]!)!.call],
        }]
      );
    return {
      violations,
      holds: `every node counts ${expected}`,
      ...(isComplete ? {} : { undecided: "there were no final reads" }),
      figures: [],
    };
  }
}

export const pnCounter: WorkloadDefinition = {
  name: "pn-counter",
  summary: "an eventually consistent counter with increments and decrements",
  needs: ["messages"],
  kinds: ["add", "read"],
  start: (settings) => new CounterRun(settings, -DELTA_MAX),
};

export const gCounter: WorkloadDefinition = {
  name: "g-counter",
  summary: "an eventually consistent grow-only counter",
  needs: ["messages"],
  kinds: ["add", "read"],
  start: (settings) => new CounterRun(settings, 0),
};
