// Compatibility test. Runs one program with an old SDK against the current cluster, and with the
// current SDK against an old cluster.

import { assert, assertEquals } from "@std/assert";
import { pathToFileURL } from "node:url";
import { connect, type Kv } from "../../../src/client/mod.ts";
import { until } from "../../../scripts/support/wait.ts";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { buildRelease, commitNamed, PEER_RELEASES } from "../../support/earlier_version.ts";

async function program(kv: Kv): Promise<unknown[]> {
  const { revision } = await kv.set("a", { n: 1 });
  const conflict = await kv.set("a", 2, { ifRevision: revision + 1 });
  const bytes = await kv.set("bytes", new Uint8Array([0, 255]), { ttlMs: 60_000 });
  const many = await kv.getMany(["a", "bytes", "none"]);
  const batch = await kv.batch([
    { op: "put", key: "b", value: "x" },
    { op: "get", key: "bytes" },
    { op: "delete", key: "c" },
    { op: "get", key: "none" },
  ]);
  const touched = await kv.touch("a", 60_000);
  const commit = await kv.atomic().check({ key: "{t}a", revision: 0 }).set("{t}a", 1).commit();
  await Promise.all(Array.from({ length: 50 }, (_, i) => kv.set(`list/${i}`, i)));
  const watch = kv.watch({ prefix: "watched" });
  await watch.ready;
  await kv.set("watched", "yes");
  const event = await watch.next();
  await watch.return();
  return [
    conflict.ok,
    bytes.ok,
    many.map(({ value }) => value),
    batch.map((one) => one.op === "get" ? one.entry.value : one.op),
    touched.ok,
    commit.ok,
    await kv.count({ prefix: "list/" }),
    !event.done && event.value.type,
    (await kv.delete("a")).ok,
  ];
}

const EXPECTED = [
  false,
  true,
  [{ n: 1 }, new Uint8Array([0, 255]), null],
  ["put", new Uint8Array([0, 255]), "delete", null],
  true,
  true,
  50,
  "put",
  true,
];

/** Hands a lock over from `holder` to `waiter`. */
async function passLock(holder: Kv, waiter: Kv): Promise<void> {
  const held = await holder.lock("job");
  const next = waiter.lock("job");
  await until(
    "the waiter is queued",
    5000,
    async () => await holder.count({ prefix: "{lock/job}" }) === 2,
  );
  await held.release();
  const lease = await next;
  assert(lease.token > held.token);
  await lease.release();
}

/** The current cluster, which the SDKs of all releases use in turn. */
let now: TestCluster | undefined;
Deno.test.afterAll(() => now?.[Symbol.asyncDispose]());

for (const { version, commit: name } of PEER_RELEASES) {
  const commit = commitNamed(name);
  if (commit === undefined) console.log(`skipped: commit ${name} is not in this clone's history`);
  Deno.test({
    name: `${version} (${name}) interoperates with the current SDK and the current cluster`,
    ignore: commit === undefined,
    async fn() {
      const dir = buildRelease(commit!);
      await using old = TestCluster.start({ nodes: 1, checkout: dir });
      now ??= TestCluster.start({ nodes: 1 });
      await Promise.all([old.ready(), now.ready()]);
      await using kv = await connect(old.nodes[0].http);
      assertEquals(await program(kv), EXPECTED, "this SDK, the release's cluster");
      await passLock(kv, kv);
      await using current = await connect(now.nodes[0].http);
      await current.clear({ all: true });
      const sdk = await import(pathToFileURL(`${dir}/src/client/mod.ts`).href);
      await using earlier = await sdk.connect(now.nodes[0].http);
      assertEquals(await program(earlier), EXPECTED, "the release's SDK, this cluster");
      await passLock(earlier, current);
      await passLock(current, earlier);
    },
  });
}
