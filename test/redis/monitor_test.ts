// Tests what MONITOR shows on one node, and to whom.

import { assert, assertEquals, assertMatch } from "@std/assert";
import * as limits from "../../src/base/limits.ts";
import { largeTest } from "../support/scale.ts";
import { encodeRequest, replies } from "./client.ts";
import { openGuarded } from "./commands/calls.ts";
import { until } from "./doubles.ts";
import { ManualClock, TestRedisServer } from "./harness.ts";
import { MemoryLedger } from "../../src/node/memory_ledger.ts";

/** Returns the lines before that of `ECHO end`, without their times. */
async function readLines(monitor, sender): Promise<string[]> {
  await sender.call("ECHO", "end");
  const lines = [];
  for (let line; !(line = await monitor.reply()).endsWith('"ECHO" "end"');) {
    assertMatch(line, /^\d{10}\.\d{6} \[/);
    lines.push(line.slice(18));
  }
  return lines;
}

Deno.test("a monitor sees commands and those of scripts, quoted as Redis quotes them", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const [monitor, client] = [await test.client(), await test.client()];
  assertEquals(await monitor.call("MONITOR"), "OK");
  await client.pipeline([["SELECT", 2], ["set", "k", 'a"\\\né'], ["CONFIG", "RESETSTAT"]]);
  await client.call("EVAL", "return redis.call('get', 'k')", 0);
  assertEquals(await readLines(monitor, client), [
    '[0 client:1] "SELECT" "2"',
    '[2 client:1] "set" "k" "a\\"\\\\\\n\\xc3\\xa9"',
    `[2 client:1] "EVAL" "return redis.call('get', 'k')" "0"`,
    '[2 lua] "get" "k"',
  ]);
  await client.call("SET", "k", "v".repeat(10 * limits.REDIS_MONITOR_LINE_SIZE_BYTES_MAX));
  await client.call("EVAL", "for i = 1, 100 do redis.call('echo', ('x'):rep(9000)) end", 0);
  const lines = await readLines(monitor, client);
  assertMatch(lines[0], /v\.\.\. \(\d+ more bytes\)"$/);
  assertEquals(lines.at(-1), '[2 lua] "... (more commands)"');
  assertEquals(await monitor.call("RESET"), "RESET");
  await client.call("PING");
  assertEquals(
    [await monitor.call("ECHO", "quiet"), test.door.monitors.isActive],
    ["quiet", false],
  );
});

Deno.test("only an administrator that may read all keys monitors, and sees no token", async () => {
  await using test = await openGuarded({
    root: {},
    SECRET: { roles: ["read", "write"] },
    operator: { roles: ["admin"] },
    tenant: { prefixes: ["a/"] },
  });
  for (const token of ["SECRET", "operator", "tenant"]) {
    assertMatch((await replies(await test.login(token), "MONITOR"))[0], /^NOPERM/, token);
  }
  const monitor = await test.login("root");
  await monitor.call("MONITOR");
  const client = await test.login("SECRET");
  await replies(client, "HELLO 2 AUTH default SECRET", "AUHT SECRET", "ACL SETUSER u >SECRET");
  assertEquals(await readLines(monitor, client), [
    '[0 client:1] "AUTH" "(redacted)"',
    `[0 client:1] "HELLO"${' "(redacted)"'.repeat(4)}`,
  ]);
  monitor.send(encodeRequest(["AUTH", "tenant"]));
  await monitor.closed;
  await until(() => !test.door.monitors.isActive);
});

largeTest("a monitor that does not read is disconnected, and delays nobody", async () => {
  await using test = await TestRedisServer.open({
    clock: new ManualClock(),
    ledger: new MemoryLedger(2 ** 20),
  });
  const [idle, client] = [await test.network.dial("127.0.0.1:1"), await test.client()];
  await idle.write(new TextEncoder().encode("MONITOR\r\n"));
  await until(() => test.door.monitors.isActive);
  idle.stalled = new Promise((resume) => idle.resume = resume);
  const close = idle.peer.close.bind(idle.peer);
  idle.peer.close = () => (close(), idle.resume());
  const text = "x".repeat(limits.REDIS_MONITOR_LINE_SIZE_BYTES_MAX);
  for (let sent = 0; test.door.monitors.isActive; sent += text.length) {
    assert(sent < limits.CONNECTIONS_SIZE_BYTES_MIN);
    await client.call("ECHO", text);
  }
});
