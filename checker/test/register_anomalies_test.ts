// Tests of the classification of anomalies in register-like histories.

import { assertEquals } from "@std/assert";
import { largeTest } from "../../test/support/scale.ts";
import { findRegisterAnomalies, type Operation } from "../mod.ts";

type Step = readonly [input: unknown, output: unknown];

const put = (value: number, output = {}, more = {}): Step => [
  { f: "put", key: "k", value, ...more },
  output,
];
const get = (value?: number, revision?: number): Step => [
  { f: "get", key: "k" },
  value === undefined ? { status: 404 } : { status: 200, value, revision },
];

function sequential(steps: readonly Step[]): Operation[] {
  return steps.map(([input, output], i) => (
    { process: 0, call: 2 * i, return: 2 * i + 1, input, output, returnedMs: 1000 * i }
  ));
}

function types(...steps: Step[]): string[] {
  return findRegisterAnomalies(sequential(steps)).map(({ type }) => type);
}

Deno.test("an acknowledged write that is never seen again is one lost write", () => {
  const anomalies = findRegisterAnomalies(sequential([put(10), put(121), get(10), get(10)]));
  assertEquals(anomalies.map(({ type, text }) => `${type}: ${text}`), [
    "lost write: put k=121 was acknowledged at 1.000 s; get k returned the older value 10 at 2.000 s, and the final reads miss it too",
  ]);
  assertEquals(types(put(1), get(), get()), ["lost write"]);
});

Deno.test("a write is lost only if the final reads of several nodes miss it", () => {
  assertEquals(types(put(1), get()), ["stale read"]);
  assertEquals(types(put(1), put(2), get(1), get(1), put(3), get(3)), ["stale read", "stale read"]);
  const named = (nodes: string, finalFrom?: number) => {
    const history = sequential([put(1), get(), get()]).map((one, i) => ({
      ...one,
      node: nodes[i]!,
    }));
    return findRegisterAnomalies(history, [], finalFrom)[0]!.type;
  };
  assertEquals([named("abc"), named("aaa"), named("abc", 2)], Array(3).fill("lost write"));
  assertEquals(
    [named("abb"), named("abc", 3), named("abc", Infinity)],
    Array(3).fill("stale read"),
  );
});

Deno.test("a key that is read after its expiry has reappeared", () => {
  assertEquals(types(put(1, {}, { ttl: 5 }), get(), get(1)), ["expired key reappeared"]);
});

Deno.test("a retried write at two revisions was applied twice", () => {
  const [write, read] = sequential([put(1, { revision: 1 }), get(1, 3)]);
  const [anomaly] = findRegisterAnomalies([{ ...write!, attempts: 2 }, read!]);
  assertEquals(anomaly!.type, "retry applied twice");
});

largeTest("a large set keeps the count of its lost and duplicated elements", () => {
  const steps = Array.from({ length: 1000 }, (_, i): Step[] => {
    const all = Array.from({ length: i + 1 }, (_, n) => n).filter((n) => n % 400 !== 7);
    const add: Step = [{ f: "add", value: i }, true];
    return i % 10 === 9 ? [add, [{ f: "read" }, [...all, 3]]] : [add];
  });
  assertEquals(types(...steps.flat()), ["duplicated write", ...Array(3).fill("lost write")]);
});

Deno.test("an outdated read is a stale read if the newer value is seen again", () => {
  assertEquals(types(put(1), put(2), get(1), get(2)), ["stale read"]);
  const history = sequential([put(1), put(2), get(2), get(1)]);
  history[1] = { ...history[1]!, return: undefined };
  assertEquals(findRegisterAnomalies(history).map(({ type }) => type), ["stale read"]);
});

Deno.test("a read of a rejected write is dirty, and any other unknown value was never written", () => {
  const [rejected, ...rest] = sequential([put(1), get(1), get(7)]);
  assertEquals(findRegisterAnomalies(rest, [rejected!]).map(({ type }) => type), [
    "value never written",
    "dirty read",
  ]);
  assertEquals(types(put(1, { status: 412 }, { ifMatch: 5 }), get(1)), ["dirty read"]);
});

Deno.test("a write that takes effect twice is a duplicated write", () => {
  assertEquals(types(put(1, { revision: 1 }), get(1, 3)), ["duplicated write"]);
  assertEquals(
    types([{ f: "append", key: "k", value: "1 " }, null], [{ f: "get", key: "k" }, "1 1 "]),
    ["duplicated write"],
  );
});

Deno.test("a write under an outdated condition is a lost update or write skew", () => {
  const cas = (value: number) => put(value, { revision: value }, { f: "cas", ifMatch: 1 });
  assertEquals(types(put(1, { revision: 1 }), cas(2), cas(3)), ["lost update"]);
  const txn = {
    f: "txn",
    if: [{ target: "exists", key: "k", exists: false }],
    then: [{ kind: "put", key: "other", value: 2 }],
  };
  assertEquals(types(put(1), [txn, { succeeded: true }]), ["write skew"]);
  const never = { ...txn, if: [{ target: "value", key: "k", operator: "=", value: 0 }] };
  assertEquals(types(put(1), [never, { succeeded: true }]), ["ignored condition"]);
});

Deno.test("sets and Jepsen's registers are classified like keys", () => {
  assertEquals(types([{ f: "add", value: 1 }, true], [{ f: "read" }, []]), ["lost write"]);
  const write = (value: number): Step => [{ f: "write", value }, null];
  assertEquals(types(write(1), write(2), [{ f: "read" }, 1]), ["stale read"]);
});

Deno.test("legal histories have no anomalies", () => {
  assertEquals(types(get(), put(1), put(2), put(1), get(1)), []);
  assertEquals(types(put(1, {}, { ttl: 5 }), get(1), get()), []);
  assertEquals(types(put(1), [{ f: "delete", key: "k" }, { status: 200 }], get()), []);
  const late = sequential([put(1), put(2), get(2), get(1)]);
  late[0] = { ...late[0]!, return: undefined };
  assertEquals(findRegisterAnomalies(late), []);
});

Deno.test("a write that gets an old revision is a revision rollback", () => {
  assertEquals(types(put(1, { revision: 9 }), put(2, { revision: 4 })), ["revision rollback"]);
  assertEquals(types(put(1, { revision: 4 }), put(2, { revision: 9 })), []);
});

Deno.test("a read of half a concurrent transaction is read skew", () => {
  const puts = [{ kind: "put", key: "a", value: 1 }, { kind: "put", key: "b", value: 2 }];
  const gets = [{ kind: "get", key: "a" }, { kind: "get", key: "b" }];
  const read = (b: object) => {
    const [write, read] = sequential([
      [{ f: "txn", then: puts }, { succeeded: true }],
      [{ f: "txn", then: gets }, { succeeded: true, results: [{ found: true, value: 1 }, b] }],
    ]);
    return findRegisterAnomalies([{ ...write!, return: 9 }, read!]).map(({ type }) => type);
  };
  assertEquals(read({ found: false }), ["read skew"]);
  assertEquals(read({ found: true, value: 2 }), []);
});

Deno.test("a read of another key's value is a misdirected read", () => {
  assertEquals(types(put(1, {}, { key: "other" }), get(1)), ["misdirected read"]);
});

Deno.test("a failed delete explains an absent key only if it came after the last write", () => {
  const remove: Step = [{ f: "delete", key: "k" }, undefined];
  const classify = (...steps: Step[]) => {
    const all = sequential(steps);
    const failed = all.filter(({ output }) => output === undefined);
    return findRegisterAnomalies(all.filter((one) => !failed.includes(one)), failed)
      .map(({ type }) => type);
  };
  assertEquals(classify(put(1), remove, get(), get()), ["failed delete took effect"]);
  assertEquals(classify(remove, put(1), get(), get()), ["lost write"]);
  assertEquals(classify(put(1), put(2), [put(1)[0], undefined], get(1)), [
    "failed write took effect",
  ]);
});

Deno.test("the final reads of one node prove a loss if every other node refuses them", () => {
  const history = sequential([put(1), get(), get()]).map((one, i) => ({ ...one, node: "abb"[i]! }));
  const name = (call: number) =>
    findRegisterAnomalies(history, [{ process: 1, call, node: "a", input: get()[0] }], 2)[0]!.type;
  assertEquals([name(9), name(1)], ["lost write", "stale read"]);
});

Deno.test("a removal that was reported as failed but took effect is not a lost write", () => {
  const read: Step = [{ f: "read" }, []];
  const history = sequential([[{ f: "add", value: 1 }, true], read, read]);
  const removal = { process: 1, call: 1.5, input: { f: "remove", value: 1 } };
  assertEquals(findRegisterAnomalies(history)[0]!.type, "lost write");
  assertEquals(
    findRegisterAnomalies(history, [removal]).map(({ type }) => type),
    ["failed delete took effect"],
  );
});
