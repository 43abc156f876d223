// Tests that a committed cross-partition transaction returns its results although its coordinator
// was slow, and recovery resolved it first.

import { assert, assertEquals } from "@std/assert";
import { META_PARTITION } from "../../../../src/base/ids.ts";
import { IDEMPOTENCY_RETENTION_MS } from "../../../../src/base/limits.ts";
import { bareKey } from "../../../store/support.ts";
import { add, OPTIONS, put, txn, withServices } from "../../drivers/service_calls.ts";

/** Calls `act` once, when the leader of the partition `voter` has applied the `count`th prepare. */
function afterVote({ cluster, leaderOf }, voter, count, act) {
  const { machine } = cluster.replicas([cluster.nodes[leaderOf(voter)]])
    .find(({ partition }) => partition === voter);
  const apply = machine.apply.bind(machine);
  machine.apply = (...args) => {
    const applied = apply(...args);
    if (applied.result?.kind === "prepared" && --count === 0) act();
    return applied;
  };
}

const CASES = [
  { pauseMs: 1500, hasKey: false },
  { pauseMs: 3000, hasKey: true },
  { pauseMs: 7000, hasKey: true },
];
for (const { pauseMs, hasKey } of CASES) {
  for (const size of [1, 3]) {
    const how = hasKey ? "with" : "without";
    const name =
      `a batch of ${size} ${how} idempotency keys has results after ${pauseMs} ms of pause`;
    Deno.test(name, () =>
      withServices({ partitions: 6, gathersLeaders: false }, async (rig) => {
        const { cluster, apis, key, leaderOf, sleep } = rig;
        // Any other node would pass concurrent transactions on to the meta group's leader.
        const at = cluster.nodes.indexOf(cluster.findLeader(META_PARTITION));
        // A node that led both partitions would coordinate instead.
        const findLed = (node) => [1, 2, 3, 4, 5, 6].find((one) => leaderOf(one) === node);
        const others = [0, 1, 2].filter((node) => node !== at);
        while (!others.every(findLed)) await sleep(500);
        const [first, second] = others.map(findLed);
        const [large, counter] = [key("large", first), key("counter", second)];
        const text = "x".repeat(10_000);
        await apis[at].write(txn([put(large, text)]), undefined, OPTIONS);
        const { incarnation } = cluster.nodes[at].process;
        // The first transaction runs alone, and the others share the second prepare.
        afterVote(rig, second, Math.min(size, 2), () => {
          incarnation.pause();
          sleep(pauseMs).then(() => incarnation.resume());
        });
        const command = txn([{ kind: "get", key: large }, add(counter)]);
        const responses = await Promise.all(Array.from(
          { length: size },
          (_, i) => apis[at].transact(command, hasKey ? bareKey(`${i}`) : undefined, OPTIONS),
        ));
        for (const [i, response] of responses.entries()) {
          assert(response.ok, response.detail);
          const [read, sum] = response.result.results;
          assertEquals(sum.value, `${i + 1}`);
          if (!response.replayed) assertEquals(read.record.value, text);
        }
      }));
  }
}

Deno.test("a commit whose response was lost returns its results without an idempotency key", () =>
  withServices({}, async ({ cluster, apis, key, leaderOf }) => {
    const { replica } = cluster.replicas([cluster.nodes[leaderOf(2)]])
      .find(({ partition }) => partition === 2);
    const propose = replica.propose.bind(replica);
    let lost = 0;
    replica.propose = (data, deadlineMs, done, shares) =>
      propose(data, deadlineMs, (outcome) => {
        const isLost = outcome.result?.result.kind === "txn" && lost++ === 0;
        done(isLost ? { kind: "unknown", reason: "the leader changed" } : outcome);
      }, shares);
    const command = txn([add(key("a", 1), 5), add(key("b", 2), 7)]);
    const response = await apis[0].transact(command, undefined, OPTIONS);
    assertEquals([lost, response.result?.results.map(({ value }) => value)], [1, ["5", "7"]]);
  }));

Deno.test("a pause that outlasts the idempotency record does not apply a transaction twice", () =>
  withServices({ deadAfterMs: 3_600_000 }, async (rig) => {
    const { cluster, apis, key, leaderOf, sleep } = rig;
    const at = [0, 1, 2].find((node) => node !== leaderOf(1) && node !== leaderOf(2));
    const keys = [key("a", 1), key("b", 2)];
    const other = apis[leaderOf(1)];
    const { incarnation } = cluster.nodes[at].process;
    afterVote(rig, 2, 1, async () => {
      incarnation.pause();
      await sleep(IDEMPOTENCY_RETENTION_MS + 10_000);
      for (const one of keys) await other.write(txn([add(one, 0)]), bareKey(one), OPTIONS);
      incarnation.resume();
    });
    await apis[at].transact(txn(keys.map((one) => add(one))), bareKey("k"), OPTIONS);
    await sleep(3000);
    for (const one of keys) assertEquals((await other.read(one, OPTIONS)).record.value, "1");
  }));
