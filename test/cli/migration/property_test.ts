// Property test of every route between two clusters: backup and restore, export and import, follow,
// and recover. Each runs with random data, live writers and an interruption at a random point.
// Afterwards the target equals the source byte for byte, and stamps and fencing tokens keep growing.

import { assert, assertEquals } from "@std/assert";
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { sleep, until } from "../../../scripts/support/wait.ts";
import { randomFrom } from "../../backup/support.ts";
import { run } from "../terminal.ts";
import {
  assertSameContents,
  type Contents,
  readContents,
  type Site,
  start,
  startSite,
  untilCaughtUp,
} from "./support.ts";
import { Workload } from "./workload.ts";

const CLI = fileURLToPath(new URL("../../../src/cli/main.ts", import.meta.url));

async function succeed(args: string[]): Promise<void> {
  const { code, err } = await run(args);
  assertEquals(code, 0, `${args.join(" ")}: ${err}`);
}

Deno.test("every migration route is lossless, and revisions keep growing", async (t) => {
  const random = randomFrom("migration routes");
  await using source = await startSite({ nodes: 3, partitions: 3 });
  Deno.env.set("DENO_KV_ACCESS_TOKEN", "unused");
  using denoKv = await Deno.openKv(`http://${source.url}/kv/shop`);
  const workload = new Workload(source, denoKv, random);
  await workload.fill("fixed");
  await workload.fill("live");
  const file = (name: string) => `${source.cluster.dir}/${name}`;

  /** Interrupts a command at a random point, and then completes it. */
  async function interrupted(args: string[], resumeFile: string, restart: string[] = []) {
    const command = start(args);
    await Promise.race([command.ended, sleep(random() ** 2 * 800)]);
    if ((await command.interrupt()).code === 0) return;
    await succeed([...args, ...existsSync(resumeFile) ? ["--resume"] : restart]);
  }

  /** Runs `work` while random writes go to the keys of the space "live". */
  async function withWriters<T>(work: (stop: () => Promise<void>) => Promise<T>): Promise<T> {
    const stop = workload.keepWriting("live");
    try {
      return await work(stop);
    } finally {
      await stop();
    }
  }

  /** Tests one route. `migrate` returns the contents that the target must have. */
  const route = (name: string, migrate: (target: Site) => Promise<Contents>) =>
    t.step(name, async () => {
      await using target = await startSite({ nodes: 1, partitions: 1 + Math.floor(random() * 7) });
      const expected = await migrate(target);
      assertSameContents(await readContents(target), expected);
      await using lease = await target.kv.lock("fence");
      assert(lease.token > workload.token, `token ${lease.token} after ${workload.token}`);
      for (const prefix of ["{fixed}/log/", "{live}/log/"]) {
        await target.kv.txn({ then: [{ op: "putStamped", prefix, suffix: "", value: "newest" }] });
        const log = await Array.fromAsync(target.kv.list({ prefix }));
        assertEquals(
          log.length,
          [...expected.keys()].filter((key) => key.startsWith(prefix)).length + 1,
        );
        assertEquals(log.at(-1)!.value, "newest");
      }
    });

  await route("backup and restore", async (target) => {
    const backup = ["backup", file("all.kvb"), "-e", source.url];
    await withWriters(async (stop) => {
      await using first = start([...backup, "--follow"]);
      await sleep(random() * 1500);
      const { code } = await first.interrupt();
      // An interrupt after the last dump completes the file, so the backup is then repeated.
      const again = code !== 0 && existsSync(file("all.kvb")) ? "--resume" : "--force";
      await using second = start([...backup, "--follow", again]);
      await until("all partitions are copied", 120_000, async () => {
        if (second.isOver) throw new Error((await second.ended).err);
        return second.err.includes("recording changes");
      });
      await sleep(random() * 500);
      await stop();
      assertEquals((await second.interrupt()).code, 0, second.err);
    });
    await interrupted(["restore", file("all.kvb"), "-e", target.url], file("all.kvb.restored"));
    return await readContents(source);
  });

  await route("export and import", async (target) => {
    const ndjson = file("all.ndjson");
    const before = await readContents(source);
    // An export has no changes after its snapshot, so its writers use keys of their own.
    const stop = workload.keepWriting("later");
    await interrupted(["export", ndjson, "-e", source.url], `${ndjson}.resume`).finally(stop);
    await interrupted(["import", ndjson, "-e", target.url], `${ndjson}.imported`);
    const later = [...await readContents(target)].filter(([key]) => key.includes("later"));
    return new Map([...before, ...later].sort(([a], [b]) => a < b ? -1 : 1));
  });

  await route("follow", async (target) => {
    const state = file("follow.state");
    const follow = ["follow", source.url, target.url, "--state", state];
    await withWriters(async () => {
      const args = ["run", "--quiet", "-A", CLI, ...follow];
      const child = new Deno.Command(Deno.execPath(), { args, stderr: "null" }).spawn();
      try {
        await until(
          "the copy has begun",
          120_000,
          () => existsSync(state) || existsSync(`${state}.copying`),
        );
        await sleep(random() * 3000);
      } finally {
        child.kill(random() < 0.5 ? "SIGKILL" : "SIGINT");
        await child.status;
      }
      await using following = start(follow);
      await untilCaughtUp(following, state);
      await sleep(1000 + random() * 1000);
      assertEquals((await following.interrupt()).code, 0, following.err);
      await sleep(random() * 500);
    });
    await succeed([...follow, "--finish"]);
    return await readContents(source);
  });

  await route("recover", async (target) => {
    await withWriters(() => sleep(random() * 500));
    const expected = await readContents(source);
    // A recovery is lossless only if the survivor has every write. A dump waits for that.
    for (const partition of [1, 2, 3]) {
      await until("the survivor has caught up", 60_000, async () => {
        const response = await fetch(
          `http://${source.url}/cluster/partitions/${partition}/copy?want=hash`,
        );
        await response.bytes();
        return response.ok;
      });
    }
    for (const node of source.cluster.nodes.slice(1)) await source.cluster.kill(node);
    const recover = ["recover", file("left.kvb"), "--lost", "n2,n3", "--force", "-e", source.url];
    const first = start(recover);
    await Promise.race([first.ended, sleep(random() * 300)]);
    await first.interrupt();
    await until(
      "the lost leaders have timed out",
      120_000,
      async () => (await run(recover)).code === 0,
    );
    await interrupted(["restore", file("left.kvb"), "-e", target.url], file("left.kvb.restored"));
    return expected;
  });
});
