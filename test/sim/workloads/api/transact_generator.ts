// Generates callbacks for `kv.transact`. The last run of a callback equals one transaction of the
// model, with a `get` for each key that it reads or lists.

import { assertEquals } from "@std/assert";
import type { Transaction, TransactOptions } from "../../../../src/client/mod.ts";
import type { TxnOperation } from "../../../../src/client/txn.ts";
import type { Environment } from "./environment.ts";
import type { KeyGroup } from "./key_group.ts";
import { type Reply, UNOBSERVED } from "./model/database.ts";
import type { Habit } from "./options.ts";
import { showRecord, type TxnRequest } from "./results.ts";

/** One call on `tx`. `run` returns one result for each of `operations`. */
interface Step {
  readonly operations: readonly TxnOperation[];
  run(tx: Transaction): Promise<Reply[]> | Reply[];
}

const get = (key: string): TxnOperation => ({ op: "get", key });

function show(value: unknown): Reply {
  return value === undefined ? null : showRecord({ value, contentType: "", revision: 1 });
}

function write(operation: TxnOperation, call: (tx: Transaction) => void): Step {
  return { operations: [operation], run: (tx) => (call(tx), [UNOBSERVED]) };
}

function drawList({ random }: Environment, { allKeys, prefix }: KeyGroup): Step {
  const [limit, reverse] = [random.pick([Infinity, 1, 2]), random.chance(0.3)];
  const keys = reverse ? allKeys.toReversed() : allKeys;
  return {
    operations: keys.map(get),
    async run(tx) {
      const found = await tx.list({ prefix }, { limit, reverse });
      const listed = found.map(({ key }) => key as string);
      assertEquals(listed, keys.filter((key) => listed.includes(key)).slice(0, limit));
      const lastSeen = listed.length === limit ? keys.indexOf(listed[limit - 1]) : Infinity;
      return keys.map((key, i) =>
        i > lastSeen ? UNOBSERVED : show(found[listed.indexOf(key)]?.value)
      );
    },
  };
}

/** Moves the start of one key's value to another key, or deletes that key if there is no value. */
function drawCopy(group: KeyGroup): Step {
  const [from, key, value] = [group.key(), group.key(), group.value()];
  // Only the last run can commit, so each run overwrites the recorded operation.
  const written: TxnOperation = get(key);
  return {
    operations: [get(from), written],
    async run(tx) {
      const found = show(await tx.get(from));
      const copy = found === null ? undefined : `${/^\w{0,4}/.exec(String(found))}${value}`;
      Object.assign(written, { op: copy === undefined ? "delete" : "put", value: copy });
      if (copy === undefined) tx.delete(key);
      else tx.set(key, copy);
      return [found, UNOBSERVED];
    },
  };
}

function drawStep(env: Environment, group: KeyGroup, isReadOnly: boolean): Step {
  const [key, value, ttlMs] = [group.key(), group.value(), group.ttlMs()];
  const keys = [key, group.key()];
  const writes = [
    write({ op: "put", key, value }, (tx) => tx.set(key, value)),
    write({ op: "put", key, value, ttl: ttlMs / 1000 }, (tx) => tx.set(key, value, { ttlMs })),
    write({ op: "delete", key }, (tx) => tx.delete(key)),
  ];
  // A transaction cannot read a large collection, and returns no content types.
  if (!group.hasOnlyStrings) return env.random.pick(writes);
  const mayCopy = !isReadOnly && group.habits.includes("branch");
  if (mayCopy && env.random.chance(0.5)) return drawCopy(group);
  return env.random.pick([
    ...isReadOnly ? [] : writes,
    { operations: [get(key)], run: async (tx) => [show(await tx.get(key))] },
    {
      operations: keys.map(get),
      run: (tx) => Promise.all(keys.map((one) => tx.get(one).then(show))),
    },
    drawList(env, group),
  ]);
}

/** Draws where a transaction reads. */
export function drawReads(
  { random }: Environment,
  habits: readonly Habit[],
): Pick<TransactOptions, "reads"> {
  return habits.includes("local-reads") && random.chance(0.8) ? { reads: "local" } : {};
}

/**
 * Returns a callback that returns the model's results, and the request that it equals. Only a group
 * of strings can have a read-only callback.
 */
export function drawTransact(
  env: Environment,
  group: KeyGroup,
  isReadOnly: boolean,
): { request: TxnRequest; run: (tx: Transaction) => Promise<Reply[]> } {
  const steps = Array.from(
    { length: 1 + env.random.int(4) },
    () => drawStep(env, group, isReadOnly),
  );
  // An incremented key cannot be read, so the increment comes last.
  if (!isReadOnly && group.hasOnlyStrings && env.random.chance(0.25)) {
    const [key, bounds] = [group.key(), { max: 5 }];
    steps.push(
      write({ op: "increment", key, by: 3, ...bounds }, (tx) => tx.increment(key, 3, bounds)),
    );
  }
  return {
    request: { kind: "txn", document: { then: steps.flatMap(({ operations }) => operations) } },
    async run(tx) {
      const results: Reply[] = [];
      for (const step of steps) results.push(...await step.run(tx));
      return results.map((result) => [result]);
    },
  };
}
