// Maelstrom's `lin-kv` workload: reads, writes and compare-and-set on linearizable registers.

import { casRegister, type Json, type Operation } from "../../../checker/mod.ts";
import { draw } from "../../base/random.ts";
import { Rotation } from "../../workloads/key_rotation.ts";
import type {
  Call,
  WorkloadDefinition,
  WorkloadRun,
  WorkloadSettings,
} from "../../workloads/types.ts";
import { rpcCall } from "../calls.ts";
import { DEFAULTS } from "../options.ts";
import { KEY_MISSING, PRECONDITION_FAILED } from "../rpc.ts";

const VALUES = 5;
/** Calls per key. Short histories stay tractable even with many indeterminate operations. */
const CALLS_MAX = 100;

type KeyInput = { readonly key: number; readonly f: string; readonly value?: Json };

class LinKvRun implements WorkloadRun {
  /** Compare-and-set register model, checked independently per key. */
  readonly model = {
    ...casRegister(),
    partition: ({ input }: Operation) => (input as unknown as KeyInput).key,
  };
  readonly #settings: WorkloadSettings;
  readonly #timeoutMs: number;
  readonly #keys: Rotation;

  constructor(settings: WorkloadSettings) {
    this.#settings = settings;
    this.#timeoutMs = Math.max(1000, 10 * (settings.maelstrom ?? DEFAULTS).latencyMs);
    this.#keys = new Rotation(settings.keys, CALLS_MAX, settings.random);
  }

  next(): Call {
    const { random } = this.#settings;
    const place = this.#keys.next();
    place.uses++;
    const key = place.number;
    const dice = random();
    if (dice < 0.4) return this.#read(key);
    const timeoutMs = this.#timeoutMs;
    if (dice < 0.7) {
      const value = draw(random, VALUES);
      return rpcCall({ key, value, body: { type: "write", key, value }, timeoutMs });
    }
    const [from, to] = [draw(random, VALUES), draw(random, VALUES)];
    return rpcCall({
      key,
      value: [from, to],
      body: { type: "cas", key, from, to },
      timeoutMs,
      read: () => true,
      // Both errors prove that the value was not `from`.
      readError: (code) => code === KEY_MISSING || code === PRECONDITION_FAILED ? false : undefined,
    });
  }

  #read(key: number): Call {
    return rpcCall({
      key,
      body: { type: "read", key },
      reads: true,
      timeoutMs: this.#timeoutMs,
      expected: '"value": …',
      read: ({ value }) => value,
      readError: (code) => code === KEY_MISSING ? null : undefined,
    });
  }

  after(): readonly Call[] {
    return this.#keys.slots.map(({ number }) => this.#read(number));
  }
}

export const linKv: WorkloadDefinition = {
  name: "lin-kv",
  summary: "reads, writes and compare-and-set of single keys, linearizable",
  needs: ["messages"],
  kinds: ["read", "write", "cas"],
  start: (settings) => new LinKvRun(settings),
};
