// Tests that removing a token or reducing its rights ends everything it has open, in all three
// frontends.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { until } from "../../scripts/support/wait.ts";
import { REVOCATION_POLL_MS } from "../../src/auth/mod.ts";
import { PARTITION } from "../http/fake_node.ts";
import { EventStream } from "../http/event_stream.ts";
import { replies } from "../redis/client.ts";
import { DENO_KV, GuardedNode, RW, type Tokens } from "./harness.ts";

const BEFORE: Tokens = { app: { roles: RW } };
const CHANGES: Record<string, Tokens> = {
  "is removed": {},
  "loses a role": { app: { roles: ["write"] } },
  "loses keys": { app: { roles: RW, prefixes: ["other/"] } },
};

/** Reads a body until it closes or is aborted. */
async function drain(response: Response): Promise<string> {
  assertEquals(response.status, 200);
  let text = "";
  try {
    for await (const chunk of response.body!) text += new TextDecoder().decode(chunk);
  } catch {
    // An abort also ends the stream.
  }
  return text;
}

for (const [change, tokens] of Object.entries(CHANGES)) {
  Deno.test(`HTTP and Deno KV streams end when their token ${change}`, async () => {
    await using node = await GuardedNode.open(BEFORE);
    const streams = [];
    for (const target of ["/watch?prefix=a/", "/watch?key=idle&name=n", "/dashboard/events"]) {
      streams.push(drain(await node.fetch("app", "GET", target)));
    }
    streams.push(drain(await node.fetch("app", "POST", "/kv/db/watch", DENO_KV.watch)));
    const copy = await node.fetch("app", "GET", `/cluster/partitions/${PARTITION}/copy`);
    node.setTokens(tokens);
    await node.fetch("owner", "PUT", "/key/a%2Fk", "LATER");
    await node.fetch("owner", "POST", "/kv/db/atomic_write", DENO_KV.set("LATER"));
    node.clock.advanceSync(REVOCATION_POLL_MS);
    assertEquals((await Promise.all(streams)).filter((text) => text.includes("LATER")), []);
    await assertRejects(() => copy.arrayBuffer(), Error, "removed or reduced");
    const metrics = await (await node.fetch("owner", "GET", "/metrics")).text();
    assert(/^pontoon_watchers\S* 0$/m.test(metrics));
  });

  Deno.test(`a lock request leaves the queue when its token ${change}`, async () => {
    await using node = await GuardedNode.open(BEFORE);
    const held = await (await node.fetch("owner", "POST", "/lock", { name: "l", ttl: 600 })).json();
    const before = await node.dump();
    const waiting = node.fetch("app", "POST", "/lock", { name: "l", ttl: 600, wait: 60 });
    await until("the request waits", 5000, () => node.redis.node.stopListeners.size > 0);
    node.setTokens(tokens);
    node.clock.advanceSync(REVOCATION_POLL_MS);
    assertEquals((await waiting).ok, false);
    assertEquals(await node.dump(), before);
    await node.fetch("owner", "POST", "/lock/release", { name: "l", token: held.token });
    assertEquals((await node.fetch("owner", "POST", "/lock", { name: "l" })).status, 200);
  });

  Deno.test(`subscribers and tracking clients are disconnected when their token ${change}`, async () => {
    await using node = await GuardedNode.open(BEFORE);
    const clients = [];
    for (
      const request of ["subscribe c", "psubscribe __key*", "ssubscribe c", "client tracking on"]
    ) {
      const client = await node.client("app");
      client.send(`${request}\r\n`);
      if (request.startsWith("client")) await client.reply();
      await client.call("ping");
      clients.push(client);
    }
    node.setTokens(tokens);
    node.clock.advanceSync(REVOCATION_POLL_MS);
    await Promise.all(clients.map(({ closed }) => closed));
    assertEquals(await (await node.client("owner")).call("publish", "c", "x"), 0);
  });

  Deno.test(`a blocked command ends without popping anything when its token ${change}`, async () => {
    // The job may arrive before or after the node has polled the tokens.
    for (const isNoticed of [true, false]) {
      await using node = await GuardedNode.open(BEFORE);
      const [worker, owner] = [await node.client("app"), await node.client("owner")];
      const popped = replies(worker, "blpop jobs 0");
      await node.blocked();
      node.setTokens(tokens);
      if (isNoticed) node.clock.advanceSync(REVOCATION_POLL_MS);
      else await owner.call("rpush", "jobs", "job");
      assert(/^NO(PERM|AUTH)/.test(String(await popped)));
      if (isNoticed) await owner.call("rpush", "jobs", "job");
      assertEquals(await owner.call("lrange", "jobs", 0, -1), ["job"]);
    }
  });

  Deno.test(`commands queued in MULTI are discarded when their token ${change}`, async () => {
    await using node = await GuardedNode.open(BEFORE);
    const client = await node.client("app");
    await replies(client, "multi", "get k", "set k 1");
    node.setTokens(tokens);
    await assertRejects(() => client.call("exec"), Error, "EXECABORT");
    assertEquals(await (await node.client("owner")).call("exists", "k"), 0);
  });
}

Deno.test("streams continue when the token file changes without reducing their token", async () => {
  await using node = await GuardedNode.open({
    app: { roles: RW, prefixes: ["a/"] },
    gone: { roles: RW },
  });
  const response = await node.fetch("app", "GET", "/watch?prefix=a/&name=first");
  const watch = new EventStream(response);
  const [subscriber, worker] = [await node.client("app"), await node.client("app")];
  subscriber.send("subscribe a/c\r\n");
  await subscriber.call("ping");
  const popped = worker.call("blpop", "a/jobs", 0);
  await node.blocked();
  node.setTokens({ app: { roles: [...RW, "admin"], prefixes: ["a", "b/"] } });
  node.clock.advanceSync(REVOCATION_POLL_MS);
  const stream = response.headers.get("pontoon-stream");
  const added = await node.fetch("app", "POST", `/watch?stream=${stream}&name=second&prefix=b/`);
  assertEquals(added.status, 204);
  const owner = await node.client("owner");
  assertEquals(await replies(owner, "rpush a/jobs job", "publish a/c x"), [1, 1]);
  assertEquals(await popped, ["a/jobs", "job"]);
  assertEquals((await watch.changes(1))[0].data.key, "a/jobs");
  await watch.cancel();
});

Deno.test("AUTH with a weaker token does not keep the subscriptions of the stronger one", async () => {
  await using node = await GuardedNode.open({ app: { roles: RW, prefixes: ["a/"] } });
  const client = await node.client("owner");
  client.send("subscribe b/c\r\n");
  assertEquals(await client.call("auth", "app"), "OK");
  await client.closed;
});

Deno.test("commands before AUTH in a pipeline run with the token that admitted them", async () => {
  await using node = await GuardedNode.open({ app: { roles: RW, prefixes: ["a/"] } });
  const client = await node.client("owner");
  const [set, , get] = await replies(client, "hset b/k f 1", "auth app", "hget b/k f");
  assertEquals([set, String(get).split(" ")[0]], [1, "NOPERM"]);
});
