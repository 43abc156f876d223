// Rolling upgrade from the first release under writes, followed by a feature level raise.
//
// Before the raise, a node can be downgraded. The raise loses no writes, and the old SDK's cursors
// and ETags keep working. Afterwards the old version rejects the data directory.

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { pathToFileURL } from "node:url";
import { NEWEST_LEVEL } from "../../src/base/levels.ts";
import { until } from "../../scripts/support/wait.ts";
import { clusterView, TestCluster, type TestNode } from "../../scripts/support/cluster.ts";
import { buildRelease, commitNamed, RELEASES } from "../support/earlier_version.ts";

const WAIT_MS_MAX = 60_000;
const [{ commit: RELEASE }] = RELEASES;

/** Writes a key and returns its ETag, a scan cursor and a watch cursor. */
async function placesAfter({ http }: TestNode, key: string) {
  await (await fetch(`http://${http}/key/${key}`, { method: "PUT", body: "first" })).body?.cancel();
  const got = await fetch(`http://${http}/key/${key}`);
  await got.body?.cancel();
  const { cursor, watchCursor } = await (await fetch(`http://${http}/keys?limit=1`)).json();
  return { tag: got.headers.get("etag")!, cursor, watchCursor };
}

const commit = commitNamed(RELEASE);
if (commit === undefined) console.log("skipped: the first release is not in this clone's history");

Deno.test({
  name: "a first-release cluster survives an upgrade, a one-node rollback and a level raise",
  ignore: commit === undefined,
  async fn() {
    const dir = buildRelease(commit!);
    await using cluster = TestCluster.start({ nodes: 3, partitions: 2, checkout: dir });
    await cluster.ready(WAIT_MS_MAX);
    const [n1, n2, n3] = cluster.nodes;
    const written = new Map<string, string>();
    let stopped = false;
    let acknowledged = 0;
    /** Writes continuously, retrying on other nodes, and records each acknowledged value. */
    const write = async (writer: number) => {
      for (let i = 0; !stopped; i++) {
        const node = cluster.nodes[i % 3];
        const key = `key-${writer}-${i % 50}`;
        const headers = { "idempotency-key": `${writer}-${i}` };
        for (let sent = 0;; sent++) {
          assert(sent < 2000, `no node accepted ${key}`);
          const to = sent === 0 ? node : cluster.nodes[(i + sent) % 3];
          const body = `${i}`;
          const status = await fetch(`http://${to.http}/key/${key}`, {
            method: "PUT",
            headers,
            body,
          })
            .then((response) =>
              response.body?.cancel().then(() => response.status) ?? response.status
            )
            .catch(() => 0);
          if (status === 200 || status === 201) break;
          await new Promise((resolve) => setTimeout(resolve, 10));
        }
        written.set(key, `${i}`);
        acknowledged++;
        await new Promise((resolve) => setTimeout(resolve, 10));
      }
    };
    const writers = Promise.all(Array.from({ length: 8 }, (_, i) => write(i)));
    const replace = async (node: TestNode, checkout: string | undefined) => {
      cluster.signal(node, "SIGTERM");
      assertEquals((await node.process!.status).code, 0, `${node.name} stops gracefully`);
      node.checkout = checkout;
      cluster.spawn(node);
      await cluster.ready(WAIT_MS_MAX);
    };
    const raise = async () => {
      const response = await fetch(`http://${n1.http}/cluster/level`, {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: `{"action":"raise"}`,
      });
      return { status: response.status, text: await response.text() };
    };
    await replace(n1, undefined);
    await replace(n2, undefined);
    const early = await raise();
    assertEquals(early.status, 409);
    assertStringIncludes(early.text, "n3, which supports only level 1");
    await replace(n3, undefined);
    await replace(n2, dir);
    await replace(n2, undefined);
    const { connect } = await import(pathToFileURL(`${dir}/src/client/mod.ts`).href);
    await using kv = await connect(cluster.nodes.map(({ http }) => `http://${http}`));
    await using watch = kv.watch({ key: "followed" });
    await watch.ready;
    const old = await placesAfter(n1, "followed");
    assertEquals([old.tag, old.cursor, old.watchCursor].filter((text) => text.includes(".")), []);
    await until("the level is raised", WAIT_MS_MAX, async () => (await raise()).status === 200);
    await until("every node reports the new level", WAIT_MS_MAX, async () => {
      const views = await Promise.all(cluster.nodes.map(({ http }) => clusterView(http)));
      return views.every((view) => view?.featureLevel?.level === NEWEST_LEVEL);
    });
    const before = acknowledged;
    await until(
      "writes continue",
      WAIT_MS_MAX,
      () => Promise.resolve(acknowledged > before + 50),
    );
    // Old cursors and ETags are still accepted, and the old SDK accepts the new ones.
    const list = await fetch(`http://${n2.http}/keys?limit=1&cursor=${old.cursor}`);
    assertEquals([list.status, (await list.json()).keys.length], [200, 1]);
    const second = await fetch(`http://${n2.http}/key/followed`, {
      method: "PUT",
      headers: { "if-match": old.tag },
      body: "second",
    });
    assertEquals(second.status, 200, await second.text());
    const fresh = await placesAfter(n3, "other");
    for (const text of [fresh.tag, fresh.cursor, fresh.watchCursor]) assertMatch(text, /\../);
    const reported = async (events: AsyncIterator<{ value: string; cursor: string }>) =>
      (await events.next()).value;
    assertEquals((await reported(watch)).value, "first");
    const { value, cursor } = await reported(watch);
    assertEquals(value, "second");
    await using resumed = kv.watch({ key: "followed" }, { after: old.watchCursor });
    assertEquals((await reported(resumed)).value, "second");
    await replace(n1, undefined);
    await using marked = kv.watch({ key: "followed" }, { after: cursor });
    await using listed = kv.watch({ key: "followed" }, { after: fresh.watchCursor });
    await kv.set("followed", "third");
    for (const events of [watch, resumed, marked, listed]) {
      assertEquals((await reported(events)).value, "third");
    }
    stopped = true;
    await writers;
    for (const [key, value] of written) {
      const response = await fetch(`http://${n2.http}/key/${key}?raw`);
      assertEquals(await response.text(), value, key);
    }
    cluster.signal(n3, "SIGTERM");
    await n3.process!.status;
    n3.checkout = dir;
    cluster.spawn(n3);
    assertEquals(
      (await n3.process!.status).code,
      73,
      "the old version rejects the data directory",
    );
  },
});
