// Checks that errors quote no secret, and that a token is not sent in clear text by mistake.

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { rootCertificates } from "node:tls";
import { connect } from "../../src/client/mod.ts";
import { readEdgeFlags } from "../../src/startup/edge_flags.ts";
import { Folder } from "./backup/loopback_cluster.ts";
import { run } from "./terminal.ts";

const SECRET = "hunter2".repeat(7).slice(0, 43);

Deno.test("no error of kv quotes a password or a token", async () => {
  using folder = new Folder();
  const file = folder.file("two.token");
  Deno.writeTextFileSync(file, `${SECRET}\n${SECRET}\n`);
  for (
    const args of [
      ["get", "a", "-e", `http://app:${SECRET}@127.0.0.1:1`],
      ["get", "a", "-e", `http://:${SECRET}@127.0.0.1:1`],
      ["status", "-e", `app:${SECRET}@127.0.0.1:1`],
      ["endpoint", "health", "-e", `127.0.0.1:1?token=${SECRET}`],
      ["status", "--token-file", file],
      ["get", "a", "--token-file", `pontoon_${SECRET}`],
      ["get", "a", `--token=pontoon_${SECRET}`],
      ["import", `redis://app:${SECRET}@127.0.0.1:1`],
      ["backup", `s3://id:${SECRET}@bucket/a`],
    ]
  ) {
    const { code, out, err } = await run(["-e", "127.0.0.1:1", ...args]);
    assert(code !== 0 && err !== "" && !`${out}${err}`.includes("hunter2"), `${args}: ${err}`);
  }
});

Deno.test("no error of connect quotes a password or a token", async () => {
  const address = "127.0.0.1:1";
  for (const [url, token] of [
    [`a:${SECRET}@${address}`],
    [`a:${SECRET}/@${address}`],
    [address, `#\n${SECRET}`],
  ]) {
    const { message } = await assertRejects(() => connect(url, { token }), TypeError);
    assert(!message.includes("hunter2"), message);
  }
});

Deno.test("with a CA, an address without a scheme means HTTPS", async () => {
  using folder = new Folder();
  Deno.writeTextFileSync(folder.file("ca.pem"), rootCertificates[0]);
  let requestCount = 0;
  await using plain = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, () => {
    requestCount++;
    return new Response(null, { status: 401 });
  });
  const check = (address) =>
    run(["drain", "--check", "--ca", folder.file("ca.pem"), "-e", address]);
  assertStringIncludes((await check(`127.0.0.1:${plain.addr.port}`)).err, "try http://");
  assertEquals(requestCount, 0);
  await check(`http://127.0.0.1:${plain.addr.port}`);
  assert(requestCount > 0);

  const flags = ["--upstream", "a:1,http://b:1", "--prefix", "p", "--data", "d", "--name", "shop"];
  assertEquals(readEdgeFlags(flags).config.upstreams, ["http://a:1", "http://b:1"]);
  const { upstreams } = readEdgeFlags([...flags, "--ca", "ca.pem"]).config;
  assertEquals(upstreams, ["https://a:1", "http://b:1"]);
});
