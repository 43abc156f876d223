// Tests Jepsen's bank, counter, total-queue and long-fork workloads in their usual history formats.

import { assertEquals, assertStringIncludes } from "@std/assert";
import { check, modelNamed, parseHistory, parseModelReference } from "../mod.ts";
import { checkTransactions } from "../transactions/mod.ts";
import { TransactionReader } from "../transactions/reader.ts";

/**
 * Builds EDN from calls written as `process f value -> result`, where `?` is an unknown outcome.
 * Calls in the same group are concurrent.
 */
function edn(...groups: string[][]): string {
  const lines: string[] = [];
  for (const group of groups) {
    const calls = group.map((text) => /^(\d+) (\S+) (.*?) -> (.*)$/.exec(text)!);
    for (const [, process, f, call] of calls) {
      lines.push(`{:process ${process} :type :invoke :f :${f} :value ${call}}`);
    }
    for (const [, process, f, , end] of calls) {
      const [type, value] = end === "?" ? ["info", "nil"] : ["ok", end];
      lines.push(`{:process ${process} :type :${type} :f :${f} :value ${value}}`);
    }
  }
  return lines.join("\n");
}

function judge(text: string, model: string): string {
  const { operations } = parseHistory(text);
  const { verdict, counterexample } = check(operations, modelNamed(parseModelReference(model)));
  return `${verdict} ${counterexample?.explanation ?? ""}`;
}

Deno.test("bank: every read must show the expected total and no negative balance", () => {
  const transfer = "0 transfer {:from 0 :to 1 :amount 5} -> {:from 0 :to 1 :amount 5}";
  const read = (a: number, b: number) => [`1 read nil -> {0 ${a}, 1 ${b}}`];
  assertEquals(judge(edn(read(10, 0), [transfer], read(5, 5)), "bank"), "linearizable ");
  const torn = edn(read(10, 0), [transfer], read(5, 0));
  assertStringIncludes(judge(torn, "bank"), "but the total is 5 instead of 10");
  assertStringIncludes(
    judge(edn(read(10, 0)), "bank(init=20)"),
    "but the total is 10 instead of 20",
  );
  assertStringIncludes(
    judge(edn(read(10, 0), read(12, -2)), "bank"),
    "but account 1 has balance -2",
  );
});

Deno.test("counter: every read must lie between the acknowledged and the attempted sum", () => {
  const add = (process: number, n: number, end = `${n}`) => `${process} add ${n} -> ${end}`;
  const read = (value: number) => `9 read nil -> ${value}`;
  const within = edn([add(0, 1), read(0)], [add(0, 2, "?")], [read(3)], [add(1, -1), read(0)]);
  assertEquals(judge(within, "counter"), "linearizable ");
  assertStringIncludes(judge(edn([add(0, 1)], [read(0)]), "counter"), "but the counter was 1");
  assertStringIncludes(
    judge(edn([add(0, 5, "?")], [add(1, 1), read(7)]), "counter"),
    "but the counter was between 0 and 6",
  );
});

Deno.test("total-queue: lost and unexpected elements are reported after a drain", () => {
  const put = edn(
    ["0 enqueue 1 -> 1", "1 enqueue 2 -> 2", "2 enqueue 3 -> ?"],
    ["0 dequeue nil -> 2"],
  );
  const drained = (list: string) =>
    judge(`${put}\n${edn([`3 drain nil -> ${list}`])}`, "total-queue");
  assertEquals(judge(put, "total-queue"), "linearizable ");
  assertEquals(drained("[1]"), "linearizable ");
  assertEquals(drained("[3 1]"), "linearizable ");
  assertStringIncludes(drained("[]"), "enqueue(1), but it was never dequeued");
  assertStringIncludes(drained("[1 4]"), "but 4 was never enqueued");
});

Deno.test("long fork: reads that see two writes in different orders violate snapshot isolation", () => {
  const text = edn(
    ["0 write [[:w 1 1]] -> [[:w 1 1]]", "1 write [[:w 2 1]] -> [[:w 2 1]]"],
    [
      "2 read [[:r 1 nil] [:r 2 nil]] -> [[:r 1 1] [:r 2 nil]]",
      "3 read [[:r 1 nil] [:r 2 nil]] -> [[:r 1 nil] [:r 2 1]]",
    ],
  );
  const reader = new TransactionReader("rw-register");
  reader.push(new TextEncoder().encode(text));
  const { verdict, anomalyTypes } = checkTransactions(reader.end(), {
    model: "rw-register",
    consistency: "snapshot-isolation",
  });
  assertEquals([verdict, anomalyTypes], ["illegal", ["G-nonadjacent-item"]]);
});
