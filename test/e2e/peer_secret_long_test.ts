// Tests peer authentication with real processes: a node with the wrong secret cannot join, and
// the secret can be rotated under load.

import { assert, assertEquals } from "@std/assert";
import { until } from "../../scripts/support/wait.ts";
import { clusterView, isReady, TestCluster, type TestNode } from "../../scripts/support/cluster.ts";
import { connect } from "../../src/client/mod.ts";
import { Folder } from "../cli/backup/loopback_cluster.ts";

const WAIT_MS_MAX = 60_000;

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
    await cluster.ready(WAIT_MS_MAX);
    const [requested] = cluster.nodes;
    const stranger = cluster.join("n4", requested);
    const says = (node: TestNode, message: RegExp) =>
      Deno.readTextFileSync(node.logFile).split("\n")
        .some((line) => message.test(line) && /secret/.test(line));
    let written = 0;
    await until("both nodes have logged the rejection", WAIT_MS_MAX, async () => {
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

Deno.test("the peer secret is rotated under load without a failed request", async () => {
  using folder = new Folder();
  const write = (name: string, first: string, second: string) => {
    Deno.writeTextFileSync(folder.file(`${name}.first`), first);
    Deno.writeTextFileSync(folder.file(`${name}.second`), second);
  };
  for (const name of ["n1", "n2", "n3"]) write(name, "old", "");
  await using cluster = TestCluster.start({
    nodes: 3,
    partitions: 2,
    nodeFlags: (name) => [
      ...["--secret-file", folder.file(`${name}.first`)],
      ...["--second-secret-file", folder.file(`${name}.second`)],
    ],
  });
  await cluster.ready(WAIT_MS_MAX);
  const [n1, n2, n3] = cluster.nodes;
  const count = (node: TestNode, event: string) =>
    Deno.readTextFileSync(node.logFile).split(`"event":"${event}"`).length - 1;
  const change = (nodes: TestNode[], first: string, second: string, event = "secrets.replaced") =>
    Promise.all(nodes.map((node) => {
      const before = count(node, event);
      write(node.name, first, second);
      return until(event, WAIT_MS_MAX, () => count(node, event) > before);
    }));
  // Open links are not authenticated again, so a restart proves that new ones can be made.
  const restart = async (node: TestNode) => {
    const { status } = node.process!;
    cluster.signal(node, "SIGTERM");
    await status;
    cluster.spawn(node);
    await until("the node is ready", WAIT_MS_MAX, () => isReady(node.http));
  };
  await using kv = await connect([n1.http, n2.http], { timeoutMs: WAIT_MS_MAX });
  let [written, isDone] = [0, false];
  const failures: unknown[] = [];
  const load = (async () => {
    while (!isDone) {
      await kv.set(`k${written++ % 16}`, written).catch((error) => failures.push(error));
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  })();
  try {
    await change([n1], "unknown to the peers", "", "secrets.reload_failed");
    await change([n1, n2, n3], "old", "new");
    await change([n3], "new", "old");
    await restart(n3);
    await change([n1, n2], "new", "old");
    await change([n1, n2, n3], "new", "");
    await restart(n3);
  } finally {
    isDone = true;
    await load;
  }
  assertEquals(
    [failures, cluster.nodes.map((n) => count(n, "peer.connection_rejected"))],
    [[], [0, 0, 0]],
  );
  assert(written > 0);
  write("n4", "old", "");
  cluster.join("n4", n1);
  await until("the old secret fails", WAIT_MS_MAX, () => count(n1, "peer.connection_rejected") > 0);
});
