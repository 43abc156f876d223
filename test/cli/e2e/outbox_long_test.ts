// Tests head office's commands with real nodes, a real proxy and tokens, through `kv recover`.

import { assertEquals, assertMatch } from "@std/assert";
import { createHash } from "node:crypto";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { checkoutFlags } from "../../../scripts/support/lock_file.ts";
import { freePorts } from "../../../scripts/support/ports.ts";
import { until } from "../../../scripts/support/wait.ts";
import { ROOT } from "../../scripts/cluster_tool.ts";
import { Folder } from "../backup/loopback_cluster.ts";
import { run } from "../terminal.ts";

const SITE = { roles: ["read", "write"], prefixes: ["stock/", "{outbox/shop}/"] };
const RIGHTS = { root: { roles: ["read", "write", "admin"] }, shop: SITE, clerk: SITE };
const toToken = (name) => name.padEnd(40, "x");

Deno.test("a retried sale and a recovery leave each sale applied once", async () => {
  using folder = new Folder();
  const tokens = Object.entries(RIGHTS).map(([name, rights]) => (
    { name, sha256: createHash("sha256").update(toToken(name)).digest("hex"), ...rights }
  ));
  Deno.writeTextFileSync(folder.file("tokens.json"), JSON.stringify({ tokens }));
  Deno.writeTextFileSync(folder.file("shop.token"), toToken("shop"));
  const flags = ["--token-file", folder.file("tokens.json")];
  await using old = TestCluster.start({ nodes: 3, partitions: 2, flags });
  await old.ready();
  let home = old.nodes[0].http;
  const kv = (who, ...args) => run([...args, "-e", home], { env: { PONTOON_TOKEN: toToken(who) } });
  const awaitOutput = (pattern, ...args) =>
    until(
      `kv ${args[0]} prints ${pattern}`,
      60_000,
      async () => pattern.test((await kv("root", ...args)).out),
    );

  const http = `127.0.0.1:${freePorts(1)[0]}`;
  const startProxy = () =>
    new Deno.Command(Deno.execPath(), {
      args: [
        ...["run", "-qA", ...checkoutFlags(), `${ROOT}src/edge_main.ts`, "--name", "shop"],
        ...["--upstream", home, "--upstream-token-file", folder.file("shop.token"), ...flags],
        ...["--prefix", "stock/", "--http", http],
        ...["--data", folder.file("copy"), "--outbox", folder.file("outbox")],
      ],
      stdout: "null",
      stderr: "null",
    }).spawn();
  // Nothing but the cursor keeps such a sale from being applied twice.
  const sell = async (id) => {
    const response = await fetch(`http://${http}/outbox/stock/${id}?wait=20`, {
      method: "PUT",
      headers: { "content-type": "application/json", authorization: `Bearer ${toToken("clerk")}` },
      body: JSON.stringify({ then: [{ op: "increment", key: "stock/tea", by: -1 }] }),
    });
    return (await response.json()).state;
  };

  {
    await using _proxy = startProxy();
    await awaitOutput(/ 0 +ok\n/, "edges");
    await kv("root", "put", "stock/tea", "12.5");
    assertEquals(await sell(1), "rejected");
    await kv("root", "put", "stock/tea", "12");
    assertMatch((await kv("clerk", "outbox", "rejected")).err, /prefixes/);
    assertMatch(
      (await kv("clerk", "outbox", "rejected", "shop")).out,
      /stock\/1 .* clerk +not-a-number/,
    );
    const retried = await kv("clerk", "outbox", "retry", "shop", "--prefix", "stock/");
    assertEquals([retried.out, retried.err], ["applied stock/1\n", ""]);
    assertEquals(await sell(2), "applied");
    await awaitOutput(/^10$/m, "get", "stock/tea", "--consistency", "stale");
  }

  const headers = { authorization: `Bearer ${toToken("root")}` };
  const { clusterId } = await (await fetch(`http://${home}/cluster`, { headers })).json();
  await using next = TestCluster.start({ nodes: 1, flags: [...flags, "--succeeds", clusterId] });
  for (const node of old.nodes.slice(1)) await old.kill(node);
  await next.ready();
  const recover = ["recover", folder.file("left.kvb"), "--lost", "n2,n3", "--force"];
  await awaitOutput(/restored 1 key;/, ...recover, "--into", next.nodes[0].http);

  home = next.nodes[0].http;
  await using _proxy = startProxy();
  await awaitOutput(/ new-cluster\n/, "edges");
  assertEquals(await sell(3), "pending");
  assertEquals((await kv("root", "outbox", "resume", "shop")).code, 0);
  await awaitOutput(/ 0 +- +0 +ok\n/, "edges");
  assertEquals((await kv("root", "get", "stock/tea")).out.trim(), "9");
});
