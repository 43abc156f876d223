// Tests of the edge proxy as a real process: TLS, tokens, gateways, real clients, and the last
// release.

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { fileURLToPath } from "node:url";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { EdgeProcess } from "../../../scripts/support/edge_process.ts";
import { freePorts } from "../../../scripts/support/ports.ts";
import { startProxy } from "../../../scripts/support/reverse_proxy.ts";
import { until } from "../../../scripts/support/wait.ts";
import { connect } from "../../../src/client/mod.ts";
import { buildRelease, commitNamed } from "../../support/earlier_version.ts";
import { lacks, SYSTEM_PYTHON } from "../../support/needs.ts";
import { formatTokens, issueCertificate } from "../../support/secured.ts";

const LIMIT_MS = 90_000;
const STALE = { consistency: "stale" } as const;
/** Version 0.9.0, whose polls cannot wait and whose SDK knows no prefixes. */
const BEFORE_PROXIES = commitNamed("d0ef3d43");
const KV = fileURLToPath(new URL("../../../src/cli/main.ts", import.meta.url));

async function call(url: string, init?: RequestInit & { client?: Deno.HttpClient }) {
  const response = await fetch(url, init).catch(() => undefined);
  const text = await response?.text() ?? "";
  return { status: response?.status, json: text.startsWith("{") ? JSON.parse(text) : {} };
}

async function run(program: string, ...args: string[]): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(program, { args }).output();
  assert(success, new TextDecoder().decode(stderr));
  return new TextDecoder().decode(stdout).trim();
}

function startEdge(cluster: TestCluster, upstream: string, ...flags: string[]) {
  const [http, redis] = freePorts(2);
  const own = [
    "--http",
    `127.0.0.1:${http}`,
    "--redis-stale",
    `127.0.0.1:${redis}`,
    "--name",
    "shop",
  ];
  const edge = new EdgeProcess(`${cluster.dir}/edge${http}`, [
    "--upstream",
    upstream,
    "--prefix",
    "prices/",
    ...own,
    ...flags,
  ]);
  return Object.assign(edge, {
    url: `${flags.includes("--cert") ? "https" : "http"}://127.0.0.1:${http}`,
    redis,
  });
}

function awaitHealth(
  { url }: { url: string },
  field: string,
  value: unknown,
  client?: Deno.HttpClient,
) {
  return until(
    `${field} is ${value}`,
    LIMIT_MS,
    async () => (await call(`${url}/health/ready`, { client })).json[field] === value,
  );
}

Deno.test("real clients read from a proxy that was killed and restarted without its cluster", async (t) => {
  await using cluster = TestCluster.start({ nodes: 1, partitions: 4, redis: true });
  await cluster.ready();
  const [node] = cluster.nodes;
  await using edge = startEdge(cluster, node.http);
  await awaitHealth(edge, "ready", true);
  await using kv = await connect(edge.url);
  // Enough batches for the SDK to try a duplex stream.
  for (let i = 0; i < 150; i++) {
    await Promise.all([
      kv.set(`prices/${i % 30}`, `${i}`),
      kv.set(`sales/${i}`, "x"),
      kv.get("prices/0", STALE),
    ]);
  }
  const writer = new Redis(node.redis.plain);
  await writer.hset("prices/h", { a: "1" }).finally(() => writer.disconnect());
  // The SDK's reads go home until the copy has its writes, so only a plain read shows the copy.
  const scan = async (query: string) =>
    JSON.stringify((await call(`${edge.url}/keys?prefix=prices/${query}`)).json.keys);
  const atHome = await scan("");
  await until(
    "the copy has every write",
    LIMIT_MS,
    async () => await scan("&consistency=stale") === atHome,
  );
  assertEquals(
    (await call(`${edge.url}/key/a%5Cb`, { method: "PUT", body: "x" })).json.key,
    "a\\b",
  );
  await cluster.kill(node);
  await edge.stop("SIGKILL");
  edge.start();
  await awaitHealth(edge, "ready", true);

  await t.step("the SDK and kv", async () => {
    assertEquals((await kv.get("prices/29", STALE)).value, "149");
    assertEquals(
      (await assertRejects(() => kv.set("sales/1", "y", { timeoutMs: 2000 }))).outcome,
      "none",
    );
    const cli = (...args: string[]) =>
      run(
        Deno.execPath(),
        "run",
        "-A",
        "--quiet",
        "--lock=deno.lock",
        KV,
        ...args,
        "--consistency",
        "stale",
        "--endpoints",
        edge.url,
      );
    assertEquals(await cli("get", "prices/29"), "149");
    assertMatch(await cli("scan", "prices/2"), /prices\/29/);
  });
  await t.step("ioredis and node-redis", async () => {
    const io = new Redis(edge.redis);
    const client = await createClient({ url: `redis://127.0.0.1:${edge.redis}` }).connect();
    try {
      assertEquals(await io.multi().get("prices/29").hgetall("prices/h").exec(), [
        [null, "149"],
        [null, { a: "1" }],
      ]);
      assertEquals((await Array.fromAsync(client.scanIterator())).flat().length, 31);
      await assertRejects(() => client.set("prices/1", "x"), Error, "READONLY");
    } finally {
      io.disconnect();
      client.destroy();
    }
  });
  await t.step({
    name: "redis-py",
    ignore: lacks("redis-py"),
    async fn() {
      const program = `import redis; r = redis.Redis(port=${edge.redis}); p = r.pipeline()\n` +
        "for _ in range(20000): p.get('prices/29')\nprint(set(p.execute()), len(list(r.scan_iter('prices/*'))))";
      assertEquals(await run(SYSTEM_PYTHON, "-c", program), "{b'149'} 31");
    },
  });
  assertEquals(await edge.stop("SIGTERM"), 0);
});

Deno.test({
  name: "a proxy uses TLS on both sides, and reloads its tokens",
  ignore: lacks("openssl"),
  async fn() {
    const dir = Deno.makeTempDirSync();
    using _ = { [Symbol.dispose]: () => Deno.removeSync(dir, { recursive: true }) };
    const { ca } = await issueCertificate(`${dir}/tls`);
    const write = (
      name: string,
      text: string,
    ) => (Deno.writeTextFileSync(`${dir}/${name}`, text), `${dir}/${name}`);
    const tls = ["--cert", `${dir}/tls/node/node.pem`, "--key", `${dir}/tls/node/node.key`];
    const homeTokens = write(
      "home.json",
      formatTokens({ shop: ["read"], till: ["read", "write"] }),
    );
    await using cluster = TestCluster.start({
      nodes: 1,
      flags: [...tls, "--token-file", homeTokens],
    });
    await using edge = startEdge(
      cluster,
      `https://${cluster.nodes[0].http}`,
      ...[
        ...tls,
        "--ca",
        `${dir}/tls/node/ca.pem`,
        "--upstream-token-file",
        write("shop.token", "wrong\n"),
      ],
      ...["--token-file", write("tills.json", formatTokens({}))],
    );
    using client = Deno.createHttpClient({ caCerts: [ca] });
    const till = { client, headers: { authorization: "Bearer till" } };
    await awaitHealth(edge, "problem", "refused", client);
    write("shop.token", "shop\n");
    await awaitHealth(edge, "following", true, client);
    assertEquals(
      (await call(`${edge.url}/key/prices/a`, { ...till, method: "PUT", body: "x" })).status,
      201,
    );
    assertEquals((await call(`${edge.url}/key/prices/a`, { client })).status, 401);
    const read = () => call(`${edge.url}/key/prices/a?consistency=stale`, till);
    assertEquals((await read()).status, 401);
    write("tills.json", formatTokens({ till: ["read"] }));
    await until("the till reads", LIMIT_MS, async () => (await read()).json.value === "x");
  },
});

for (const name of ["nginx", "haproxy"] as const) {
  Deno.test({
    name: `a proxy follows through ${name}, and knows when only that responds`,
    ignore: lacks(name),
    async fn() {
      await using cluster = TestCluster.start({ nodes: 1 });
      await cluster.ready();
      const [{ http }] = cluster.nodes;
      await using gateway = await startProxy(name, [http]);
      await using edge = startEdge(cluster, gateway.url);
      await awaitHealth(edge, "following", true);
      const { json: { watchCursor } } = await call(`${edge.url}/keys`);
      const waiting = fetch(
        `${edge.url}/watch?prefix=prices/&until=now&wait=3600&after=${watchCursor}`,
      );
      await call(`http://${http}/key/prices/a`, { method: "PUT", body: "x" });
      assertMatch(await (await waiting).text(), /event: put/);
      await until(
        "the copy has the key",
        LIMIT_MS,
        async () => (await call(`${edge.url}/key/prices/a?consistency=stale`)).status === 200,
      );
      await cluster.kill(cluster.nodes[0]);
      await awaitHealth(edge, "problem", "unreachable");
      assertEquals(
        (await call(`${edge.url}/key/a`, { method: "PUT", body: "x" })).json.outcome,
        "none",
      );
    },
  });
}

Deno.test("a write whose connection breaks is not sent again", async () => {
  await using cluster = TestCluster.start({ nodes: 1 });
  await cluster.ready();
  const [port] = freePorts(1);
  let writeCount = 0;
  using relay = Deno.listen({ hostname: "127.0.0.1", port });
  void (async () => {
    for await (const near of relay) {
      const far = await Deno.connect({
        hostname: "127.0.0.1",
        port: Number(cluster.nodes[0].http.split(":")[1]),
      });
      const breaker = new TransformStream<Uint8Array, Uint8Array>({
        transform(chunk, controller) {
          if (!/^\w+ \/key\/lost/.test(new TextDecoder().decode(chunk))) {
            return controller.enqueue(chunk);
          }
          writeCount++;
          controller.error(new Error("reset"));
        },
      });
      void Promise.allSettled([
        near.readable.pipeThrough(breaker).pipeTo(far.writable),
        far.readable.pipeTo(near.writable),
      ]);
    }
  })().catch(() => {});
  await using edge = startEdge(cluster, `127.0.0.1:${port}`);
  await awaitHealth(edge, "following", true);
  for (const method of ["PUT", "DELETE"]) {
    // The lost write then uses a kept-alive connection.
    assertEquals(
      (await call(`${edge.url}/key/${method}`, { method: "PUT", body: "x" })).status,
      201,
    );
    assertEquals((await call(`${edge.url}/key/lost`, { method })).json.outcome, "unknown");
  }
  assertEquals(writeCount, 2);
});

Deno.test("a proxy whose address is in use names the flag, and exits with 69", async () => {
  await using cluster = TestCluster.start({ nodes: 0 });
  using taken = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const [http, free] = [`127.0.0.1:${taken.addr.port}`, `127.0.0.1:${freePorts(1)[0]}`];
  for (const [flag, other] of [["--http", "--redis-stale"], ["--redis-stale", "--http"]]) {
    const flags = ["--upstream", http, "--prefix", "prices/", flag, http, other, free];
    await using edge = new EdgeProcess(`${cluster.dir}/edge${flag}`, flags);
    assertEquals((await edge.process!.status).code, 69);
    assertMatch(Deno.readTextFileSync(edge.logFile), RegExp(`Cannot listen .* to ${flag}\n`));
  }
});

Deno.test({
  name: "a cluster of 0.9.0 is named as too old, and its SDK gets right results at a proxy",
  ignore: BEFORE_PROXIES === undefined,
  async fn() {
    const checkout = buildRelease(BEFORE_PROXIES!);
    await using cluster = TestCluster.start({ nodes: 1, partitions: 4, checkout });
    const [node] = cluster.nodes;
    await using edge = startEdge(cluster, node.http);
    await awaitHealth(edge, "problem", "too-old");
    await cluster.kill(node);
    node.checkout = undefined;
    cluster.spawn(node);
    await awaitHealth(edge, "following", true);
    const old = await import(`${checkout}/src/client/mod.ts`);
    await using kv = await old.connect(edge.url);
    for (let i = 0; i < 40; i++) {
      await Promise.all([kv.set(`prices/${i % 5}`, i), kv.set(`sales/${i}`, i)]);
      assertEquals((await kv.get(`prices/${i % 5}`, STALE)).value, i);
      assertEquals(
        (await Array.fromAsync(kv.list({ prefix: "prices/" }, STALE))).length,
        Math.min(5, i + 1),
      );
    }
  },
});
