// Tests how real nodes tell their settings, and how `kv` shows and compares them.

import { assertEquals, assertMatch, assertNotMatch } from "@std/assert";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { NODE_FLAGS } from "../../../src/flags.ts";
import { formatTokens } from "../../support/secured.ts";
import { Folder } from "../backup/loopback_cluster.ts";
import { run } from "../terminal.ts";

const [ADMIN, READER] = [..."ar"].map((letter) => `hidden${letter.repeat(40)}`);

Deno.test("nodes tell their settings", async (t) => {
  using folder = new Folder();
  const [tokens, secret] = [folder.file("tokens.json"), folder.file("peer.secret")];
  Deno.writeTextFileSync(tokens, formatTokens({ [ADMIN]: ["read", "admin"], [READER]: ["read"] }));
  Deno.writeTextFileSync(secret, "hidden".repeat(8));
  const urls = ["https://me:hidden@a.example", "https://b.example/hidden?token=hidden#hidden"];
  await using cluster = TestCluster.start({
    nodes: 2,
    flags: [
      ...["--token-file", tokens, "--secret-file", secret],
      ...urls.flatMap((url) => ["--cors-origin", url, "--allow-host", url]),
    ],
    nodeFlags: (name) => name === "n2" ? ["--dead-after-ms", "90000", "--weight", "2"] : [],
  });
  await cluster.ready();
  const [first] = cluster.nodes;
  const kv = (token, ...args) =>
    run(["-e", first.http, ...args], { env: { PONTOON_TOKEN: token } });

  await t.step("the log and kv show every flag, and no secret", async () => {
    const { out, code } = await kv(ADMIN, "endpoint", "settings", "-o", "json");
    const { settings } = out.trim().split("\n").map((line) => JSON.parse(line))
      .find(({ name }) => name === "n1");
    const flags = Object.keys(NODE_FLAGS).filter((flag) => !/-ms$|^help$|^version$/.test(flag));
    assertEquals([code, Object.keys(settings).sort()], [0, flags.sort()]);
    assertEquals(
      [settings["cors-origin"], settings["secret-file"]],
      [["https://b.example"], secret],
    );
    const log = Deno.readTextFileSync(first.logFile);
    const started = log.split("\n").find((line) => line.includes("node.started"));
    assertEquals(JSON.parse(started).settings, settings);
    assertNotMatch(log + out, /hidden/);
  });

  await t.step("the table groups the nodes by value", async () => {
    const { out } = await kv(ADMIN, "endpoint", "settings");
    assertMatch(
      out,
      /^--dead-after +n1 +5m\n--dead-after +n2 +90s\n--raise-level-after +all +1h$/m,
    );
  });

  await t.step("only an administrator sees them", async () => {
    const { code, out, err } = await kv(READER, "endpoint", "settings");
    assertEquals([code, out], [1, ""]);
    assertMatch(err, /403.*admin/);
  });

  await t.step("the status warns only of differences that clients notice", async () => {
    const before = await kv(READER, "status");
    assertEquals([before.code, before.err], [0, ""]);
    const flags = ["--role", "read-replica", "--value-size-max", "1M"];
    cluster.join("edge", first, flags);
    await cluster.ready();
    const { code, out, err } = await kv(READER, "status");
    assertEquals([code, out.match(/^Cluster.*/m)[0]], [0, before.out.match(/^Cluster.*/m)[0]]);
    assertMatch(err, /^kv: warning: --value-size-max differs between n1,n2 and edge,.*\n$/);
  });

  await t.step("a node without the route is no error, but a silent node is", async () => {
    const problem = () => Response.json({ code: "no-such-route" }, { status: 404 });
    await using old = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, problem);
    const args = ["-e", `${first.http},127.0.0.1:${old.addr.port}`, "endpoint", "settings"];
    const { code, out, err } = await kv(ADMIN, ...args);
    assertEquals(code, 0, err);
    assertMatch(out, /^--tiering +edge,n1,n2 +false$/m);
    assertMatch(err, /is too old to tell its settings/);
    await cluster.kill(cluster.nodes[2]);
    assertEquals((await kv(ADMIN, ...args)).code, 5);
  });
});
