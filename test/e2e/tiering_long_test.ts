// Tests `--tiering` with a real process: values beyond the budget move to disk and survive SIGKILL,
// and they stay readable after a restart without the flag.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { Dataset } from "../../scripts/bench/tiering/dataset.ts";
import { RedisLane } from "../../scripts/bench/tiering/redis_lane.ts";
import { Workload } from "../../scripts/bench/tiering/workload.ts";
import { clusterView, TestCluster } from "../../scripts/support/cluster.ts";
import { until } from "../../scripts/support/wait.ts";

const MiB = 1024 * 1024;

/** Returns whether partition 1 has a checkpoint (version 2) that has replaced all older files. */
function hasCheckpoint(dataDir: string): boolean {
  const files = [...Deno.readDirSync(`${dataDir}/snapshots`)]
    .filter(({ name }) => /^1-.*\.snap$/.test(name));
  if (files.length !== 1) return false;
  using file = Deno.openSync(`${dataDir}/snapshots/${files[0].name}`);
  const header = new Uint8Array(12);
  file.readSync(header);
  return header[8] === 2;
}

Deno.test("values beyond the budget move to disk, and survive restarts with and without --tiering", async () => {
  // This limit gives a budget of 45 MiB, so the first snapshot, at 64 MiB, has cold values.
  let flags = ["--tiering", "--memory-max", "256M"];
  await using cluster = TestCluster.start({ nodes: 1, redis: true, nodeFlags: () => flags });
  await cluster.ready();
  const [node] = cluster.nodes;
  const data = new Dataset(96 * MiB, 8192, "numbered");
  const workload = new Workload(data, () => RedisLane.open(node.redis.plain, data));
  const restartAndVerify = async () => {
    await cluster.kill(node);
    cluster.spawn(node);
    await cluster.ready();
    await workload.readLatest();
    await workload.read(1000);
    return await until(
      "the node's status",
      60_000,
      async () => (await clusterView(node.http))?.tiering,
    );
  };
  await workload.load(0, data.count);
  await until("a checkpoint", 60_000, async () => {
    const view = await clusterView(node.http);
    const isWritten = view?.partitions.find(({ partition }) => partition === 1)?.snapshotBytes;
    return Boolean(isWritten) && await Promise.try(hasCheckpoint, node.dataDir).catch(() => false);
  });
  // These writes follow the checkpoint's record in the log, which is therefore durable.
  await workload.overwrite(1000);

  const tiered = await restartAndVerify();
  assertEquals(tiered.state, "on");
  assert(tiered.coldBytes > 0 && tiered.coldReads > 0, JSON.stringify(tiered));

  flags = [];
  const untiered = await restartAndVerify();
  assertEquals(untiered.state, "off");
  assert(untiered.coldReads > 0, JSON.stringify(untiered));
});

Deno.test("--tiering without a known memory limit is a usage error", async () => {
  await using cluster = TestCluster.start({ nodes: 0 });
  const { code, stderr } = await cluster.runOnce(["--data", `${cluster.dir}/x`, "--tiering"]);
  assertEquals(code, 64);
  assertMatch(stderr, /--tiering needs a memory limit: pass --memory-max/);
});
