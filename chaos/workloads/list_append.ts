// The `list-append` workload, as in Elle: transactions read and append to the lists of one key
// group. Cycle detection takes near-linear time, so long runs with many indeterminate outcomes
// remain checkable.
//
// The store has no append operation. A call reads its keys in one transaction and writes the longer
// lists in a second, on condition that no key has changed. The call then takes effect atomically at
// the second transaction. On Pontoon, `kv.transact` does both.

import type { Json, TxnOutput, TxnStepResult } from "../../checker/mod.ts";
import { draw } from "../base/random.ts";
import type { Random } from "../types.ts";
import { appliedPosition, overwrite, undecided } from "./kv_calls.ts";
import { checkEmulatedAppends, type ListStep, listTransactions } from "./list_append_checker.ts";
import { Rotation } from "./key_rotation.ts";
import { SdkClients } from "./sdk_calls.ts";
import { isTagged, keyIn, txnOutput, txnRequest } from "./txn_calls.ts";
import type {
  Call,
  Outcome,
  RecordedRun,
  Violation,
  WorkloadDefinition,
  WorkloadRun,
  WorkloadSettings,
} from "./types.ts";

const GROUP = "list";
const KEYS = 4;
const STEPS_MAX = 4;
/** Appends after which a group is replaced, to keep the lists short. */
const APPENDS_MAX = 120;
/** Maximum number of attempts under one idempotency key. */
const ATTEMPTS_MAX = 4;
/** Maximum number of read-modify-write rounds in one call. */
const ROUNDS_MAX = 6;

function listKeys(group: string): string[] {
  return Array.from({ length: KEYS }, (_, i) => keyIn(group, `l${i}`));
}

/** Applies `steps` to `lists`, modifying them, and returns the steps with the reads filled in. */
function completeSteps(
  steps: readonly ListStep[],
  lists: ReadonlyMap<string, number[]>,
): ListStep[] {
  return steps.map(([f, key, element]): ListStep => {
    const list = lists.get(key)!;
    if (f === "r") return [f, key, [...list]];
    list.push(element as number);
    return [f, key, element];
  });
}

function transact(
  group: string,
  steps: readonly ListStep[],
  persists: boolean,
  readsMax = 1,
): Call {
  const keys = [...new Set(steps.map(([, key]) => key))];
  const changed = [...new Set(steps.flatMap(([f, key]) => f === "append" ? [key] : []))];
  // Applied indexes of different partitions are not comparable.
  const places = isTagged(group) ? appliedPosition : () => ({});
  const read = { f: "txn", then: keys.map((key) => ({ kind: "get", key } as const)) } as const;
  return {
    kind: changed.length === 0 ? "read" : "append",
    input: { f: "txn", group, value: steps as unknown as Json },
    async perform(session): Promise<Outcome> {
      for (let round = 0; round < ROUNDS_MAX; round++) {
        const before = await session.persist(txnRequest(read), session.id, readsMax);
        // The call has written nothing, so it definitely failed.
        if (before.kind !== "decided") return { type: "fail", error: before.error };
        const found = txnOutput(read, before).results as readonly TxnStepResult[];
        const lists = new Map(
          keys.map((key, i) => [key, [...(found[i]!.value ?? []) as number[]]]),
        );
        const basis = changed.map((key) => ["r", key, [...lists.get(key)!]]);
        const output = completeSteps(steps, lists) as unknown as Json;
        if (changed.length === 0) return { type: "ok", output, ...places(before) };
        const input = {
          f: "txn",
          if: keys.map((key, i) =>
            ({ target: "revision", key, operator: "=", revision: found[i]!.revision! }) as const
          ),
          then: changed.map((key) => ({ kind: "put", key, value: lists.get(key)! }) as const),
        } as const;
        const response = persists
          ? await session.persist(txnRequest(input), `${session.id}.${round}`, ATTEMPTS_MAX)
          : await session.attempt(txnRequest(input));
        if (response.kind !== "decided") return undecided(response);
        const { succeeded } = txnOutput(input, response) as TxnOutput;
        if (succeeded) return { type: "ok", output, basis, ...places(response) };
      }
      return { type: "fail", error: "conflict in every round" };
    },
  };
}

/** Builds the call that equals `transact`, with one read or write of the SDK for each step. */
function transactInSdk(
  sdk: SdkClients,
  group: string,
  steps: readonly ListStep[],
  persists: boolean,
): Call {
  const appends = steps.some(([f]) => f === "append");
  const input = { f: "txn", group, value: steps };
  return sdk.call(appends ? "append" : "read", input, persists && appends, async (tx) => {
    const output: ListStep[] = [];
    for (const [f, key, element] of steps) {
      const list = await tx.get<number[]>(key) ?? [];
      if (f === "append") tx.set(key, [...list, element]);
      output.push([f, key, f === "r" ? list : element]);
    }
    return output;
  });
}

class ListAppendRun implements WorkloadRun {
  readonly model = listTransactions();
  readonly #groups: Rotation;
  readonly #random: Random;
  readonly #persists: boolean;
  readonly #sdk: SdkClients | undefined;
  #lastElement = 0;

  constructor({ keys, random, hasIdempotency, hasSdk }: WorkloadSettings) {
    this.#sdk = hasSdk ? new SdkClients() : undefined;
    this.#persists = hasIdempotency;
    this.#random = random;
    this.#groups = new Rotation(keys, APPENDS_MAX, random);
  }

  next(): Call {
    const place = this.#groups.next();
    const group = `${GROUP}${place.number}`;
    const steps = Array.from({ length: 1 + draw(this.#random, STEPS_MAX) }, (): ListStep => {
      const key = keyIn(group, `l${draw(this.#random, KEYS)}`);
      if (this.#random() < 0.5) return ["r", key, null];
      place.uses++;
      return ["append", key, ++this.#lastElement];
    });
    return this.#call(group, steps, this.#persists && this.#random() < 0.5);
  }

  #call(group: string, steps: readonly ListStep[], persists: boolean, readsMax?: number): Call {
    return this.#sdk === undefined
      ? transact(group, steps, persists, readsMax)
      : transactInSdk(this.#sdk, group, steps, persists);
  }

  #readAll(group: string, readsMax?: number): Call {
    const steps = listKeys(group).map((key): ListStep => ["r", key, null]);
    return this.#call(group, steps, false, readsMax);
  }

  async close(): Promise<void> {
    await this.#sdk?.close();
  }

  readBack({ input }: Call): Call {
    return this.#readAll((input as { readonly group: string }).group);
  }

  after(): readonly Call[] {
    return Array.from({ length: this.#groups.begun }, (_, i) => this.#readAll(`${GROUP}${i}`, 50));
  }

  finalWrites(): readonly Call[] {
    return Array.from({ length: this.#groups.begun }, (_, i) => listKeys(`${GROUP}${i}`)).flat()
      .map(overwrite);
  }

  violations({ calls }: RecordedRun): readonly Violation[] {
    return checkEmulatedAppends(calls);
  }
}

export const listAppendWorkload: WorkloadDefinition = {
  name: "list-append",
  summary:
    "transactions that read and append to lists, within and across partitions, checked for cycles",
  needs: ["txn"],
  kinds: ["read", "append"],
  partitions: 3,
  start: (settings) => new ListAppendRun(settings),
};
