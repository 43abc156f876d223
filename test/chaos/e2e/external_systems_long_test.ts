// Tests of the external systems: each fails over when its leader is killed, and leaves no processes
// when the runner is killed.

import { assertEquals } from "@std/assert";
import { shardsIn } from "../../../chaos/systems/external/redis_cluster.ts";
import { checkoutFlags } from "../../../scripts/support/lock_file.ts";
import { until } from "../../../scripts/support/wait.ts";
import { lacks, type Need } from "../../support/needs.ts";
import { processesWith } from "../chaos_process.ts";

const ROOT = new URL("../../../", import.meta.url);
const SYSTEMS: Readonly<Record<string, Need>> = {
  "redis-sentinel": "redis-server",
  "redis-cluster": "redis-server",
  "postgres": "postgres",
  "etcd": "etcd",
};

/**
 * Returns a runner script that writes, kills the leader, writes again, pauses a node and then
 * idles.
 */
function benchOf(name: string, dir: string): string {
  const module = (path: string) => JSON.stringify(new URL(path, ROOT).href);
  return `
    import { createSystem } from ${module("chaos/systems/mod.ts")};
    import { until } from ${module("scripts/support/wait.ts")};
    const dir = ${JSON.stringify(dir)};
    const system = await createSystem({ name: "${name}", nodes: 3, dir, seed: 1 });
    await system.start();
    // Some key of each shard, where there are any.
    const put = async (node, value) => {
      for (const key of ["a", "b", "c", "d"]) {
        const response = await fetch("http://" + node.http + "/key/" + key, { method: "PUT", body: value });
        await response.body.cancel();
        if (!response.ok) return false;
      }
      return true;
    };
    await until("writes are taken", 20_000, () => put(system.nodes[1], "1"));
    await until("a leader is known", 20_000, async () => await system.leader() !== undefined);
    const leader = await system.leader();
    const other = system.nodes.find((node) => node !== leader);
    await system.kill(leader);
    await until("another node takes writes", 30_000, () => put(other, "2"));
    await system.pause(other);
    console.log("paused");
    await new Promise(() => setInterval(() => {}, 1000));
  `;
}

for (const [name, need] of Object.entries(SYSTEMS)) {
  Deno.test({
    name: `${name} fails over, and a killed runner leaves no process`,
    ignore: lacks(need),
    async fn() {
      const dir = Deno.makeTempDirSync({ prefix: "pontoon-chaos-" });
      Deno.writeTextFileSync(`${dir}/bench.ts`, benchOf(name, dir));
      const bench = new Deno.Command(Deno.execPath(), {
        args: ["run", "--quiet", "--allow-all", ...checkoutFlags(), `${dir}/bench.ts`],
        stdout: "piped",
      }).spawn();
      try {
        const reader = bench.stdout.getReader();
        const { value } = await reader.read();
        await reader.cancel();
        assertEquals(new TextDecoder().decode(value).trim(), "paused");
      } finally {
        bench.kill("SIGKILL");
        await bench.status;
        await until("all processes have exited", 20_000, () => processesWith(dir).length === 0);
        Deno.removeSync(dir, { recursive: true });
      }
    },
  });
}

Deno.test("shardsIn() names each shard by its first slot and reports no leader for a failed master", () => {
  const text = [
    "a1 10.0.0.1:1@2 myself,master - 0 0 5 connected 5461-10922",
    "b1 10.0.0.2:1@2,host master,fail - 0 0 1 disconnected 0-5460",
    "c1 10.0.0.3:1@2 master - 0 0 3 connected",
    "d1 10.0.0.3:9@2 slave a1 0 0 5 connected",
    "",
  ].join("\n");
  assertEquals(shardsIn(text, (address) => `at ${address}`), [
    { partition: "slot 0", term: 1, leader: undefined },
    { partition: "slot 5461", term: 5, leader: "at 10.0.0.1:1" },
  ]);
});
