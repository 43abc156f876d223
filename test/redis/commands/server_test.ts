// Tests INFO, CONFIG and the other server commands.

import { assertEquals, assertObjectMatch } from "@std/assert";
import { until } from "../../../scripts/support/wait.ts";
import { replies } from "../client.ts";
import { defineExchanges } from "../exchanges.ts";
import { joinCluster } from "../fake_cluster.ts";
import { ManualClock, TestRedisServer } from "../harness.ts";
import { readFields } from "../report_fields.ts";
import { handle, openGuarded, show } from "./calls.ts";

Deno.test("INFO returns the requested sections in a fixed order", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  const all =
    "Server Clients Memory Persistence Stats Replication CPU Modules Commandstats Errorstats Cluster Keyspace";
  const defaults = all.replace(" Commandstats", "");
  for (
    const [request, expected] of [
      ["INFO", defaults],
      ["INFO default", defaults],
      ["INFO ALL", all],
      ["INFO everything", all],
      ["INFO default commandstats", all],
      ["INFO cpu Server other", "Server CPU"],
    ]
  ) {
    const [text] = await replies(client, request);
    assertEquals(String(text).match(/(?<=# )\w+/g)!.join(" "), expected);
  }
});

Deno.test("INFO reports uptime, the first port, and memory with its peak", async () => {
  const clock = new ManualClock();
  let usedBytes = 0;
  await using test = await TestRedisServer.open({ clock, memoryBytes: () => usedBytes });
  const client = await test.client();
  for (
    const [bytes, used, peak] of [
      [1023, "1023B", "1023B"],
      [1024, "1.00K", "1.00K"],
      [2 ** 50, "1024.00T", "1024.00T"],
      [1.5 * 2 ** 20, "1.50M", "1024.00T"],
    ] as const
  ) {
    usedBytes = bytes;
    const fields = await readFields(client, "INFO memory");
    assertEquals([fields.used_memory_human, fields.used_memory_peak_human], [used, peak]);
  }
  clock.nowMs = 86_401_999;
  assertObjectMatch(await readFields(client, "INFO"), {
    uptime_in_seconds: "86401",
    uptime_in_days: "1",
    tcp_port: "1",
    used_cpu_user: "1.500000",
  });
});

Deno.test("INFO counts clients by state, and forgets those that disconnect", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const [client, other] = [await test.client(), await test.client()];
  const awaitCounts = (expected: string) =>
    until(`the counts are ${expected}`, 10_000, async () => {
      const info = await readFields(client, "INFO clients stats");
      return expected === [
        ...[info.connected_clients, info.blocked_clients, info.tracking_clients],
        ...[info.pubsub_channels, info.pubsub_patterns, info.pubsubshard_channels],
        info.tracking_total_keys,
      ].join(" ");
    });
  await replies(other, "HELLO 3", "CLIENT TRACKING ON", "MGET a b c d");
  other.send("SUBSCRIBE a\r\nPSUBSCRIBE a b\r\nSSUBSCRIBE a b c\r\nBLPOP list 0\r\n");
  await awaitCounts("2 1 1 1 2 3 4");
  assertObjectMatch(await readFields(client, "CLIENT LIST TYPE pubsub"), {
    flags: "Pbt",
    sub: "1",
    psub: "2",
    ssub: "3",
    cmd: "blpop",
    redir: "0",
    resp: "3",
  });
  other.close();
  await awaitCounts("1 0 0 0 0 0 0");
});

Deno.test("WAIT counts the followers of the smallest majority", async () => {
  await using test = await TestRedisServer.openUnhurried();
  joinCluster(test.node);
  assertEquals(await replies(await test.client(), "WAIT 0 0"), [1]);
});

Deno.test("WAIT counts no follower before the node has a map", () => {
  const context = { service: { cluster: () => ({ routing: [] }) } };
  assertEquals(handle("respond", "WAIT 0 0", { context }), 0);
});

Deno.test("TIME and LASTSAVE report the wall clock, and BGSAVE succeeds at once", () => {
  const wallMs = () => 12_345.5;
  const context = { clock: { wallMs }, service: { readWallMs: wallMs } };
  const answers = ["TIME", "LASTSAVE", "BGSAVE", "BGSAVE Schedule"]
    .map((request) => show(handle("respond", request, { context })));
  assertEquals(answers, [
    ["12", "345500"],
    12,
    "Background saving started",
    "Background saving started",
  ]);
});

Deno.test("INFO lists the databases that have keys and that the token may read in full", async () => {
  await using test = await openGuarded({
    all: {},
    one: { prefixes: ["a", "redis-select-1/"] },
    writer: { roles: ["write"] },
  });
  const view = test.node.cluster();
  test.node.cluster = () => ({ ...view, partitions: [{ keys: 2 }] });
  await replies(await test.login("all"), "SET a v", "SELECT 1", "SET a v");
  for (const [token, names] of [["all", ["db0", "db1"]], ["one", ["db1"]], ["writer", []]]) {
    const fields = await readFields(await test.login(token), "INFO keyspace");
    assertEquals(Object.keys(fields), names, token);
  }
});

Deno.test("INFO reports the mean duration of a command, until the statistics are reset", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  const readStats = async () => (await readFields(client, "INFO commandstats")).cmdstat_get;
  test.door.stats.forCommand("get").rejectedCalls++;
  assertEquals(
    await readStats(),
    "calls=0,usec=0,usec_per_call=0.00,rejected_calls=1,failed_calls=0",
  );
  Object.assign(test.door.stats.forCommand("get"), { calls: 4, durationUs: 10 });
  assertEquals((await readStats()).split(",")[2], "usec_per_call=2.50");
  await replies(client, "CONFIG RESETSTAT");
  assertEquals(await readStats(), undefined);
});

Deno.test(defineExchanges("CONFIG SET takes pairs, and an immutable setting only as it is", [
  [
    "CONFIG SET appendonly YES timeout",
    "error: ERR wrong number of arguments for 'config|set' command",
  ],
  ["CONFIG SET AppendOnly YES slowlog-max-len 7 list-compress-depth 1", "OK"],
  [
    "CONFIG SET appendonly no",
    "error: ERR CONFIG SET failed (possibly related to argument 'appendonly') - can't set immutable config",
  ],
  ["CONFIG GET slowlog-max-* list-c*", ["list-compress-depth", "1", "slowlog-max-len", "7"]],
  ["CONFIG GET cluster-enabled", ["cluster-enabled", "yes"]],
  ["SELECT 1", "OK"],
  ["CONFIG GET cluster-enabled", ["cluster-enabled", "no"]],
]));
