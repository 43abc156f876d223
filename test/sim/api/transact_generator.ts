// Generates callbacks for `kv.transact`. A callback's writes do not depend on its reads, so it
// equals one transaction of the model, with a `get` for each key that it reads or lists.

import { assertEquals } from "@std/assert";
import type { Transaction } from "../../../src/client/mod.ts";
import type { TxnOperation } from "../../../src/client/txn.ts";
import type { Environment } from "./environment.ts";
import type { KeyGroup } from "./key_group.ts";
import { type Reply, UNOBSERVED } from "./model/database.ts";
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

function drawStep(env: Environment, group: KeyGroup): Step {
  const [key, value, ttlMs] = [group.key(), group.value(), group.ttlMs()];
  const keys = [key, group.key()];
  const writes = [
    write({ op: "put", key, value }, (tx) => tx.set(key, value)),
    write({ op: "put", key, value, ttl: ttlMs / 1000 }, (tx) => tx.set(key, value, { ttlMs })),
    write({ op: "delete", key }, (tx) => tx.delete(key)),
  ];
  // A transaction cannot read a large collection, and returns no content types.
  if (!group.hasOnlyStrings) return env.random.pick(writes);
  return env.random.pick([
    ...writes,
    { operations: [get(key)], run: async (tx) => [show(await tx.get(key))] },
    {
      operations: keys.map(get),
      run: (tx) => Promise.all(keys.map((one) => tx.get(one).then(show))),
    },
    drawList(env, group),
  ]);
}

/** Returns a callback that returns the model's results, and the request that it equals. */
export function drawTransact(
  env: Environment,
  group: KeyGroup,
): { request: TxnRequest; run: (tx: Transaction) => Promise<Reply[]> } {
  const steps = Array.from({ length: 1 + env.random.int(4) }, () => drawStep(env, group));
  // An incremented key cannot be read, so the increment comes last.
  if (group.hasOnlyStrings && env.random.chance(0.25)) {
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
