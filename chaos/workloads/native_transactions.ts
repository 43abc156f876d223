// The native forms of the workloads `list-append` and `txn`, as in Elle. Each call is one
// transaction of the database, run by a module's `runTransaction`. There are no conditions and no
// revisions, so only the database's own isolation protects a transaction.

import {
  checkTransactions,
  type ConsistencyModel,
  type Json,
  type TransactionModel,
} from "../../checker/mod.ts";
import { draw } from "../base/random.ts";
import type { NativeStep } from "../system_module.ts";
import { findCycleAnomalies } from "./cycle_anomalies.ts";
import { Rotation } from "./key_rotation.ts";
import { postRequest, requestCall } from "./kv_calls.ts";
import { type CompletedStep, withLostWriteCheck } from "./lost_writes.ts";
import type {
  Call,
  RecordedRun,
  WorkloadDefinition,
  WorkloadRun,
  WorkloadSettings,
} from "./types.ts";

type Step = CompletedStep;

const STEPS_MAX = 4;
/** Writes per key after which the keys are replaced, to keep the lists short. */
const WRITES_PER_KEY = 30;
/** Probability that a transaction reads a key before it writes it, which a lost update needs. */
const READ_FIRST_CHANCE = 0.3;

function toNativeStep([f, key, value]: Step): NativeStep {
  if (f === "r") return { op: "get", key };
  return f === "w"
    ? { op: "put", key, value: `${value}` }
    : { op: "append", key, value: `${value} ` };
}

/** Parses a stored value. The checker reports any other text as a value that was never written. */
function parseValue(stored: Json | undefined, model: TransactionModel): Json {
  const parse = (text: string) => /^\d+$/.test(text) ? Number(text) : text;
  if (stored === null || stored === undefined) return model === "list-append" ? [] : null;
  const text = typeof stored === "string" ? stored : JSON.stringify(stored);
  return model === "list-append" ? (text.match(/\S+/g) ?? []).map(parse) : parse(text);
}

function start(
  model: TransactionModel,
  consistency: ConsistencyModel,
  { keys, random }: WorkloadSettings,
): WorkloadRun {
  const [prefix, write] = model === "list-append"
    ? ["list", "append"] as const
    : ["register", "w"] as const;
  const groups = new Rotation(1, WRITES_PER_KEY * keys, random);
  let lastValue = 0;
  const nameKey = (group: number, i: number) => `${prefix}${group}-${i}`;
  const listGroups = () =>
    Array.from(
      { length: groups.begun },
      (_, group) => Array.from({ length: keys }, (_, i) => nameKey(group, i)),
    );
  const transact = (steps: readonly Step[]): Call => {
    const reads = steps.every(([f]) => f === "r");
    return requestCall(
      reads ? "read" : "write",
      { f: "txn", value: steps as unknown as Json },
      { ...postRequest("/steps", { steps: steps.map(toNativeStep) }), reads },
      ({ body }) =>
        steps.map(([f, key, value], i) => [
          f,
          key,
          f === "r" ? parseValue((body.values as readonly Json[])[i], model) : value,
        ]),
    );
  };
  const conclude = ({ calls }: RecordedRun) => ({
    violations: findCycleAnomalies(
      calls,
      (events) => checkTransactions(events, { model, consistency, startsEmpty: true }),
      {
        asked: ({ input }) => (input as { readonly value: Json }).value,
        completed: (_call, output) => output,
      },
    ),
    holds: `no anomaly that ${consistency} forbids`,
    figures: [],
  });
  return {
    isStateless: true,
    next() {
      const group = groups.next();
      return transact(
        Array.from({ length: 1 + draw(random, STEPS_MAX) }).flatMap((): Step[] => {
          const key = nameKey(group.number, draw(random, keys));
          if (random() < 0.5) return [["r", key, null]];
          group.uses++;
          if (write === "w") groups.noteWrite(group);
          const step: Step = [write, key, ++lastValue];
          return random() < READ_FIRST_CHANCE ? [["r", key, null], step] : [step];
        }),
      );
    },
    setAside: () => void groups.setAside(),
    after: () => listGroups().map((own) => transact(own.map((key) => ["r", key, null]))),
    finalWrites: () => listGroups().flat().map((key) => transact([[write, key, ++lastValue]])),
    ...withLostWriteCheck({ conclude }, () => (_call, output) => output as unknown as Step[]),
  };
}

const MODELS: Readonly<Record<string, TransactionModel>> = {
  "list-append": "list-append",
  txn: "rw-register",
};

/** Returns the native form of the workload `name`, if it has one. */
export function findNativeWorkload(
  name: string,
  consistency: ConsistencyModel = "strict-serializable",
): WorkloadDefinition | undefined {
  const model = MODELS[name];
  return model && {
    name,
    summary: "transactions of the database itself, checked for cycles",
    needs: ["steps"],
    kinds: ["read", "write"],
    start: (settings) => start(model, consistency, settings),
  };
}
