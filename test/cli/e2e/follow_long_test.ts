// Tests `kv follow`: live migration between clusters with different partition counts.

import { assertEquals, assertMatch, assertNotMatch } from "@std/assert";
import { readState } from "../../../src/cli/transfer/resume_file.ts";
import { connect } from "../../../src/client/mod.ts";
import { Folder, LoopbackCluster, seen, writeTransientKeys } from "../backup/loopback_cluster.ts";
import { failureOf } from "../../http/fake_node.ts";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { start, untilCaughtUp } from "./migration_support.ts";
import { run } from "../terminal.ts";

Deno.test("follow copies all keys, replicates later changes and cuts over", async () => {
  await using old = TestCluster.start({ nodes: 1, flags: ["--partitions", "8"] });
  await using fresh = TestCluster.start({ nodes: 1, flags: ["--partitions", "64"] });
  await Promise.all([old.ready(), fresh.ready()]);
  const [from, to] = [old.nodes[0].http, fresh.nodes[0].http];
  const state = await Deno.makeTempFile();
  await Deno.remove(state);
  const follow = (...more: string[]) => run(["follow", from, to, "--state", state, ...more]);
  await using source = await connect([from]);
  await using target = await connect([to]);
  const numbers = Array.from({ length: 500 }, (_, i) => i);
  await Promise.all(numbers.map((i) => source.set(`k${i}`, { i })));
  await source.set("bytes", new Uint8Array([0, 255]));
  await source.set("short-lived", "x", { ttlMs: 60_000 });

  assertEquals((await follow("--finish")).code, 1);
  // Interrupt once the initial copy has been checkpointed.
  const followed = await run(["follow", from, to, "--state", state], {
    onStart: (send) => {
      const timer = setInterval(() => {
        if (readState(state) === undefined) return;
        clearInterval(timer);
        send("SIGINT");
      }, 20);
    },
  });
  assertEquals(followed.code, 0, followed.err);
  assertEquals((await target.get("k7")).value, { i: 7 });

  await source.delete("k7");
  await source.set("k8", "changed");
  await source.set("later", 1);
  // These two keys are distinct but print identically.
  await source.set("a\n", "a break");
  await source.set("a\\n", "no break");
  const end = await follow("--finish");
  assertEquals(end.code, 0, end.err);
  assertMatch(end.out, /every write that the old one acknowledged/);
  assertMatch(end.err, /holds 504 keys/);
  assertEquals((await target.get("k7")).revision, 0);
  assertEquals((await target.get("k8")).value, "changed");
  assertEquals((await target.get("a\n")).value, "a break");
  assertEquals((await target.get("a\\n")).value, "no break");
  assertEquals((await target.get("bytes")).value, new Uint8Array([0, 255]));
  const { ttlMs = 0 } = await target.get("short-lived") as { ttlMs?: number };
  assertEquals(ttlMs > 30_000 && ttlMs <= 60_000, true);
  // An accidental rerun after the cutover must not overwrite the new cluster.
  const again = await follow();
  assertEquals(again.code, 4);
  assertMatch(again.err, /the new cluster is not empty/);
});

Deno.test("follow --finish fails while a partition of the old cluster has no leader", async () => {
  await using old = new LoopbackCluster("1".repeat(32));
  await using fresh = new LoopbackCluster("2".repeat(32));
  using folder = new Folder();
  const follow = (onStart?: (send: (signal: Deno.Signal) => void) => void, ...more: string[]) =>
    run(["follow", old.url, fresh.url, "--state", folder.file("state"), ...more], { onStart });
  await using source = await connect([old.url]);
  await source.set("a", 1);
  const followed = await follow((send) => {
    const timer = setInterval(() => {
      if (readState(folder.file("state")) === undefined) return;
      clearInterval(timer);
      send("SIGINT");
    }, 20);
  });
  assertEquals(followed.code, 0, followed.err);
  old.cut = (path) => {
    if (path.startsWith("/cluster/moment")) old.node.nextFailure = failureOf("no-leader");
    return undefined;
  };
  const rejected = await follow(undefined, "--finish");
  assertEquals(rejected.code, 1);
  assertMatch(rejected.err, /has no leader, so its latest changes may be missing/);
  old.cut = () => undefined;
  const done = await follow(undefined, "--finish");
  assertEquals(done.code, 0, done.err);
});

Deno.test("follow leaves out keys that one revision creates and deletes", async () => {
  await using old = new LoopbackCluster("1".repeat(32));
  await using fresh = new LoopbackCluster("2".repeat(32));
  using folder = new Folder();
  const follow = ["follow", old.url, fresh.url, "--state", folder.file("state")];
  await using source = await connect([old.url]);
  await source.set("a", 1);
  {
    await using following = start(follow);
    await untilCaughtUp(following, folder.file("state"));
  }
  await writeTransientKeys(old);
  const { code, err } = await run([...follow, "--finish"]);
  assertEquals(code, 0, err);
  assertNotMatch(err, /comparing checksums/);
  assertEquals([...seen(fresh).keys()], ["a"]);
});
