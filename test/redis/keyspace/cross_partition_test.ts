// Tests reads and commits across partitions.

import { assertEquals } from "@std/assert";
import { Keyspace } from "../../../src/redis/keyspace/keyspace.ts";
import { failureOf, FakeNode } from "../../http/fake_node.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { asyncSpy, get, hasRevision, put, record } from "../doubles.ts";
import { SeededRandom } from "../../sim/world/random.ts";

function createKeyspace(overrides = {}) {
  const service = Object.assign(new FakeNode(), overrides);
  const options = {
    clock: new VirtualClock({ runsDeferred: true }),
    random: new SeededRandom(1),
    forward: "forward",
  };
  return new Keyspace({ ...options, service, timeoutMs: 100 });
}

Deno.test("only unconditional reads avoid two-phase commit, and both present the reservation", async () => {
  const readAtomically = asyncSpy({ ok: true, records: [record("a"), undefined], timeMs: 5 });
  const transact = asyncSpy(failureOf("timeout"));
  const keyspace = createKeyspace({ readAtomically, transact });
  const submit = (operations, compares) =>
    keyspace.submit(-1, { operations, compares, reservation: "r" });
  const { times: _, ...read } = await submit([get("a"), get("far")], []);
  assertEquals(read, {
    ok: true,
    succeeded: true,
    results: [
      { kind: "get", revision: 1, record: record("a") },
      { kind: "get", revision: 0, record: undefined },
    ],
    appliedIndex: 0,
    timeMs: 5,
  });
  assertEquals(await submit([get("a")], [hasRevision("far", 0)]), failureOf("timeout"));
  assertEquals(await submit([get("a"), put()], []), failureOf("timeout"));
  const calls = [...readAtomically.calls, ...transact.calls];
  assertEquals(calls.map((call) => call.at(-1).reservation), ["r", "r", "r"]);
  assertEquals(
    await createKeyspace({ nextFailure: failureOf("no-leader") }).submit(-1, {
      operations: [get()],
    }),
    failureOf("no-leader"),
  );
});
