// Tests which consumers go on while a disk is low.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { KiB, MiB } from "../../../../src/base/limits/units.ts";
import { RedisUser } from "../../drivers/redis_user.ts";
import { withIdleCluster } from "../../idle_cluster.ts";
import { SeededRandom } from "../../world/random.ts";
import { listUnwritable } from "../cluster/machines.ts";

const random = new SeededRandom(1);
const createList = (length, create) => Array.from({ length }, (_, i) => create(i));
const createText = (length) => Uint8Array.from({ length }, () => random.int(256)).toBase64();
/** A job whose escapes make it far larger in an inline collection. */
const JOB = JSON.stringify(createList(2500, () => ""));
const RESULT = createText(10 * KiB);
const FULL = /disk is almost full/;

/** Fills queues under the tag `a`, and returns a check of their consumers. */
async function prepareConsumers(user, a, b, admitsResults) {
  const run = async (...commands) =>
    (await user.pipeline([["MULTI"], ...commands, ["EXEC"]])).at(-1);
  const admit = async (...commands) => {
    const reply = await run(...commands);
    assert(Array.isArray(reply), `${commands[0].slice(0, 3)}: ${reply}`);
  };
  const keepResult = admitsResults
    ? admit
    : async (...commands) => assertMatch(String(await run(...commands)), FULL);
  const ids = createList(300, (i) => `${i + 1}-0`);
  await admit(
    ["RPUSH", `${a}wait`, ...createList(60, () => JOB)],
    ["RPUSH", `${b}backlog`, ...createList(60, () => JOB)],
    ["RPUSH", `${a}ids`, ...ids],
    ["ZADD", `${a}delayed`, ...ids.flatMap((id) => [1, id.padEnd(100)])],
    ["SET", `${a}job`, "small"],
    ["SET", `${a}text`, RESULT],
    ["SET", `${a}lock`, "mine", "EX", 900],
    ...ids.map((id) => ["XADD", `${a}events`, id, "the number of the job", 1]),
    ["XGROUP", "CREATE", `${a}events`, "workers", 0],
  );
  return async () => {
    const pop = ["LPOP", `${a}ids`];
    for (const tag of [a, b]) {
      for (const target of ["active", "active", "active", "backlog"]) {
        assertEquals(await user.call("LMOVE", `${a}wait`, tag + target, "LEFT", "RIGHT"), JOB);
      }
      await admit(["LPOP", `${a}wait`], ["ZADD", `${tag}reserved`, 1, JOB]);
      await admit(
        ["LTRIM", `${a}wait`, 15, -1],
        ["RPUSH", `${tag}batch`, ...createList(15, () => JOB)],
      );
      await admit(["RPOPLPUSH", `${tag}active`, `${tag}active`]);
      await keepResult(pop, ["HSET", `${tag}failed`, "stack", createText(2 * KiB)]);
      for (
        const store of [
          ["SET", `${tag}out`, RESULT],
          ["HSET", `${tag}out`, "result", RESULT],
          ["RPUSH", `${tag}out`, RESULT, RESULT],
          ["RPUSH", `${tag}backlog`, ...RESULT.match(/.{50}/g)],
          ["XADD", `${tag}out`, "*", "result", RESULT],
          ["COPY", `${a}delayed`, `${tag}out`],
        ]
      ) {
        for (const finish of [pop, ["DEL", `${a}job`]]) {
          assertMatch(String(await run(finish, store)), FULL);
        }
      }
    }
    for (const key of ["text", "delayed"]) {
      await admit(["RENAME", a + key, `${a}moved`]);
      await admit(["RENAME", `${a}moved`, b + key]);
    }
    await admit(["XREADGROUP", "GROUP", "workers", "w", "STREAMS", `${a}events`, ">"]);
    await keepResult(
      ["XACK", `${a}events`, "workers", ...ids],
      ["SET", `${b}acked`, RESULT.repeat(2)],
    );
    await keepResult([...pop, 10], ["SET", `${b}popped`, RESULT]);
    assertEquals(await user.call("SET", `${a}lock`, "mine", "EX", 900), "OK");
  };
}

Deno.test("just before a snapshot no longer fits, only results stop a consumer", async () => {
  await withIdleCluster({ nodes: 1, partitions: 2, redis: true }, async (cluster) => {
    const [node] = cluster.nodes;
    const [a, b] = [1, 2].map((partition) => cluster.findTag(partition));
    const check = await prepareConsumers(await RedisUser.connect(cluster, node), a, b, false);
    for (let i = 0; i < 120; i++) {
      await cluster.fetch(node, `/key/${a}${i}`, { method: "PUT", body: new Uint8Array(MiB) });
    }
    // The first shortage releases the WAL.
    for (const freeMiB of [260, 260, 135, 135]) {
      node.limitSpace(freeMiB * MiB);
      await cluster.run(3000);
    }
    await check();
  });
});

Deno.test("a node without a queue's replica tells its moves from large results", async () => {
  await withIdleCluster({ nodes: 5, partitions: 2, redis: true }, async (cluster) => {
    const [a, b] = [1, 2].map((partition) => cluster.findTag(partition));
    const checks = [];
    for (const partition of [1, 2]) {
      const node = cluster.nodes.find((one) => !one.process.running.node.hosting.data(partition));
      const user = await RedisUser.connect(cluster, node);
      checks.push(await prepareConsumers(user, a + partition, b + partition, true));
    }
    for (const node of cluster.nodes) node.limitSpace(200 * MiB);
    await cluster.run(3000);
    for (const check of checks) await check();
  });
});

/** A queue whose keys lie in two partitions, as those of a client without hash tags do. */
class Queue {
  resultCount = 0;

  constructor(readonly cluster, readonly user) {
    [this.a, this.b] = [1, 2].map((partition) => cluster.findTag(partition));
  }

  static async fill(cluster, node, jobCount) {
    const queue = new Queue(cluster, await RedisUser.connect(cluster, node));
    await queue.user.call("RPUSH", `${queue.a}wait`, ...createList(jobCount, (i) => i));
    await queue.user.call("SET", `${queue.a}lock`, "mine", "EX", 900);
    return queue;
  }

  async run(...commands) {
    const reply = (await this.user.pipeline([["MULTI"], ...commands, ["EXEC"]])).at(-1);
    if (!Array.isArray(reply)) assertMatch(String(reply), FULL);
    return Array.isArray(reply);
  }

  /** Finishes jobs and keeps their results until that is rejected. Returns the size of these. */
  async keepResults(sizeBytes, batchSize) {
    const result = createText(sizeBytes).slice(0, sizeBytes);
    for (let count = 0;; count += batchSize) {
      const jobCount = await this.user.call("LLEN", `${this.a}wait`);
      assert(jobCount >= batchSize, `all ${count} results were admitted`);
      const keys = createList(batchSize, () => `${this.b}result/${this.resultCount++}`);
      const store = ["MSET", ...keys.flatMap((key) => [key, result])];
      if (!await this.run(["LPOP", `${this.a}wait`, batchSize], store)) return count * sizeBytes;
    }
  }

  async requireTidyWorker() {
    const { a, b } = this;
    for (let i = 0; i < 5; i++) {
      const claim = [
        ["LMOVE", `${a}wait`, `${b}active`, "LEFT", "RIGHT"],
        ["SET", `${b}claim`, createText(400), "EX", 30],
        ["XADD", `${a}log`, "*", "event", "active"],
      ];
      assert(await this.run(...claim), "a claim");
      const finish = [
        ["LPOP", `${b}active`],
        ["DEL", `${b}claim`],
        ["XADD", `${a}log`, "*", "event", "done"],
      ];
      assert(await this.run(...finish), "the end of a job");
    }
    await this.requireDeletions();
  }

  async requireDeletions() {
    assert(await this.run(["LPOP", `${this.a}wait`]), "a pop");
    assertEquals(await this.user.call("SET", `${this.a}lock`, "mine", "EX", 900), "OK");
  }
}

async function limitSpace(cluster, nodes, ...steps) {
  for (const freeMiB of steps) {
    for (const node of nodes) node.limitSpace(freeMiB * MiB);
    await cluster.run(3000);
  }
}

const GATHERED = { nodes: 3, partitions: 2, redis: true, gathersLeaders: true };
const leads = ({ api }, partition) => api.leads(partition);

Deno.test("after workers' results have been stopped, deleting a fifth restores writes", async () => {
  await withIdleCluster(GATHERED, async (cluster) => {
    const follower = cluster.nodes.find((node) => !leads(node, 2));
    const queue = await Queue.fill(cluster, follower, 8000);
    for (let i = 0; i < 90; i++) {
      const init = { method: "PUT", body: new Uint8Array(MiB) };
      await cluster.fetch(follower, `/key/${queue.a}data/${i % 9 < 2 ? "old" : "new"}${i}`, init);
    }
    // The first shortage releases the WAL.
    await limitSpace(cluster, cluster.nodes, 250, 250, 255);
    assertEquals(await listUnwritable(cluster, follower), [1, 2]);
    assert(await queue.keepResults(3500, 100) > MiB);
    await queue.requireTidyWorker();
    await cluster.fetch(follower, `/keys?prefix=${queue.a}data/old`, { method: "DELETE" });
    await cluster.run(20_000);
    assertEquals(await listUnwritable(cluster, follower), []);
  });
});

Deno.test("a node without a replica stops keeping results", async () => {
  const options = {
    nodes: 5,
    partitions: 2,
    redis: true,
  };
  await withIdleCluster(options, async (cluster) => {
    const outsider = cluster.nodes.find((one) => !one.process.running.node.hosting.data(2));
    const queue = await Queue.fill(cluster, outsider, 5000);
    await limitSpace(cluster, cluster.nodes, 230);
    assert(await queue.keepResults(3500, 100) > MiB);
    await queue.requireTidyWorker();
  });
});

Deno.test("results are rejected for the short followers that a healthy leader needs", async () => {
  await withIdleCluster(GATHERED, async (cluster) => {
    const leader = cluster.nodes.find((node) => leads(node, 2));
    const [first, second] = cluster.nodes.filter((node) => node !== leader);
    const queue = await Queue.fill(cluster, leader, 100);
    const finish = () =>
      queue.run(
        ["LPOP", `${queue.a}wait`],
        ["SET", queue.b + queue.resultCount++, createText(KiB)],
      );
    await limitSpace(cluster, [first], 120);
    assert(await finish(), "the group can do without one follower");
    await limitSpace(cluster, [second], 120);
    assertEquals(await finish(), false);
    await queue.requireTidyWorker();
  });
});

Deno.test("results that are as small as a claim stop, and tidy workers go on", async () => {
  await withIdleCluster({ nodes: 4, partitions: 2, redis: true }, async (cluster) => {
    const outsider = cluster.nodes.find((one) => !one.process.running.node.hosting.data(2));
    const queue = await Queue.fill(cluster, outsider, 30_000);
    const { a, b, user } = queue;
    await user.call("RPUSH", `${a}other`, ...createList(2000, (i) => i));
    await limitSpace(cluster, cluster.nodes, 120);
    assert(await queue.keepResults(250, 64) > MiB);
    await queue.requireTidyWorker();
    // A worker that cannot finish its jobs does not get the whole backlog.
    const claim = [
      ["LMOVE", `${a}other`, `${b}stuck`, "LEFT", "RIGHT"],
      ["XADD", `${a}log`, "*", "event", "active"],
    ];
    let count = 0;
    while (count < 2000 && await queue.run(...createList(100, () => claim).flat())) count += 100;
    assert(count > 0 && count < 2000, `${count} claims`);
    await queue.requireTidyWorker();
    const promote = [
      ["LPOP", `${b}stuck`, 5],
      ["RPUSH", `${a}wait`, ...createList(5, () => "delayed")],
    ];
    assert(
      await queue.run(...promote, ["LPOP", `${a}wait`], claim[1]),
      "a claim that promotes jobs",
    );
  });
});

Deno.test("a restart gives tiny results no room that a snapshot needs", async () => {
  await withIdleCluster({ nodes: 1, partitions: 2, redis: true }, async (cluster) => {
    const [node] = cluster.nodes;
    const { a } = await Queue.fill(cluster, node, 200);
    for (let i = 0; i < 70; i++) {
      await cluster.fetch(node, `/key/${a}${i}`, { method: "PUT", body: new Uint8Array(MiB) });
    }
    await limitSpace(cluster, [node], 90, 90, 90);
    node.crash();
    node.start();
    await cluster.run(5000);
    const queue = new Queue(cluster, await RedisUser.connect(cluster, node));
    assertEquals(await queue.keepResults(100, 64), 0);
    await queue.requireTidyWorker();
  });
});

Deno.test("results that look like a claim are bounded too", async () => {
  await withIdleCluster({ nodes: 1, partitions: 2, redis: true }, async (cluster) => {
    const queue = await Queue.fill(cluster, cluster.nodes[0], 50_000);
    const { a, b } = queue;
    await limitSpace(cluster, cluster.nodes, 120);
    const result = createText(15_000).slice(0, 15_000);
    const store = (i) => ["SET", `${b}result/${i}`, result, "EX", 600];
    let count = 0;
    while (await queue.run(["LPOP", `${a}wait`, 64], store(count))) count++;
    assert(count * result.length > MiB && await queue.user.call("LLEN", `${a}wait`) > 0);
    await queue.requireDeletions();
    await cluster.fetch(cluster.nodes[0], `/keys?prefix=${b}result/`, { method: "DELETE" });
    await cluster.run(1000);
    await queue.requireTidyWorker();
  });
});

Deno.test("workers that replace their data are not stopped, however much they write", async () => {
  await withIdleCluster({ nodes: 1, partitions: 2, redis: true }, async (cluster) => {
    const queue = await Queue.fill(cluster, cluster.nodes[0], 10_000);
    const { a, b, user } = queue;
    await user.call("RPUSH", `${a}jobs`, ...createList(500, () => createText(3000)));
    await limitSpace(cluster, cluster.nodes, 200);
    for (let i = 0; i < 12; i++) {
      const [from, to] = i % 2 === 0 ? [a, b] : [b, a];
      assert(await queue.run(...createList(500, () => ["RPOPLPUSH", `${from}jobs`, `${to}jobs`])));
    }
    assert(await queue.run(["LPOP", `${a}wait`], ["SET", `${b}result`, createText(2 * KiB)]));
  });
});

Deno.test("a stream's acknowledgements count in every database", async () => {
  await withIdleCluster({ nodes: 1, partitions: 2, redis: true }, async (cluster) => {
    const queue = await Queue.fill(cluster, cluster.nodes[0], 1);
    const ids = createList(40, (i) => `${i + 1}-0`);
    await queue.user.call("SELECT", 1);
    await queue.run(...ids.map((id) => ["XADD", "s", id, "f", 1]), [
      "XGROUP",
      "CREATE",
      "s",
      "g",
      0,
    ]);
    await limitSpace(cluster, cluster.nodes, 120);
    assert(await queue.run(["XREADGROUP", "GROUP", "g", "w", "STREAMS", "s", ">"]));
    assertEquals(
      await queue.run(["XACK", "s", "g", ids[0]], ["SET", "out", createText(KiB)]),
      false,
    );
    assert(await queue.run(["XACK", "s", "g", ...ids], ["SET", "out", createText(6 * KiB)]));
  });
});
