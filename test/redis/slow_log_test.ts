// Tests SLOWLOG, the command statistics and the expiry counts of INFO.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { until } from "../../scripts/support/wait.ts";
import { REDIS_SLOW_LOG_ENTRIES_MAX } from "../../src/base/limits.ts";
import { GuardedNode, RW } from "../auth/harness.ts";
import { ManualClock, TestRedisServer } from "./harness.ts";

const LOG_ALL = ["CONFIG", "SET", "slowlog-log-slower-than", 0];

async function listCommands(client) {
  return (await client.call("SLOWLOG", "GET", -1)).map((entry) => entry[3].join(" "));
}

Deno.test("the slow log and the statistics time a command, but not its wait for data", async () => {
  const clock = new ManualClock();
  await using test = await TestRedisServer.open({ clock });
  const [client, other] = [await test.client(), await test.client()];
  await client.call("CLIENT", "SETNAME", "app");
  const readMany = test.node.readMany;
  test.node.readMany = (...query) => (clock.nowMs += 25, readMany.apply(test.node, query));
  const mget = ["MGET", ...new Array(40).fill("k".repeat(130))];
  await client.pipeline([["ECHO", 1], mget, ["GET", mget[1]], ["ECHO", 2]]);
  test.node.readMany = readMany;
  const popped = client.pipeline([["BLPOP", "list", 0], ["PING"]]);
  await until("it blocks", 5000, () => test.door.clients().some(({ endWait }) => endWait));
  clock.nowMs += 500;
  await other.call("RPUSH", "list", "a");
  await popped;
  await client.pipeline([["NONE"], ["SET", "s", "text"], ["INCR", "s"], ["SET", "s"]]);

  const [[id, , durationUs, words, , name], ...rest] = await client.call("SLOWLOG", "GET");
  assertEquals([id, durationUs, name, rest, words.length], [0, 25_000, "app", [], 32]);
  assertEquals(words[1], `${"k".repeat(128)}... (2 more bytes)`);
  assertEquals(words[31], "... (10 more arguments)");
  const info = String(await client.call("INFO", "commandstats"));
  assertMatch(info, /cmdstat_mget:calls=1,usec=25000,usec_per_call=25000.00,rejected_calls=0,/);
  assertMatch(info, /cmdstat_blpop:calls=1,usec=0,/);
  assertMatch(info, /cmdstat_incr:calls=1,.*failed_calls=1/);
  assertMatch(String(await client.call("INFO", "all")), /cmdstat_client\|setname:calls=1/);
  assert(!String(await client.call("INFO")).includes("cmdstat"));

  await client.pipeline([["SLOWLOG", "RESET"], ["CONFIG", "RESETSTAT"]]);
  assertEquals(await client.call("SLOWLOG", "LEN"), 0);
  assert(!String(await client.call("INFO", "commandstats")).includes("mget"));
});

Deno.test("the slow log keeps the newest entries, up to its limit", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  await client.call(...LOG_ALL, "slowlog-max-len", 2);
  for (const i of [1, 2, 3]) await client.call("ECHO", i);
  assertEquals(await listCommands(client), ["ECHO 3", "ECHO 2"]);
  await client.call("CONFIG", "SET", "slowlog-max-len", 1e6);
  await client.pipeline(new Array(REDIS_SLOW_LOG_ENTRIES_MAX + 1).fill(["GET", "k"]));
  assertEquals(await client.call("SLOWLOG", "LEN"), REDIS_SLOW_LOG_ENTRIES_MAX);
});

Deno.test("the slow log shows a token only its own commands, and nobody a password", async () => {
  const tokens = {
    first: { roles: RW, prefixes: ["a/"] },
    second: { roles: [...RW, "admin"], prefixes: ["b/"] },
    operator: { roles: ["admin"] },
  };
  await using node = await GuardedNode.open(tokens);
  const owner = await node.client("owner");
  await owner.call(...LOG_ALL);
  const client = await node.client("first");
  await client.pipeline([
    ["SET", "a/k", "v"],
    ["AUTH", "second"],
    ["SET", "b/k", "v"],
  ]);
  for (const words of ["AUTH second", "AUTHH second", "CONFIG SET requirepass second"]) {
    await client.pipeline([words.split(" ")]);
  }
  const listSets = async (token) =>
    (await listCommands(await node.client(token))).filter((text) => text.startsWith("SET"));
  assertEquals(await listSets("first"), ["SET a/k v"]);
  assertEquals(await listSets("second"), ["SET b/k v"]);
  assertEquals(await listSets("operator"), []);
  const all = (await listCommands(owner)).join();
  assertMatch(all, /SET b\/k v,AUTH \(redacted\),SET a\/k v/);
  assert(!/first|second|operator/.test(all), all);

  await client.call("SLOWLOG", "RESET");
  assertEquals(await listSets("owner"), ["SET a/k v"]);
  node.setTokens({ ...tokens, first: { roles: RW, prefixes: ["c/"] } });
  assertEquals(await listSets("first"), []);
});

Deno.test("INFO counts the keys that have a TTL, by database, and those that have expired", async () => {
  const clock = new ManualClock();
  await using test = await TestRedisServer.open({ clock });
  const client = await test.client();
  const view = test.node.cluster();
  test.node.cluster = () => ({ ...view, partitions: [{ ...view.partitions[0], keys: 5 }] });
  await client.pipeline([["SET", "a", 1, "PX", 100], ["SET", "b", 1, "PX", 9000], ["SET", "c", 1]]);
  await client.pipeline([["SELECT", 3], ["SET", "a", 1, "EX", 99], ["SET", "b", 1], ["SELECT", 0]]);
  assertMatch(
    String(await client.call("INFO")),
    /db0:keys=3,expires=2,.*\r\ndb3:keys=2,expires=1,/,
  );
  test.node.timeMs = 200;
  await client.pipeline([["SET", "a", 2], ["PERSIST", "b"]]);
  assertMatch(String(await client.call("INFO")), /expired_keys:1\r[^]*db0:keys=3,expires=0,/);
  await client.call("CONFIG", "RESETSTAT");
  assertMatch(String(await client.call("INFO", "stats")), /expired_keys:0\r/);
});
