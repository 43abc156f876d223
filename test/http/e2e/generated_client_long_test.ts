// Generates a client from a node's `/openapi.json` with @hey-api/openapi-ts, and uses it.

import { assertEquals } from "@std/assert";
import { createHash } from "node:crypto";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { run } from "../../../scripts/support/run.ts";

const TOOLS = { "@hey-api/openapi-ts": "0.99.0", "typescript": "5.9.3" };
const TOKEN = "a-token-for-this-test";

/** It is type-checked, so it also fixes the names of the generated methods. */
const PROGRAM = `
import { client } from "./api/client.gen.ts";
import { getKeyByKey, postTxn, putKeyByKey } from "./api/sdk.gen.ts";

const path = { key: "greetings/en" };
client.setConfig({ baseUrl: Deno.args[0] });
const anonymous = await getKeyByKey({ path });
client.setConfig({ auth: "${TOKEN}" });
await putKeyByKey({ path, query: { ttl: 3600 * 1.1 }, body: "héllo", throwOnError: true });
const read = await getKeyByKey({ path, throwOnError: true });
const headers = { "If-Match": read.response.headers.get("etag")! };
const swap = await putKeyByKey({ path, headers, body: "hi" });
const lateSwap = await putKeyByKey({ path, headers, body: "hey" });
const txn = await postTxn({
  body: {
    if: [{ ...path, value: "hi" }],
    then: [{ op: "increment", key: "swaps" }],
  },
  throwOnError: true,
});
console.log(JSON.stringify({
  statuses: [anonymous, swap, lateSwap].map(({ response }) => response?.status),
  value: read.data.value,
  txn: [txn.data.succeeded, txn.data.results[0].value],
}));
`;

Deno.test("a generated client logs in, puts, gets, swaps and runs a transaction", async () => {
  const cwd = Deno.makeTempDirSync({ prefix: "pontoon-generated-" });
  const deno = (...args) => run(Deno.execPath(), args, { cwd });
  try {
    const sha256 = createHash("sha256").update(TOKEN).digest("hex");
    const tokens = [{ name: "app", sha256, roles: ["read", "write"] }];
    Deno.writeTextFileSync(`${cwd}/tokens.json`, JSON.stringify({ tokens }));
    const flags = ["--token-file", `${cwd}/tokens.json`];
    await using cluster = TestCluster.start({ nodes: 1, flags });
    Deno.writeTextFileSync(`${cwd}/package.json`, JSON.stringify({ dependencies: TOOLS }));
    await deno("install", "--quiet", "--no-lock");
    await cluster.ready();
    const url = `http://${cluster.nodes[0].http}`;
    Deno.writeTextFileSync(`${cwd}/api.json`, await (await fetch(`${url}/openapi.json`)).text());
    await deno(
      "run",
      "-qA",
      "--no-lock",
      "npm:@hey-api/openapi-ts",
      "-i",
      "./api.json",
      "-o",
      "api",
    );

    Deno.writeTextFileSync(`${cwd}/program.ts`, PROGRAM);
    const options = ["-qA", "--no-lock", "--check", "--sloppy-imports"];
    assertEquals(JSON.parse(await deno("run", ...options, "program.ts", url)), {
      statuses: [401, 200, 412],
      value: "héllo",
      txn: [true, "1"],
    });
  } finally {
    Deno.removeSync(cwd, { recursive: true });
  }
});
