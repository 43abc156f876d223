// Tests which recorded changes a restore applies.

import { assertEquals, assertMatch, assertNotMatch } from "@std/assert";
import { BackupWriter } from "../../../src/cli/backup/file.ts";
import { isLivePut } from "../../../src/cli/backup/restore_point.ts";
import { run } from "../terminal.ts";
import { Folder, LoopbackCluster } from "./loopback_cluster.ts";

Deno.test("a recorded waiter of a lock is restored only with an expiry", () => {
  const isRestored = (key: string, expiresAtMs?: number) =>
    isLivePut({ kind: "put", key, revision: 1, subIndex: 0, expiresAtMs });
  const waiter = "{lock/leader}/0000000000000015/a";
  assertEquals([waiter, "plain"].map((key) => isRestored(key)), [false, true]);
  assertEquals(isRestored(waiter, 1000), true);
});

Deno.test("the file of a recovery that lost every partition verifies and restores no keys", async () => {
  using folder = new Folder();
  await using target = new LoopbackCluster("target");
  const file = folder.file("left.kvb");
  {
    using writer = BackupWriter.create(file, false);
    writer.begin({ clusterId: "c".repeat(32), version: "0" }, []);
    writer.finish(Date.now());
  }
  const verified = await run(["verify", file]);
  assertEquals(verified.code, 0, verified.err);
  const { code, out, err } = await run(["restore", file, "-e", target.url]);
  assertEquals(code, 0, err);
  assertMatch(out, /restored 0 keys/);
  assertNotMatch(err, /no consistent snapshot/);
});
