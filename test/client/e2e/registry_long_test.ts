// Runs the manual's service registry on five real nodes with tiering.

import { assert, assertEquals } from "@std/assert";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { until } from "../../../scripts/support/wait.ts";
import { connect } from "../../../src/client/mod.ts";
import { codeBlocks } from "../../support/pages.ts";

const WAIT_MS = 60_000;
const SDK = new URL("../../../src/client/mod.ts", import.meta.url);
const { source } = codeBlocks("docs/how-to/locks-and-queues.md")
  .find(({ source }) => source.includes("services/"));

Deno.test("a registry's keys outlive the kill of a node, and vanish after that of their owner", async () => {
  const flags = ["--tiering", "--memory-max", "256M"];
  await using cluster = TestCluster.start({ nodes: 5, partitions: 3, flags });
  await cluster.ready(WAIT_MS);
  const urls = cluster.nodes.map(({ http }) => `http://${http}`);
  await using kv = await connect(urls, { timeoutMs: WAIT_MS });
  const program = `import { connect } from "${SDK}";
    const kv = await connect(${JSON.stringify(urls)}, { timeoutMs: ${WAIT_MS} });
    ${source}
    await new Promise((resolve) => lease.signal.onabort = resolve);`;
  const args = ["eval", "--no-config", "--ext=ts", program];
  await using owner = new Deno.Command(Deno.execPath(), { args, stdout: "null" }).spawn();
  const list = async () => (await Array.fromAsync(kv.list("services/"))).map(({ key }) => key);
  await until("the services are registered", WAIT_MS, async () => (await list()).length === 3);
  const keys = await list();
  assert(new Set(keys.map((key) => kv.partitionOf(key))).size > 1);

  const { members, routing } = await (await fetch(`${urls[0]}/cluster`)).json();
  const { leader } = routing.find(({ partition }) => partition === kv.partitionOf(keys[0]));
  const { name } = members.find(({ nodeId }) => nodeId === leader);
  await cluster.kill(cluster.nodes.find((node) => node.name === name));
  // This key lasts longer than the registry's keys would without renewals.
  await kv.set(`{${keys[0]}}timer`, "", { ttlMs: 11_000 });
  await until(
    "a TTL has passed",
    WAIT_MS,
    async () => !(await kv.get(`{${keys[0]}}timer`)).revision,
  );
  assertEquals(await list(), keys);

  owner.kill("SIGKILL");
  await until("the keys vanish", WAIT_MS, async () => (await list()).length === 0);
});
