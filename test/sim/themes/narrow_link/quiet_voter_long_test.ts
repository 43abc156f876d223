// Tests a distant voter whose groups quiesce while its link is busy, and later wake behind a large
// entry.

import { assertEquals } from "@std/assert";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { executeGuarded } from "../../guard.ts";
import { drawSchedule } from "../../schedule.ts";
import { replicasOf } from "../../world/cluster_state.ts";
import { boot } from "./run.ts";
import { Stage } from "./stage.ts";

const KIB = 1024;

async function play(stage) {
  const { checks: { prober }, fetchAtHome, member, random } = stage;
  const put = async (partition, name, sizeBytes) => {
    const url = `http://n0:80/key/${encodeURIComponent(prober.findTag(partition) + name)}`;
    await (await fetchAtHome(url, { method: "PUT", body: random.bytes(sizeBytes) })).text();
  };
  for (let i = 0; i < 100; i++) await put(1, i, 48 * KIB);
  await put(2, "small", 10);
  await sleep(16_000);

  await put(2, "small", 10);
  await put(2, "large", 2048 * KIB);
  for (let i = 0; i < 80; i++) {
    await sleep(50);
    const lost = replicasOf([member]).find(({ replica }) => !replica.core.status().leader);
    if (lost) stage.fail("a slow link is not a dead link", `${lost.partition} has no leader`);
  }
}

Deno.test("a voter that has been quiet keeps its leader while a large entry arrives", async () => {
  const schedule = drawSchedule(1, { theme: "narrow-link" });
  const scenes = [{ kind: "import" }];
  const narrowLink = { roundTripMs: 40, bytesPerSecond: 625_000, role: "spare-voter", scenes };
  const options = { ...schedule.options, partitions: 2, gathersLeaders: true, narrowLink };
  const stage = new Stage({ ...schedule, options }, false);
  const failure = await executeGuarded({
    fail: (invariant, message) => stage.fail(invariant, message),
    async execute() {
      await boot(stage);
      await stage.scheduler.settle(sleep(2500).then(() => play(stage)), 60_000);
    },
  }, stage.globals);
  assertEquals(failure, undefined);
});
