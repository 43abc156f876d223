// Failover tests with real Redis clients. While nodes are killed and restarted, no acknowledged
// write may be lost or applied twice.

import { assert, assertEquals } from "@std/assert";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { sleep, until } from "../../../scripts/support/wait.ts";
import { DenoNetwork } from "../../../src/platform/deno/mod.ts";
import { ServerError } from "../../../src/redis_data/resp/reply_parser.ts";
import { TestCluster, type TestNode } from "../../../scripts/support/cluster.ts";
import { TestClient } from "../client.ts";

const CLIENTS = 12;
const COUNTERS = 4;
/** Delay between two commands of a client. */
const PAUSE_MS = 5;
/** Delay between two increments of a client. Some of the twelve are still always in flight. */
const INCREMENT_PAUSE_MS = 50;
const TIMEOUT_MS = 60_000;

/** Outcomes that the clients observed for their increments, per counter. */
interface Tally {
  answered: number[];
  /** Increments that may or may not have been applied. */
  unknown: number[];
  readonly errors: Map<string, number>;
}

interface Counting {
  incr(key: string): Promise<unknown>;
  get(key: string): Promise<string | null>;
  del(key: string): Promise<unknown>;
}

/** Increments the counters in turn until `stopped` returns true. */
async function count(client: Counting, tally: Tally, stopped: () => boolean): Promise<void> {
  for (let i = 0; !stopped(); i = (i + 1) % COUNTERS) {
    try {
      await client.incr(`counter${i}`);
      tally.answered[i]++;
    } catch (error) {
      const message = error instanceof Error ? error.message : String(error);
      const [code] = message.split(" ");
      tally.errors.set(code, (tally.errors.get(code) ?? 0) + 1);
      // These two codes mean not applied. After any other error, including a lost connection, the
      // outcome is unknown.
      if (code !== "TRYAGAIN" && code !== "CLUSTERDOWN") tally.unknown[i]++;
    }
    await sleep(INCREMENT_PAUSE_MS);
  }
}

/**
 * Runs ioredis and node-redis clients against `nodes` during `work`, then checks the counters
 * against the observed outcomes.
 */
async function counted(
  nodes: readonly TestNode[],
  work: (tally: Tally) => Promise<void>,
): Promise<Tally> {
  const tally: Tally = {
    answered: Array(COUNTERS).fill(0),
    unknown: Array(COUNTERS).fill(0),
    errors: new Map(),
  };
  const closers: (() => void)[] = [];
  const clients = await Promise.all(Array.from({ length: CLIENTS }, async (_, i) => {
    const port = nodes[i % nodes.length].redis.plain;
    if (i % 2 === 0) {
      // A command in flight on a broken connection must count as unknown instead of being resent.
      const io = new Redis(port, {
        autoResendUnfulfilledCommands: false,
        maxRetriesPerRequest: null,
      });
      io.on("error", () => {});
      closers.push(() => io.disconnect());
      return io as Counting;
    }
    const client = createClient({ url: `redis://127.0.0.1:${port}` });
    client.on("error", () => {});
    await client.connect();
    closers.push(() => client.destroy());
    return client as unknown as Counting;
  }));
  for (let i = 0; i < COUNTERS; i++) await clients[0].del(`counter${i}`);
  let isOver = false;
  const running = clients.map((client) => count(client, tally, () => isOver));
  await work(tally);
  isOver = true;
  await Promise.all(running);
  for (let i = 0; i < COUNTERS; i++) {
    const value = Number(await clients[0].get(`counter${i}`));
    const { answered, unknown } = tally;
    assert(
      value >= answered[i] && value <= answered[i] + unknown[i],
      `counter${i} is ${value}; ${answered[i]} increments were acknowledged, ${unknown[i]} unknown`,
    );
  }
  for (const close of closers) close();
  return tally;
}

Deno.test("Redis clients lose no acknowledged write while nodes are killed and restarted", async (t) => {
  await using cluster = TestCluster.start({ nodes: 3, partitions: 2, redis: true });
  await cluster.ready();
  const revive = async (node: TestNode) => {
    cluster.spawn(node);
    await cluster.ready();
  };

  await t.step("counters stay exact when the leader is killed", async () => {
    const doomed = await cluster.leaderOf("counter0");
    const others = cluster.nodes.filter((node) => node !== doomed);
    const tally = await counted(others, async ({ answered }) => {
      const more = (count: number) => {
        const wanted = answered.map((before) => before + count);
        const isThere = () => answered.every((now, i) => now >= wanted[i]);
        return until("every counter advances", TIMEOUT_MS, isThere);
      };
      await more(20);
      await cluster.kill(doomed);
      await more(40);
    });
    // The frontend retries the dead leader's pending writes idempotently, so clients see no error.
    assertEquals([...tally.errors], []);
    assert(tally.answered.every((count) => count > 0));
    await revive(doomed);
  });

  await t.step(
    "a rolling restart drops connections but causes no UNKNOWN or ERR replies",
    async () => {
      const tally = await counted(cluster.nodes, async () => {
        for (const node of cluster.nodes) {
          const process = node.process!;
          cluster.signal(node, "SIGTERM");
          await process.status;
          cluster.spawn(node);
          await cluster.ready();
        }
      });
      const words = [...tally.errors.keys()].filter((word) => word === "UNKNOWN" || word === "ERR");
      assertEquals(words, [], JSON.stringify([...tally.errors]));
    },
  );

  await t.step(
    "pipelines are applied in order and without gaps across a leader change",
    async () => {
      const doomed = await cluster.leaderOf("log");
      const [requested] = cluster.nodes.filter((node) => node !== doomed);
      const network = new DenoNetwork();
      const client = new TestClient(await network.dial(`127.0.0.1:${requested.redis.plain}`, 5000));
      /** Strings that were or may have been appended. `isCertain` is set if acknowledged. */
      const appended: { word: string; isCertain: boolean }[] = [];
      let isOver = false;
      const writing = (async () => {
        for (let round = 0; !isOver; round++) {
          const words = Array.from({ length: 50 }, (_, i) => `${round}.${i};`);
          const replies = await client.pipeline(words.map((word) => ["APPEND", "log", word]));
          let isRejected = false;
          replies.forEach((reply, i) => {
            const code = reply instanceof ServerError ? reply.message.split(" ")[0] : "";
            assert(!isRejected || code !== "", "a command succeeded after an earlier one failed");
            isRejected ||= code !== "";
            if (code === "" || code === "UNKNOWN") {
              appended.push({ word: words[i], isCertain: code === "" });
            }
          });
          await sleep(PAUSE_MS);
        }
      })();
      const more = (count: number) => {
        const wanted = appended.length + count;
        return until("the log grows", TIMEOUT_MS, () => appended.length >= wanted);
      };
      await more(500);
      await cluster.kill(doomed);
      await more(2000);
      isOver = true;
      await writing;
      let rest = String(await client.call("GET", "log"));
      for (const { word, isCertain } of appended) {
        if (rest.startsWith(word)) rest = rest.slice(word.length);
        else assert(!isCertain, `${word} is missing before ${rest.slice(0, 40)}`);
      }
      assertEquals(rest, "");
      client.close();
      await revive(doomed);
    },
  );

  await t.step(
    "blocked workers receive each job exactly once when the leader is killed",
    async () => {
      const doomed = await cluster.leaderOf("{queue}jobs");
      const others = cluster.nodes.filter((node) => node !== doomed);
      const clients = Array.from({ length: 5 }, (_, i) => {
        return new Redis(others[i % others.length].redis.plain, { maxRetriesPerRequest: null });
      });
      const [pusher, ...waiting] = clients;
      const taken: (string | null)[] = [];
      // A contended move runs at the leader, so its outcome is unknown if that node dies.
      let unknownCount = 0;
      const countUnknown = (error: Error) => {
        if (!error.message.startsWith("UNKNOWN")) throw error;
        unknownCount++;
      };
      const workers = waiting.map(async (client) => {
        for (;;) {
          const job = await client.blmove("{queue}jobs", "{queue}taken", "LEFT", "RIGHT", 0)
            .catch(countUnknown);
          if (job === "stop") return;
          if (job !== undefined) taken.push(job);
        }
      });
      const jobs = Array.from({ length: 120 }, (_, i) => `job${i}`);
      for (const [i, job] of jobs.entries()) {
        if (i === 40) await cluster.kill(doomed);
        await pusher.rpush("{queue}jobs", job);
        await sleep(PAUSE_MS);
      }
      await until("all jobs are taken", TIMEOUT_MS, async () => {
        const movedCount = await pusher.llen("{queue}taken");
        return movedCount >= jobs.length && taken.length + unknownCount >= jobs.length;
      });
      assertEquals(await pusher.lrange("{queue}taken", 0, -1), jobs);
      assertEquals(taken.toSorted(), jobs.filter((job) => taken.includes(job)).toSorted());
      assert(unknownCount <= waiting.length, `${unknownCount} moves had an unknown outcome`);
      await pusher.rpush("{queue}jobs", ...workers.map(() => "stop"));
      await Promise.all(workers);
      for (const client of clients) client.disconnect();
    },
  );
});
