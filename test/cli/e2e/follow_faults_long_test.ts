// Tests how `kv follow` detects and repairs differences, identifies its clusters and resumes.

import { assert, assertEquals, assertMatch, assertNotMatch } from "@std/assert";
import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { until } from "../../../scripts/support/wait.ts";
import { HISTORY_BYTES_MAX } from "../../../src/base/limits.ts";
import { readState, writeState } from "../../../src/cli/transfer/resume_file.ts";
import { Folder } from "../backup/loopback_cluster.ts";
import { run } from "../terminal.ts";
import {
  assertSameContents,
  readContents,
  type Site,
  start,
  startSite,
  untilCaughtUp,
} from "./migration_support.ts";

const items = (count: number) => Array.from({ length: count }, (_, i) => `${i}-${"x".repeat(40)}`);

/** Writes to `key` until its partition's history has dropped all earlier changes. */
async function overflowHistory({ kv }: Site, key: string) {
  const value = new Uint8Array(2 ** 19);
  for (let i = 0; i < value.length; i += 2 ** 16) {
    crypto.getRandomValues(value.subarray(i, i + 2 ** 16));
  }
  for (let size = 0; size <= HISTORY_BYTES_MAX; size += value.length) {
    await kv.set(key, value);
  }
}

Deno.test("follow", async (t) => {
  await using source = await startSite({ nodes: 1, partitions: 2 });
  await using target = await startSite({ nodes: 1, partitions: 3 });
  const file = `${source.cluster.dir}/follow.state`;
  const follow = ["follow", source.url, target.url, "--state", file];
  const catchUp = async (during = async () => {}) => {
    await using following = start(follow);
    await untilCaughtUp(following, file);
    await during();
    await untilCaughtUp(following, file);
    const { code, err } = await following.interrupt();
    assertEquals(code, 0, err);
    return err;
  };
  /** Applies changes, but leaves the checkpoint of a run that is killed before its audit. */
  const catchUpAsIfKilled = async () => {
    let killed: object | undefined;
    const { renameSync } = Deno;
    Deno.renameSync = (from, to) => {
      renameSync(from, to);
      const state = readState<{ intents?: string[] }>(String(to));
      if (state?.intents?.length) killed ??= state;
    };
    await catchUp().finally(() => Deno.renameSync = renameSync);
    writeState(file, killed);
  };
  /** Asserts that a run, with or without `--finish`, stops and leaves the target as it is. */
  const assertRefuses = async (message: RegExp) => {
    const before = await readContents(target);
    for (const flags of [[], ["--finish"]]) {
      const { code, err } = await run([...follow, ...flags]);
      assertEquals(code, 4, err);
      assertMatch(err, message);
    }
    assertSameContents(await readContents(target), before);
  };
  /** Hides the target's writes so far from the audit. */
  const skipAudit = async () => {
    const { partitions } = await (await fetch(`http://${target.url}/cluster/moment`)).json();
    const state = readState<{ audited: Record<number, number> }>(file)!;
    for (const { partition, applied } of partitions) state.audited[partition] = applied;
    writeState(file, state);
  };
  const finish = async (...flags: string[]) => {
    const { code, err } = await run([...follow, "--finish", ...flags]);
    assertEquals(code, 0, err);
    assertSameContents(await readContents(target), await readContents(source));
    return err;
  };
  /** Runs a test that starts with an empty target. */
  const step = (name: string, test: () => Promise<void>) =>
    t.step(name, async () => {
      await target.kv.clear({ all: true });
      await Deno.remove(file).catch(() => {});
      await test();
    });
  await source.kv.batch(items(100).map((value, i) => ({ op: "put", key: `k${i}`, value })));
  await source.redis.call("RPUSH", "list", ...items(1000));

  await step("replays edits and renames of large collections without another scan", async () => {
    const err = await catchUp(async () => {
      for (let i = 0; i < 20; i++) {
        await source.redis.call("LMOVE", "list", "list", "LEFT", "RIGHT");
      }
      await source.redis.call("SADD", "draft", ...items(1000));
      await source.redis.call("RENAME", "draft", "set");
      await source.redis.call("SREM", "set", items(1)[0]);
      for (const member of ["a", "b"]) {
        const { revision } = await source.kv.get("set");
        const contentType = "application/x-redis-set+json";
        await source.kv.addItems("set", [member], { contentType, ifRevision: revision });
      }
      await source.redis.call("EXPIRE", "set", 7200);
      await source.redis.call("ZADD", "board", ...items(1000).flatMap((item, i) => [i, item]));
      await source.redis.call("ZINCRBY", "board", 2.5, items(1)[0]);
      await source.redis.call("ZREMRANGEBYRANK", "board", 10, 20);
    });
    // The first copy has compared the target with its own dumps.
    assertNotMatch(err, /comparing checksums/);
    await source.redis.call("LPOP", "list");
    assertNotMatch(await finish(), /comparing checksums/);
  });

  await step("copies data under a lock's hash tag, but no lock or election", async () => {
    await using _lock = await source.kv.lock("cron");
    await source.kv.set("{lock/cron}state", 1);
    await catchUp();
    await using _leader = await source.kv.elect("chief", 1);
    await finish();
    assertEquals(await target.kv.leader("chief"), undefined);
    await using lease = await target.kv.tryLock("cron");
    assert(lease !== undefined);
  });

  await step("undoes what another client has changed in the target only with --force", async () => {
    await catchUp();
    await target.kv.delete("k1");
    await target.kv.set("k2", "altered");
    await target.kv.touch("k3", 3_600_000);
    await target.kv.set("extra", 1);
    await target.redis.call("LSET", "list", 5, "altered");
    await source.redis.call("RPUSH", "list", "later");
    await source.kv.set("k2", "newer");
    await assertRefuses(/written to the new cluster: extra, k1, k2, k3, list\./);
    await finish("--force");
  });

  await step("stops while it is running if another client writes to the target", async () => {
    await using following = start(follow);
    await untilCaughtUp(following, file);
    await target.kv.set("k2", "switched");
    await source.kv.set("k2", "late");
    const { code, err } = await following.ended;
    assertEquals(code, 4);
    assertMatch(err, /written to the new cluster: k2\./);
    assertEquals((await target.kv.get("k2")).value, "switched");
  });

  await step("notices writes that the target's history no longer has", async () => {
    await catchUp();
    await overflowHistory(target, "{k4}");
    await assertRefuses(/written to the new cluster: \{k4\}\./);
    await target.kv.delete("{k4}");
    await assertRefuses(/another client may have deleted keys/);
    await finish("--force");
  });

  await step("tells a killed run's writes from another client's", async () => {
    await catchUp();
    await source.redis.call("LPOP", "list");
    await source.redis.call("RPUSH", "fresh", ...items(1000));
    await source.kv.set("k2", "replayed");
    await source.kv.delete("k6");
    await catchUpAsIfKilled();
    await catchUp();
    assertSameContents(await readContents(target), await readContents(source));

    await target.kv.clear({ all: true });
    await Deno.remove(file);
    await catchUp();
    await source.redis.call("LPOP", "list");
    await catchUpAsIfKilled();
    await target.redis.call("LPOP", "list");
    await assertRefuses(/written to the new cluster: list\./);
  });

  await step("compares the deadlines of TTLs", async () => {
    await source.kv.set("timed", 1, { ttlMs: 7_200_000 });
    await catchUp();
    await target.kv.touch("timed", 72_000_000);
    await skipAudit();
    const state = readState<{ partitions: Record<number, { isVerified: boolean }> }>(file)!;
    for (const progress of Object.values(state.partitions)) progress.isVerified = false;
    writeState(file, state);
    await finish();
  });

  await step("compares the items of edited collections at the cutover", async () => {
    await catchUp();
    await target.redis.call("LSET", "list", 7, "altered");
    await skipAudit();
    await source.redis.call("RPUSH", "list", "edited");
    await finish();
  });

  await step("copies a leased key whose first copy has expired", async () => {
    await using lease = await source.kv.lease("{lease}", { ttlMs: 60_000 });
    await source.kv.atomic().set("{lease}member", 1, { lease }).commit();
    await catchUp();
    await target.kv.touch("{lease}member", 1);
    await skipAudit();
    assertNotMatch(await finish(), /comparing checksums/);
  });

  await step("does not apply an edit twice after losing its latest checkpoint", async () => {
    await catchUp();
    const earlier = readState(file);
    await source.redis.call("RPUSH", "list", "once");
    await catchUp();
    writeState(file, earlier);
    await assertRefuses(/written to the new cluster: list\./);
    await finish("--force");
  });

  await step("recovers from a gap in the source's history", async () => {
    await catchUp();
    await source.kv.delete("k4");
    await overflowHistory(source, "{k4}");
    await source.kv.delete("{k4}");
    assertMatch(await finish(), /comparing checksums/);
  });

  await step("resumes a first copy, and repairs the part that has changed since", async () => {
    await catchUp();
    await target.kv.clear({ start: "k50" });
    await skipAudit();
    const state = readState<{ partitions: Record<number, object> }>(file)!;
    for (const progress of Object.values(state.partitions)) {
      Object.assign(progress, { isCopied: false, isVerified: false, copiedTo: "k5" });
    }
    await Deno.remove(file);
    writeState(`${file}.copying`, { ...state, completeMs: undefined });
    await source.kv.delete("k10");
    const { revision } = await target.kv.get("k20");
    assertMatch((await run([...follow, "--finish"])).err, /the first copy is incomplete/);
    await catchUp();
    await finish();
    assertEquals((await target.kv.get("k20")).revision, revision);
    assert(!existsSync(`${file}.copying`));
  });

  await step("refuses other clusters at the same addresses", async () => {
    await catchUp();
    const state = readState<object>(file)!;
    for (const other of [{ sourceId: "other" }, { targetId: "other" }]) {
      writeState(file, { ...state, ...other });
      const { code, err } = await run(follow);
      assertEquals(code, 4);
      assertMatch(err, /is now cluster \w+, not other/);
    }
    await target.kv.clear({ all: true });
    assertEquals((await run([...follow, "--finish"])).code, 4);
    assertMatch(await catchUp(), /copying again/);
    await finish();
    assertEquals((await run(["follow", source.url, source.url, "--state", file])).code, 2);
  });

  await step("refuses a checkpoint with a watch cursor, and writes nothing", async () => {
    const { cursor } = await source.kv.changes({ prefix: "" });
    writeState(file, { from: source.url, to: target.url, cursor, at: new Date().toISOString() });
    const { code, err } = await run(follow);
    assertEquals([code, await target.kv.count()], [1, 0]);
    assertMatch(err, /not a checkpoint of this version/);
  });

  await step("names a true recovery point, and keeps the writes that follow it", async () => {
    await using following = start(follow);
    await untilCaughtUp(following, file);
    await source.cluster.kill(source.cluster.nodes[0]);
    const lostMs = Date.now();
    await until(
      "the follower has retried",
      60_000,
      () => following.err.split("retrying").length > 2,
    );
    await following.interrupt();
    const { code, err } = await run([...follow, "--finish"]);
    assertEquals(code, 1);
    assert(Date.parse(/acknowledged before (\S+Z)/.exec(err)![1]) <= lostMs, err);

    // Clients switch to the target, and then the source returns.
    await target.kv.set("switched", 1);
    source.cluster.spawn(source.cluster.nodes[0]);
    await source.cluster.ready();
    const rejected = await run(follow);
    assertEquals(rejected.code, 4);
    assertMatch(rejected.err, /written to the new cluster: switched/);
    assertEquals((await target.kv.get("switched")).value, 1);
    assertEquals((await run([...follow, "--finish", "--force"])).code, 0);
    assertEquals((await target.kv.get("switched")).revision, 0);
  });
});

Deno.test("follow copies a changed collection again if its token may not replay edits", async () => {
  using folder = new Folder();
  const token = "t".repeat(40);
  const tokens = [{
    name: "mover",
    sha256: createHash("sha256").update(token).digest("hex"),
    roles: ["read", "write"],
  }];
  Deno.writeTextFileSync(folder.file("tokens.json"), JSON.stringify({ tokens }));
  Deno.writeTextFileSync(folder.file("token"), token);
  await using source = await startSite({ nodes: 1 });
  await using target = await startSite({
    nodes: 1,
    flags: ["--token-file", folder.file("tokens.json")],
  }, token);
  const file = folder.file("state");
  const follow = [
    "follow",
    source.url,
    target.url,
    "--state",
    file,
    "--to-token-file",
    folder.file("token"),
  ];
  await source.redis.call("RPUSH", "list", ...items(1000));
  {
    await using following = start(follow);
    await untilCaughtUp(following, file);
  }
  await source.redis.call("LPOP", "list");
  const { code, err } = await run([...follow, "--finish"]);
  assertEquals(code, 0, err);
  assertMatch(err, /large collections are copied again when they change/);
  assertSameContents(await readContents(target), await readContents(source));
});
