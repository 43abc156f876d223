// The parts of the soak run's application that use Redis libraries, each with its default settings.

import KeyvRedis from "@keyv/redis";
import { createCache } from "cache-manager";
import { RedisStore } from "connect-redis";
import { Redis } from "ioredis";
import { Keyv } from "keyv";
import { RateLimiterRedis, RateLimiterRes } from "rate-limiter-flexible";
import { createClient } from "redis";
import { sleep } from "../../support/wait.ts";
import { createText, type Part, type PartContext, pick, reportMissing } from "./part.ts";
import { Queue, Worker } from "../support/bullmq.ts";

/** The prefix of the page cache's keys, which the run declares a cache. */
export const PAGE_PREFIX = "page:";
const PAGE_SIZES = [1, 1, 2, 4, 4, 8, 16, 32, 64, 256].map((kib) => kib * 1024);
/** The pages add up to several times a node's memory, so the cache keeps evicting. */
const PAGES = 100_000;
const USERS = 5000;
const SESSION_MS = 60_000;

/** The libraries report each lost connection as an event, and then reconnect. */
const ignore = (): void => {};
const formatUrl = ({ entrance }: PartContext): string => `redis://127.0.0.1:${entrance.redis}`;

export async function startSessions(context: PartContext): Promise<Part> {
  const client = await createClient({ url: formatUrl(context) }).on("error", ignore).connect();
  context.resources.defer(() => client.destroy());
  const store = new RedisStore({ client });
  return {
    name: "sessions",
    weight: 6,
    async serve() {
      const id = `user-${pick(context.random, USERS)}`;
      const cookie = { originalMaxAge: SESSION_MS, expires: new Date(Date.now() + SESSION_MS) };
      const session = { cookie, basket: createText(300) } as Parameters<typeof store.set>[1];
      if (await store.get(id) && context.random() < 0.8) await store.touch(id, session);
      else await store.set(id, session);
    },
  };
}

export function startPageCache(context: PartContext): Part {
  const store = new KeyvRedis(formatUrl(context));
  const keyv = new Keyv({ store, namespace: PAGE_PREFIX.slice(0, -1) });
  keyv.on("error", ignore);
  const cache = createCache({ stores: [keyv] });
  context.resources.defer(() => store.disconnect(true));
  return {
    name: "page cache",
    weight: 4,
    async serve() {
      // A few pages are popular, and most are rare.
      const page = Math.floor(PAGES ** context.random());
      const length = PAGE_SIZES[page % PAGE_SIZES.length];
      const text = await cache.wrap(String(page), () => createText(length));
      if (text.length !== length) throw new Error(`page ${page} has the wrong length`);
    },
  };
}

export function startRateLimiter(context: PartContext): Part {
  const storeClient = new Redis(formatUrl(context)).on("error", ignore);
  context.resources.defer(() => storeClient.disconnect());
  const limiter = new RateLimiterRedis({ storeClient, points: 20, duration: 10 });
  return {
    name: "rate limiter",
    weight: 4,
    serve: () =>
      limiter.consume(pick(context.random, USERS)).catch((refusal) => {
        if (!(refusal instanceof RateLimiterRes)) throw refusal;
      }),
  };
}

export async function startJobs({ entrance, resources, backlog }: PartContext): Promise<Part> {
  const options = { connection: { host: "127.0.0.1", port: entrance.redis } };
  const queue = new Queue("mail", options);
  queue.on("error", ignore);
  resources.defer(() => queue.close());
  const waiting = new Set<string>();
  const done = new Set<string>();
  const createJob = () => ({ name: "send", data: createText(200) });
  while (waiting.size < backlog) {
    const jobs = await queue.addBulk(Array.from({ length: 100 }, createJob));
    for (const { id } of jobs) waiting.add(id!);
  }
  let isRunning = true;
  const worker = new Worker("mail", async ({ id }) => {
    // The worker keeps pace with the arrivals, so the backlog stays.
    while (isRunning && waiting.size <= backlog) await sleep(20);
    if (!waiting.delete(id!)) done.add(id!);
  }, options);
  worker.on("error", ignore);
  const stop = () => (isRunning = false, worker.close(true));
  resources.defer(stop);
  return {
    name: "BullMQ",
    weight: 1,
    async serve() {
      const { id } = await queue.add("send", createJob().data);
      if (!done.delete(id!)) waiting.add(id!);
    },
    async verify() {
      await stop();
      const lost: string[] = [];
      for (const id of [...waiting]) {
        const state = await (await queue.getJob(id))?.getState() ?? "unknown";
        if (waiting.has(id) && state !== "waiting" && state !== "active") lost.push(id);
      }
      const isBehind = waiting.size > 2 * backlog + 100;
      const behind = isBehind ? [`the worker fell behind: ${waiting.size} jobs wait`] : [];
      return [...reportMissing("jobs were lost", lost), ...behind];
    },
  };
}

/** Connects, sends one command and leaves, as a short-lived script does. */
export function startRedisVisitors(context: PartContext): Part {
  return {
    name: "Redis visitors",
    weight: 0.5,
    async serve() {
      const client = new Redis(formatUrl(context)).on("error", ignore);
      await client.incr("visits").finally(() => client.disconnect());
    },
  };
}
