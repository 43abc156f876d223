// Tests peer authentication with real processes: a node with the wrong secret cannot join.

import { assert, assertEquals } from "@std/assert";
import { until } from "../../scripts/support/wait.ts";
import { clusterView, isReady, TestCluster, type TestNode } from "../../scripts/support/cluster.ts";

const PATIENCE_MS = 60_000;

async function put(node: TestNode, key: string): Promise<number> {
  const response = await fetch(`http://${node.http}/key/${key}`, { method: "PUT", body: "v" });
  await response.body?.cancel();
  return response.status;
}

Deno.test("a node with the wrong peer secret is rejected, both sides log it, and the cluster is unaffected", async () => {
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-strangers-" });
  try {
    for (const name of ["ours", "theirs"]) {
      Deno.writeFileSync(`${dir}/${name}`, crypto.getRandomValues(new Uint8Array(32)));
    }
    await using cluster = TestCluster.start({
      nodes: 3,
      nodeFlags: (name) => ["--secret-file", `${dir}/${name === "n4" ? "theirs" : "ours"}`],
    });
    await cluster.ready(PATIENCE_MS);
    const [requested] = cluster.nodes;
    const stranger = cluster.join("n4", requested);
    const says = (node: TestNode, message: RegExp) =>
      Deno.readTextFileSync(node.logFile).split("\n")
        .some((line) => message.test(line) && /secret/.test(line));
    let written = 0;
    await until("both nodes have logged the rejection", PATIENCE_MS, async () => {
      assertEquals(await put(requested, `k${written++}`), 201);
      return says(requested, /refused/) && says(stranger, /secret/);
    });
    assertEquals(await isReady(stranger.http), false);
    const view = await clusterView(requested.http);
    assertEquals(view?.members.map(({ name }) => name).toSorted(), ["n1", "n2", "n3"]);
    assert(view!.members.every(({ reachable }) => reachable));
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
});
