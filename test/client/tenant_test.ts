// Checks the SDK's locks, queues and rate limits with a bearer token that is restricted to a
// prefix.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { utf8Bytes } from "../../src/base/bytes.ts";
import { PontoonError } from "../../src/client/mod.ts";
import { AccessControl, TokenTable } from "../../src/http/access/mod.ts";
import { NodeDigest } from "../../src/platform/deno/mod.ts";
import { Api } from "../http/harness.ts";
import { FakeCluster } from "./fake_cluster.ts";

function clusterWithToken(prefix: string): FakeCluster {
  const api = new Api();
  const digest = new NodeDigest();
  const sha256 = digest.sha256(utf8Bytes("secret")).toHex();
  const entry = { name: "app", sha256, roles: ["read", "write"], prefixes: [prefix] };
  const table = TokenTable.parse(JSON.stringify({ tokens: [entry] }));
  const policy = { tokens: () => table, hosts: ["n1"], corsOrigins: [] };
  const access = new AccessControl({
    policy,
    clock: api.clock,
    digest,
    log: api.log,
    onRefused() {},
  });
  const cluster = new FakeCluster(1, Object.assign(api, { app: api.appWith(access) }));
  cluster.showsBatches = true;
  return cluster;
}

Deno.test("a prefix-restricted token can use only the locks, queues and rate limits under its prefix", async () => {
  const cluster = clusterWithToken("é/");
  const tick = setInterval(() => cluster.api.scheduler.runFor(5), 1);
  try {
    await using kv = await cluster.connect({ token: "secret", timeoutMs: 20_000 });
    const first = await kv.lock("é/job");
    const waiting = kv.lock("é/job");
    await first.release();
    const second = await waiting;
    assert(second.token > first.token);
    await second.release();

    const queue = kv.queue("é/mail");
    await queue.send("hello");
    const message = (await queue.tryReceive())!;
    assertEquals([message.value, await message.done(), await queue.size()], ["hello", true, 0]);

    const rate = { limit: 1, windowMs: 3_600_000 };
    const hit = async () => (await kv.rateLimit("é/login", rate)).allowed;
    assertEquals([await hit(), await hit()], [true, false]);

    const foreign = [
      () => kv.lock("job"),
      () => kv.queue("mail").send(1),
      () => kv.rateLimit("e/", rate),
    ];
    for (const call of foreign) {
      assertEquals((await assertRejects(call, PontoonError)).code, "forbidden");
    }
  } finally {
    clearInterval(tick);
  }
});

Deno.test("transact explains that a token must cover its idempotencyKey", async () => {
  await using kv = await clusterWithToken("app/").connect({ token: "secret" });
  const call = () => kv.transact((tx) => tx.set("app/a", 1), { idempotencyKey: "request-1" });
  const { status, outcome } = await assertRejects(call, PontoonError, "stores its result at");
  assertEquals([status, outcome], [403, "none"]);
});

Deno.test("a key outside the token's scope gets an error with the token's prefixes", async () => {
  await using kv = await clusterWithToken("é/").connect({ token: "secret" });
  const calls = [() => kv.get("a"), () => kv.count("a"), () => kv.atomic().set("a", 1).commit()];
  for (const call of calls) {
    const { message } = await assertRejects(call, PontoonError);
    assert(message.endsWith('does not allow these keys: its prefixes are "é/"'), message);
  }
});
