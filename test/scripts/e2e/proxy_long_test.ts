// Tests that the tools reach local nodes directly while `HTTP_PROXY` is set.

import { assertEquals } from "@std/assert";
import { fileURLToPath } from "node:url";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { PONTOON_VERSION } from "../../../src/base/version.ts";

const ROOT = fileURLToPath(new URL("../../../", import.meta.url));

async function runTask(words, env = {}) {
  const args = ["task", "--quiet", ...words];
  const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), { args, env, cwd: ROOT })
    .output();
  const [out, err] = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes));
  return { code, out, err };
}

Deno.test("kv and the chaos runner send a proxy no loopback request, and kv still uses it for others", async () => {
  // The first start of a task may download packages, which the test's proxy would refuse.
  for (const task of ["kv", "chaos"]) await runTask([task, "--help"]);
  assertEquals((await runTask(["node", "--version"])).out, `${PONTOON_VERSION}\n`);
  const hosts = new Set();
  await using proxy = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, ({ url }) => {
    hosts.add(new URL(url).hostname);
    return new Response("", { status: 503 });
  });
  const url = `http://127.0.0.1:${proxy.addr.port}`;
  const env = { HTTP_PROXY: url, http_proxy: url, NO_PROXY: "example.invalid", no_proxy: "" };
  await using cluster = TestCluster.start({ nodes: 1, partitions: 1 });
  await cluster.ready(120_000);
  const [{ http }] = cluster.nodes;
  const tasks = [
    `kv -e ${http} put a 1`,
    `kv -e ${http.replace("127.0.0.1", "localhost")} endpoint health`,
    `chaos --nemesis none --time-limit 1s --nodes 1 --out ${cluster.dir}/reports`,
  ];
  for (const task of tasks) {
    const { code, out, err } = await runTask(task.split(" "), env);
    assertEquals([code, [...hosts]], [0, []], `${task}: ${out}${err}`);
  }
  await runTask("kv -e store.invalid:7001 --timeout 500ms get a".split(" "), env);
  assertEquals([...hosts], ["store.invalid"]);
});
