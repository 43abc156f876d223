// Tests large collections across a leader crash. No job is popped twice, and all replicas converge,
// whether they catch up from the log or from a snapshot.

import { assert, assertEquals } from "@std/assert";
import { until } from "../../../scripts/support/wait.ts";
import { DenoNetwork } from "../../../src/platform/deno/mod.ts";
import { ServerError } from "../../../src/redis_data/resp/reply_parser.ts";
import { run } from "../../cli/terminal.ts";
import { TestCluster, type TestNode } from "../../../scripts/support/cluster.ts";
import { TestClient } from "../client.ts";
import { range } from "../../support/arrays.ts";

const JOBS = 10_000;
const ADDED_AT_ONCE = 500;
const TAKEN_AT_ONCE = 10;

const job = (i: number) => `job ${i} ${"x".repeat(120)}`;

Deno.test("large collections survive a leader crash, and no job is popped twice", async () => {
  await using cluster = TestCluster.start({
    nodes: 3,
    flags: ["--snapshot-log-bytes", String(1024 * 1024)],
    redis: true,
  });
  await cluster.ready();
  const connect = async (node: TestNode) =>
    new TestClient(await new DenoNetwork().dial(`127.0.0.1:${node.redis.plain}`, 5000));
  const leader = await cluster.leader();
  const others = cluster.nodes.filter((node) => node !== leader);

  const client = await connect(others[0]);
  for (let at = 0; at < JOBS; at += ADDED_AT_ONCE) {
    const some = range(at, at + ADDED_AT_ONCE);
    const results = await client.pipeline([
      ["RPUSH", "jobs", ...some.map(job)],
      ["ZADD", "ranks", ...some.flatMap((i) => [i % 100, job(i)])],
      ["HSET", "states", ...some.flatMap((i) => [job(i), "new"])],
    ]);
    assertEquals(results, [at + ADDED_AT_ONCE, ADDED_AT_ONCE, ADDED_AT_ONCE]);
  }
  assertEquals((await fetch(`http://${others[0].http}/key/jobs`)).status, 409);

  /** Number of times that each job was popped. A lost reply may hide some pops. */
  const taken = new Map<string, number>();
  let lost = 0;
  const work = async (node: TestNode) => {
    const worker = await connect(node);
    for (;;) {
      const jobs = await worker.call("LPOP", "jobs", TAKEN_AT_ONCE)
        .catch((error): undefined => {
          // These two codes mean that the command was not applied.
          const isRejected = error instanceof ServerError &&
            /^(TRYAGAIN|CLUSTERDOWN)/.test(error.message);
          if (!isRejected) lost++;
        });
      if (jobs === null) return worker.close();
      for (const one of jobs as string[] ?? []) taken.set(one, (taken.get(one) ?? 0) + 1);
    }
  };
  const workers = [...others, ...others].map(work);
  await until("a tenth of the jobs are popped", 30_000, () => taken.size > JOBS / 10);
  await cluster.kill(leader);
  await Promise.all(workers);
  assertEquals([...taken.values()].filter((times) => times > 1), []);
  assert(
    taken.size >= JOBS - lost * TAKEN_AT_ONCE,
    `${taken.size} jobs popped, ${lost} replies lost`,
  );
  assertEquals(await client.call("EXISTS", "jobs"), 0);

  // These writes exceed the retained log, so the restarted node needs a snapshot.
  for (let at = 0; at < JOBS; at += ADDED_AT_ONCE) {
    const some = range(at, at + ADDED_AT_ONCE);
    await client.call("ZREM", "ranks", ...some.filter((i) => i % 2 === 0).map(job));
    await client.call("HSET", "states", ...some.flatMap((i) => [job(i), `done ${i}`]));
  }
  cluster.spawn(leader);
  await cluster.ready();
  const endpoints = cluster.nodes.map(({ http }) => http).join();
  await until("all replicas are equal", 30_000, async () => {
    const { out } = await run(["endpoint", "hash", "-o", "json", "-e", endpoints]);
    assert(!out.includes("DIFFERENT"), out);
    return out.includes('"equal"') && !/"(alone|moving)"/.test(out);
  });
  const back = await connect(leader);
  assertEquals(await back.call("ZCARD", "ranks"), JOBS / 2);
  assertEquals(
    await back.call("ZRANK", "ranks", job(1)),
    await client.call("ZRANK", "ranks", job(1)),
  );
  assertEquals(await back.call("HGET", "states", job(777)), "done 777");
  for (const one of [client, back]) one.close();
});
