// Tests blocking commands: fairness, timeouts, disconnects and unblocking.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { until } from "../../scripts/support/wait.ts";
import { ServerError } from "../../src/redis_data/resp/reply_parser.ts";
import { largeTest } from "../support/scale.ts";
import type { TestClient } from "./client.ts";
import { TestRedisServer } from "./harness.ts";

/** Waits until exactly `count` clients are blocked. */
function waiting(client: TestClient, count: number): Promise<void> {
  return until(`${count} clients are blocked`, 5000, async () => {
    const info = String(await client.call("INFO", "clients"));
    return info.includes(`blocked_clients:${count}\r\n`);
  });
}

Deno.test("blocked clients are served in FIFO order", async () => {
  await using test = await TestRedisServer.open();
  const [pusher, ...workers] = await Promise.all(Array.from({ length: 4 }, () => test.client()));
  const taken = [];
  for (const [i, worker] of workers.entries()) {
    taken.push(worker.call("BLPOP", "jobs", 0));
    await waiting(pusher, i + 1);
  }
  assertEquals(await pusher.call("RPUSH", "jobs", "a", "b"), 2);
  assertEquals(await Promise.all(taken.slice(0, 2)), [["jobs", "a"], ["jobs", "b"]]);
  await waiting(pusher, 1);
  await pusher.call("RPUSH", "jobs", "c", "d");
  assertEquals(await taken[2], ["jobs", "c"]);
  assertEquals(await pusher.call("LRANGE", "jobs", 0, -1), ["d"]);
});

largeTest("concurrent blocked workers pop each job exactly once", async () => {
  await using test = await TestRedisServer.open();
  const pusher = await test.client();
  const jobs = Array.from({ length: 300 }, (_, i) => `job${i}`);
  const done: unknown[] = [];
  const workers = Array.from({ length: 12 }, async (_, i) => {
    const worker = await test.client();
    for (;;) {
      const reply = i % 2 === 0
        ? await worker.call("BRPOP", "urgent", "jobs", 0)
        : await worker.call("BLMOVE", "jobs", "kept", "LEFT", "RIGHT", 0);
      const job = Array.isArray(reply) ? reply[1] : reply;
      if (job === "stop") return;
      done.push(job);
    }
  });
  for (const job of jobs) {
    await pusher.call("LPUSH", "jobs", job);
  }
  await until("all jobs are done", 20_000, () => done.length === jobs.length);
  assertEquals(new Set(done).size, jobs.length);
  await pusher.call("RPUSH", "jobs", ...workers.map(() => "stop"));
  await Promise.all(workers);
  assertEquals(await pusher.call("EXISTS", "jobs"), 0);
});

Deno.test("a blocking command that has timed out consumes no later element", async () => {
  await using test = await TestRedisServer.open();
  const [client, other] = [await test.client(), await test.client()];
  assertEquals(await client.call("BLPOP", "none", 0.01), null);
  assertEquals(await client.call("BLMPOP", 0.01, 2, "none", "never", "LEFT"), null);
  assertEquals(await client.call("BZPOPMIN", "none", "0.01"), null);
  await other.call("RPUSH", "none", "late");
  assertEquals(await other.call("LLEN", "none"), 1);
  for (const [time, error] of [["x", "not a float"], [-1, "negative"], ["1e300", "out of range"]]) {
    const rejected = await assertRejects(() => client.call("BLPOP", "none", time), ServerError);
    assert(rejected.message.includes(String(error)), rejected.message);
  }
});

Deno.test("blocking pops work on sorted sets", async () => {
  await using test = await TestRedisServer.open();
  const [client, other] = [await test.client(), await test.client()];
  const lowest = client.call("BZPOPMIN", "first", "second", 0);
  await waiting(other, 1);
  await other.call("ZADD", "second", 2, "b", 1, "a");
  assertEquals(await lowest, ["second", "a", "1"]);
  assertEquals(await client.call("BZMPOP", 0, 1, "second", "MAX", "COUNT", 5), [
    "second",
    [["b", "2"]],
  ]);
});

Deno.test("a blocking command delays later commands but not earlier replies", async () => {
  await using test = await TestRedisServer.open();
  const [client, other] = [await test.client(), await test.client()];
  const replies = ["SET before 1", "BRPOP jobs 0", "GET before"].map((line) => {
    client.send(`${line}\r\n`);
    return client.reply();
  });
  assertEquals(await replies[0], "OK");
  await waiting(other, 1);
  client.send("INCR before\r\n");
  const last = client.reply();
  await other.call("LPUSH", "jobs", "x");
  assertEquals(await Promise.all([...replies, last]), ["OK", ["jobs", "x"], "1", 2]);
});

Deno.test("a disconnected client consumes no element", async () => {
  await using test = await TestRedisServer.open();
  const [client, next, other] = [await test.client(), await test.client(), await test.client()];
  client.call("BLPOP", "jobs", 0).catch(() => {});
  await waiting(other, 1);
  const taken = next.call("BLPOP", "jobs", 0);
  await waiting(other, 2);
  client.close();
  await waiting(other, 1);
  await other.call("RPUSH", "jobs", "x");
  assertEquals(await taken, ["jobs", "x"]);
});

Deno.test("a key of the wrong type fails a new blocking command but is ignored once it blocks", async () => {
  await using test = await TestRedisServer.open();
  const [client, other] = [await test.client(), await test.client()];
  await other.call("SET", "k", "text");
  const rejected = await assertRejects(() => client.call("BLPOP", "k", 0), ServerError);
  assertEquals(rejected.message.split(" ")[0], "WRONGTYPE");
  await other.call("DEL", "k");
  const taken = client.call("BLPOP", "k", 0);
  await waiting(other, 1);
  await other.call("SET", "k", "text");
  await other.call("DEL", "k");
  await other.call("RPUSH", "k", "x");
  assertEquals(await taken, ["k", "x"]);
});

Deno.test("an element goes to the next blocked client if the first client's command fails", async () => {
  await using test = await TestRedisServer.open();
  const [client, next, other] = [await test.client(), await test.client(), await test.client()];
  await other.call("SET", "text", "no list");
  const rejected = assertRejects(() => client.call("BRPOPLPUSH", "jobs", "text", 0), ServerError);
  await waiting(other, 1);
  const taken = next.call("BRPOPLPUSH", "jobs", "list", 0);
  await waiting(other, 2);
  await other.call("RPUSH", "jobs", "x");
  assertEquals((await rejected).message.split(" ")[0], "WRONGTYPE");
  assertEquals(await taken, "x");
});

Deno.test("clients blocked on several keys are served in order from the remaining elements", async () => {
  await using test = await TestRedisServer.open();
  const [other, ...clients] = await Promise.all(Array.from({ length: 4 }, () => test.client()));
  const taken = [];
  for (const [i, client] of clients.entries()) {
    taken.push(client.call("BLMPOP", 0, 2, "a", "b", "LEFT", "COUNT", i === 0 ? 1 : 9));
    await waiting(other, i + 1);
  }
  await other.pipeline([["MULTI"], ["RPUSH", "a", 1, 2, 3], ["RPUSH", "b", 4, 5], ["EXEC"]]);
  assertEquals(await Promise.all(taken), [["a", ["1"]], ["a", ["2", "3"]], ["b", ["4", "5"]]]);
});

Deno.test("blocking commands do not block inside a transaction", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const replies = await client.pipeline([
    ["MULTI"],
    ["BLPOP", "jobs", 0],
    ["RPUSH", "jobs", "a", "b"],
    ["BRPOPLPUSH", "jobs", "kept", 0],
    ["EXEC"],
  ]);
  assertEquals(replies.at(-1), [null, 2, "b"]);
  const rejected = await client.pipeline([
    ["MULTI"],
    ["BLMOVE", "a", "b", "LEFT", "LEFT", -1],
    ["EXEC"],
  ]);
  assertEquals(String((rejected.at(-1) as unknown[])[0]), "ServerError: ERR timeout is negative");
});

Deno.test("CLIENT UNBLOCK and node shutdown unblock a client", async () => {
  const test = await TestRedisServer.open();
  const [client, other] = [await test.client(), await test.client()];
  const id = await client.call("CLIENT", "ID") as number;
  assertEquals(await other.call("CLIENT", "UNBLOCK", id), 0);
  const timedOut = client.call("BLPOP", "jobs", 0);
  await waiting(other, 1);
  assertEquals(await other.call("CLIENT", "UNBLOCK", id), 1);
  assertEquals(await timedOut, null);
  const failed = client.call("BLPOP", "jobs", 0);
  await waiting(other, 1);
  await other.call("CLIENT", "UNBLOCK", id, "error");
  assertEquals((await assertRejects(() => failed, ServerError)).message.split(" ")[0], "UNBLOCKED");
  const stopped = client.call("BLPOP", "jobs", 0);
  await waiting(other, 1);
  const [error] = await Promise.all([
    assertRejects(() => stopped, ServerError),
    test[Symbol.asyncDispose](),
  ]);
  assertEquals(error.message.split(" ")[0], "UNBLOCKED");
});

Deno.test("a new stream entry wakes every XREAD client but only one consumer per group", async () => {
  await using test = await TestRedisServer.open();
  const [other, ...clients] = await Promise.all(Array.from({ length: 6 }, () => test.client()));
  await other.pipeline([["XADD", "s", "1-0", "a", "old"], ["XGROUP", "CREATE", "s", "g", "$"]]);
  const requests = [
    ["XREAD", "BLOCK", 0, "STREAMS", "s", "$"],
    ["XREAD", "BLOCK", 0, "STREAMS", "none", "s", "$", "$"],
    ["XREAD", "BLOCK", 0, "STREAMS", "s", "2-0"],
    ["XREADGROUP", "GROUP", "g", "ann", "BLOCK", 0, "STREAMS", "s", ">"],
    ["XREADGROUP", "GROUP", "g", "bob", "BLOCK", 0, "STREAMS", "s", ">"],
  ];
  const taken: Promise<unknown>[] = [];
  for (const [i, request] of requests.entries()) {
    taken.push(clients[i].call(...request));
    await waiting(other, i + 1);
  }
  await other.call("XADD", "s", "2-0", "a", "new");
  const second = [["s", [["2-0", ["a", "new"]]]]];
  assertEquals(await Promise.all([taken[0], taken[1], taken[3]]), [second, second, second]);
  await waiting(other, 2);
  await other.call("XADD", "s", "3-0", "a", "newer");
  const third = [["s", [["3-0", ["a", "newer"]]]]];
  assertEquals(await Promise.all([taken[2], taken[4]]), [third, third]);
  assertEquals(await clients[0].call("XREAD", "BLOCK", 1, "STREAMS", "s", "$"), null);
});

Deno.test("a blocked XREADGROUP fails when its group or stream is removed", async () => {
  await using test = await TestRedisServer.open();
  const [other, ...clients] = await Promise.all(Array.from({ length: 3 }, () => test.client()));
  const ends = [["XGROUP", "DESTROY", "s", "g"], ["DEL", "s"], ["SET", "s", "text"]];
  for (const end of ends) {
    await other.pipeline([["DEL", "s"], ["XGROUP", "CREATE", "s", "g", "$", "MKSTREAM"]]);
    const rejected = clients.map((client) =>
      assertRejects(
        () => client.call("XREADGROUP", "GROUP", "g", "me", "BLOCK", 0, "STREAMS", "s", ">"),
        ServerError,
      )
    );
    await waiting(other, 2);
    await other.call(...end);
    const codes = (await Promise.all(rejected)).map(({ message }) => message.split(" ")[0]);
    assertEquals(new Set(codes), new Set([end[0] === "XGROUP" ? "NOGROUP" : "UNBLOCKED"]));
  }
});
