// Tests that a continuous backup and `kv follow` name an untrusted certificate or a revoked token,
// and continue once their files are replaced.

import { assertEquals, assertMatch, assertNotMatch, assertRejects } from "@std/assert";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { until } from "../../../scripts/support/wait.ts";
import { connect } from "../../../src/client/mod.ts";
import { lacks } from "../../support/needs.ts";
import { formatTokens, issueCertificate } from "../../support/secured.ts";
import { Folder } from "../backup/loopback_cluster.ts";
import { run } from "../terminal.ts";
import { start, untilCaughtUp } from "./migration_support.ts";

const WAIT_MS = 90_000;
const ROLES = ["read", "write", "admin"];
const [OPERATOR, FIRST, SECOND, THIRD] = [..."oabc"].map((letter) => letter.repeat(40));

Deno.test({
  name: "long-running tools say why they are stuck, and read their files again",
  ignore: lacks("openssl"),
}, async (t) => {
  using folder = new Folder();
  const write = (name, text) => Deno.writeTextFileSync(folder.file(name), text);
  const allow = (name, ...tokens) =>
    write(name, formatTokens(Object.fromEntries([OPERATOR, ...tokens].map((one) => [one, ROLES]))));
  const install = ({ cert, key }) => (write("node.key", key), write("node.pem", cert));
  const [old, renewed] = await Promise.all(
    ["old", "new"].map((name) => issueCertificate(folder.file(name))),
  );
  install(old);
  write("both.pem", old.ca + renewed.ca);
  write("ca.pem", old.ca);
  const startCluster = (name, nodes) => {
    allow(`${name}.json`, FIRST);
    write(`${name}.token`, FIRST);
    const tls = ["--cert", folder.file("node.pem"), "--key", folder.file("node.key")];
    return TestCluster.start({
      nodes,
      flags: [...tls, "--token-file", folder.file(`${name}.json`)],
    });
  };
  await using source = startCluster("source", 3);
  await using target = startCluster("target", 1);
  const [from, to] = [source, target].map(({ nodes }) =>
    nodes.map(({ http }) => `https://${http}`).join()
  );
  const env = { PONTOON_TOKEN: OPERATOR, PONTOON_CA: folder.file("both.pem") };
  const kv = (url, ...args) => run(["-e", url, ...args], { env });
  for (const url of [from, to]) {
    await until("a write", WAIT_MS, async () => (await kv(url, "del", "a")).code % 3 === 0);
  }

  const files = ["--ca", folder.file("ca.pem"), "--token-file", folder.file("source.token")];
  const [repository, state] = [`${folder.file("repository")}/`, folder.file("follow.state")];
  await using backup = start(["backup", repository, "--continuous", "-e", from, ...files]);
  await using following = start(
    [
      "follow",
      from,
      to,
      "--state",
      state,
      "--to-token-file",
      folder.file("target.token"),
      ...files,
    ],
  );
  await until("a base", WAIT_MS, () => backup.err.includes("is restorable"));
  await untilCaughtUp(following, state);
  // This node's refused connections must not hide the cause.
  await source.kill(source.nodes[2]);

  let writes = 0;
  /** Breaks the tools, waits until they name `cause`, repairs them and waits for their recovery. */
  const assertRecovery = async (tools, cause, damage, repair) => {
    const offsets = new Map(tools.map((tool) => [tool, tool.err.length]));
    const hasSaid = (tool, pattern) => pattern.test(tool.err.slice(offsets.get(tool)));
    await damage();
    await until(`the tools say ${cause}`, WAIT_MS, async () => {
      await kv(from, "put", "a", `${++writes}`);
      return tools.every((tool) => hasSaid(tool, cause));
    });
    await repair();
    if (tools.includes(backup)) {
      await until("the backup resumes", WAIT_MS, () => hasSaid(backup, /has caught up/));
    }
    assertEquals((await kv(from, "put", "a", `${++writes}`)).code, 0);
    await untilCaughtUp(following, state);
    assertEquals((await kv(to, "get", "a")).out.trim(), `${writes}`);
  };

  await t.step("a new CA", async () => {
    using client = Deno.createHttpClient({ caCerts: [old.ca] });
    await using sdk = await connect(from, {
      token: OPERATOR,
      fetch: (input, init) => fetch(input, { ...init, client }),
    });
    await assertRecovery([backup, following], /certificate not trusted/, () => {
      install(renewed);
      write("ca.pem", "");
    }, async () => {
      for (let i = 0; i < 3; i++) {
        await assertRejects(() => sdk.get("a", { timeoutMs: 3000 }), Error, "private CA");
      }
      write("ca.pem", renewed.ca);
    });
  });

  await t.step(
    "a revoked token of the source",
    () =>
      assertRecovery([backup, following], /401/, () => {
        allow("source.json", SECOND);
        Deno.removeSync(folder.file("source.token"));
      }, () => write("source.token", SECOND)),
  );

  await t.step("a revoked token of the target", () =>
    assertRecovery(
      [following],
      /401/,
      () => allow("target.json", THIRD),
      async () => {
        // The writes, and every other kind of request, must meet the rejection too.
        const offset = following.err.length;
        await until("more retries", WAIT_MS, async () => {
          await kv(from, "put", "a", `${++writes}`);
          return following.isOver || following.err.slice(offset).split("retrying").length > 3;
        });
        write("target.token", THIRD);
      },
    ));

  assertNotMatch(backup.err, /generation has failed/);
  const { code, err } = await backup.interrupt();
  assertEquals(code, 0, err);
  assertMatch(err, /restorable up to/);
});
