// Checks locks, elections, counters, leases and queues on a real cluster.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { connect, type Entry } from "../../../src/client/mod.ts";
import { until } from "../../../scripts/support/wait.ts";
import { run } from "../../cli/terminal.ts";
import { TestCluster } from "../../../scripts/support/cluster.ts";

const cluster = TestCluster.start({ nodes: 3, partitions: 4 });
await cluster.ready();
const addresses = cluster.nodes.map(({ http }) => http);
const [http] = addresses;

Deno.test.afterAll(() => cluster[Symbol.asyncDispose]());

Deno.test("a lock is mutually exclusive and its fencing tokens increase", async () => {
  const clients = await Promise.all(Array.from({ length: 3 }, () => connect(addresses)));
  const tokens: number[] = [];
  let holders = 0;
  await Promise.all(clients.flatMap((kv) =>
    Array.from({ length: 3 }, async () => {
      for (let i = 0; i < 4; i++) {
        await using lease = await kv.lock("a {name}");
        assertEquals(++holders, 1);
        tokens.push(lease.token);
        await kv.set("shared", lease.token);
        holders--;
      }
    })
  ));
  assertEquals(tokens.length, 36);
  assertEquals(tokens, tokens.toSorted((a, b) => a - b));
  assertEquals(new Set(tokens).size, 36);
  await Promise.all(clients.map((kv) => kv.close()));
});

Deno.test("a lock passes on when a dead holder's TTL expires, and a waiter can time out", async () => {
  await using kv = await connect(http);
  const gone = await connect(http);
  const first = await gone.lock("job", { ttlMs: 2000 });
  await assertRejects(() => kv.lock("job", { timeoutMs: 1000 }), DOMException);
  // Simulate a crash: nothing renews the lock after this.
  await gone.close();
  await using second = await kv.lock("job");
  assert(second.token > first.token);
  await until("the old holder's signal aborts", 5000, () => first.signal.aborted);
  assertEquals(second.signal.aborted, false);
  // Deleting the key revokes the lock. The holder finds out at its next renewal.
  await using short = await kv.lock("other", { ttlMs: 2000 });
  await kv.delete(short.key);
  await until("the holder's signal aborts", 5000, () => short.signal.aborted);
});

Deno.test("a waiter that disconnects leaves the wait queue immediately", async () => {
  await using kv = await connect(http);
  await using _held = await kv.lock("left");
  const leaving = await connect(http);
  // The TTL alone would keep the waiter for an hour.
  const waiting = assertRejects(() => leaving.lock("left", { ttlMs: 3_600_000 }), Error, "closed");
  const inLine = async (count) => await kv.count({ prefix: "{lock/left}" }) === count;
  await until("the waiter is queued", 5000, () => inLine(2));
  await leaving.close();
  await waiting;
  await until("the waiter is removed", 5000, () => inLine(1));
});

Deno.test("an election has one observable leader, and a successor after it resigns", async () => {
  await using kv = await connect(http);
  const stop = new AbortController();
  const seen: unknown[] = [];
  const observer = (async () => {
    for await (const leader of kv.leaders("cron", stop.signal)) seen.push(leader?.value);
  })();
  await until("the observer sees no leader", 5000, () => seen.length === 1);
  const one = await kv.elect("cron", "one");
  await until("the observer sees the first leader", 5000, () => seen.length === 2);
  const next = kv.elect("cron", "two");
  assertEquals((await kv.leader("cron"))?.value, "one");
  await one.release();
  const two = await next;
  assertEquals((await kv.leader("cron"))?.token, two.token);
  await until("the observer sees the second leader", 5000, () => seen.at(-1) === "two");
  stop.abort();
  await observer.catch(() => {});
  assertEquals(seen, [undefined, "one", "two"]);
  await two.release();
});

Deno.test("counters are exact, and rate limits allow exactly the limit", async () => {
  await using kv = await connect(addresses);
  const counter = kv.counter("visits");
  await Promise.all(Array.from({ length: 200 }, () => counter.add(3)));
  assertEquals(await counter.value(), 600n);
  const ask = (options = {}) => kv.rateLimit("api", { limit: 5, windowMs: 2000, ...options });
  const first = await Promise.all(Array.from({ length: 8 }, () => ask()));
  assertEquals(first.filter(({ allowed }) => allowed).length, 5);
  assertEquals((await ask()).allowed, false);
  await until("the window ends", 10_000, async () => (await ask()).allowed);
  const sliding = { limit: 5, windowMs: 60_000, window: "sliding" };
  const hits = await Promise.all(Array.from({ length: 8 }, () => kv.rateLimit("s", sliding)));
  assertEquals(hits.filter(({ allowed }) => allowed).length, 5);
});

Deno.test("kv incr, lock and elect print results and return the documented exit codes", async () => {
  const env = { PONTOON_ENDPOINTS: http };
  const kv = (...args) => run(args, { env });
  assertEquals((await kv("incr", "n")).out, "1\n");
  assertEquals((await kv("incr", "n", "-4")).out, "-3\n");
  assertEquals((await kv("incr", "n", "1.5")).code, 2);
  assertEquals(
    (await kv("lock", "job", "--", "sh", "-c", "exit $((PONTOON_LOCK_TOKEN > 0 ? 7 : 0))")).code,
    7,
  );
  assertEquals((await kv("lock", "job", "no-such-program")).code, 127);
  assertEquals((await kv("lock", "--wait", "1s", "job", "true")).code, 0);
  await using client = await connect(http);
  await using _held = await client.lock("job");
  assertEquals((await kv("lock", "--wait", "1s", "job", "true")).code, 5);
  assertEquals((await kv("elect", "cron")).code, 3);
  await using _led = await client.elect("cron", "me");
  assertEquals((await kv("elect", "cron")).out, "me\n");
});

Deno.test("kv lock passes the command's arguments through unchanged", async () => {
  const kv = (...args) => run(args, { env: { PONTOON_ENDPOINTS: http } });
  const test = (...args) => kv("lock", ...args);
  // `-v`, `-o` and `-e` are also options of `kv`.
  assertEquals((await test("job", "grep", "-v", "-e", "x", "/dev/null")).code, 1);
  assertEquals((await test("-vo", "json", "job", "sh", "-c", "exit 7")).code, 7);
  assertEquals((await test("job", "--wait", "9m", "sh", "-c", "exit 6")).code, 6);
  assertEquals((await test("--wait=1s", "job", "--", "sh", "-c", "exit 8")).code, 8);
  assertEquals((await test("job")).code, 2);
});

Deno.test("kv lock forwards signals and holds the lock until all child processes exit", async () => {
  await using client = await connect(http);
  const dir = await Deno.makeTempDir();
  // The shell exits immediately, but its child takes longer.
  const job = `(trap 'sleep 0.4; echo done > ${dir}/job; exit' TERM; touch ${dir}/on
    while :; do sleep 0.05; done) & wait`;
  const { promise: started, resolve } = Promise.withResolvers();
  const args = ["lock", "tree", "sh", "-c", job];
  const running = run(args, { env: { PONTOON_ENDPOINTS: http }, onStart: resolve });
  const send = await started;
  const names = () => Array.from(Deno.readDirSync(dir), ({ name }) => name);
  await until("the job runs", 10_000, () => names().includes("on"));
  send("SIGTERM");
  await using _next = await client.lock("tree");
  assert(names().includes("job"));
  assertEquals((await running).code, 128 + 15);
  await Deno.remove(dir, { recursive: true });
});

Deno.test("a lock supports a TTL and a timeout of one month", async () => {
  await using client = await connect(http);
  const monthMs = 30 * 86_400_000;
  const long = await client.lock("long", { ttlMs: monthMs });
  const next = client.lock("long", { timeoutMs: monthMs });
  await until("the waiter is queued", 5000, async () => {
    return await client.count({ prefix: "{lock/long}" }) === 2;
  });
  assertEquals(long.signal.aborted, false);
  await long.release();
  await (await next).release();
});

Deno.test("a queue delivers to one receiver, redelivers unfinished messages and then dead-letters them", async () => {
  await using kv = await connect(addresses);
  const queue = kv.queue<number>("work");
  const stop = new AbortController();
  const done: number[] = [];
  const workers = Array.from({ length: 4 }, async () => {
    for await (const message of queue.receive(stop.signal)) {
      if (message.attempt === 1 && message.value % 5 === 0) await message.giveBack();
      else if (await message.done()) done.push(message.value);
    }
  });
  await Promise.all(Array.from({ length: 30 }, (_, i) => queue.send(i)));
  await until("all messages are completed", 30_000, () => done.length === 30);
  stop.abort();
  await Promise.allSettled(workers);
  assertEquals(done.toSorted((a, b) => a - b), Array.from({ length: 30 }, (_, i) => i));
  assertEquals(await queue.size(), 0);

  const strict = kv.queue<string>("strict", { visibilityMs: 1500, maxAttempts: 2 });
  const id = await strict.send("poison");
  const late = await strict.tryReceive();
  assertEquals(await strict.tryReceive(), undefined);
  const again = await until("the claim expires", 5000, () => strict.tryReceive());
  assertEquals(again.attempt, 2);
  assertEquals(await late!.done(), false);
  await again.giveBack();
  assertEquals(await strict.tryReceive(), undefined);
  assertEquals(await strict.deadLetters(), [{ id, value: "poison" }]);
});

Deno.test("receiving a message does not read the values of other messages", async () => {
  let readBytes = 0;
  const counting: typeof fetch = async (...call) => {
    const response = await fetch(...call);
    const bytes = await response.bytes();
    readBytes += bytes.length;
    return new Response(bytes, response);
  };
  await using kv = await connect(http, { fetch: counting });
  const queue = kv.queue<string>("long");
  for (let i = 0; i < 20; i++) await queue.send("x".repeat(100_000));
  readBytes = 0;
  assertEquals((await queue.tryReceive())?.value.length, 100_000);
  assert(readBytes < 150_000, `${readBytes} bytes were read`);
});

Deno.test("leased keys end together, SDK and HTTP share locks, and clear() deletes a large range", async () => {
  await using kv = await connect(http);
  const lease = await kv.lease("{cart}", { ttlMs: 6000 });
  await kv.atomic().set("{cart}a", 1, { lease }).set("{cart}b", 2, { lease }).commit();
  let leftMs = Infinity;
  await until("the lease is renewed", 6000, async () => {
    const { ttlMs = 0 } = await kv.get("{cart}a") as Entry;
    const isRenewed = ttlMs > leftMs;
    leftMs = ttlMs;
    return isRenewed;
  });
  assertEquals((await kv.get("{cart}b")).value, 2);
  await lease.release();
  assertEquals([await kv.count({ prefix: "{cart}" }), lease.signal.aborted], [0, true]);

  const post = async (path: string, document: unknown) => {
    const headers = { "content-type": "application/json" };
    const init = { method: "POST", headers, body: JSON.stringify(document) };
    return await (await fetch(`http://${http}${path}`, init)).json();
  };
  const held = await kv.lock("shared");
  assertEquals((await post("/lock", { name: "shared" })).token, held.token);
  const next = post("/lock", { name: "shared", wait: 20 });
  await until(
    "the waiter is queued",
    5000,
    async () => await kv.count({ prefix: "{lock/shared}" }) === 2,
  );
  await held.release();
  assert((await next).token > held.token);

  const old = Array.from({ length: 3500 }, (_, i) => ({
    op: "put" as const,
    key: `old/${i}`,
    value: i,
  }));
  const results = await kv.batch(old, { timeoutMs: 60_000 });
  assertEquals(results.filter(({ op }) => op === "error"), []);
  assertEquals(await kv.clear({ prefix: "old/" }), { deletedCount: 3500 });
  assertEquals(await kv.count({ prefix: "old/" }), 0);
});
