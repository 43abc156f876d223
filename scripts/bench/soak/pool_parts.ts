// The parts that stand for many client processes: shared Redis connections, pools of plain HTTP
// connections, and idle watches. They have no retries, so they run only where no node fails.

import { Redis } from "ioredis";
import { RateLimiterRedis, RateLimiterRes } from "rate-limiter-flexible";
import { createText, type Part, type PartContext, pick } from "./part.ts";

/** Number of application servers. Each sends all its requests over one Redis connection. */
const SERVERS = 6;
/** Number of API calls that a page makes at once. */
const CALLS_PER_PAGE = 24;
const TENANTS = 1000;
const PRICES_PER_UPDATE = 10;
/** A thousand for each node. */
const IDLE_WATCHES = 3000;
const WATCHES_OPENED_AT_ONCE = 30;

function connectServers({ entrance, resources }: PartContext): Redis[] {
  return Array.from({ length: SERVERS }, () => {
    const client = new Redis(entrance.redis, "127.0.0.1").on("error", () => {});
    return resources.adopt(client, () => client.disconnect());
  });
}

/** Limits the API calls of tenants, of which a few make most calls. */
export function startSharedLimiter(context: PartContext): Part {
  const limiters = connectServers(context).map((storeClient) =>
    new RateLimiterRedis({ storeClient, keyPrefix: "tenant", points: 1000, duration: 10 })
  );
  const consume = () =>
    limiters[pick(context.random, SERVERS)].consume(Math.floor(TENANTS ** context.random()))
      .catch((refusal) => {
        if (!(refusal instanceof RateLimiterRes)) throw refusal;
      });
  return {
    name: "limiter, shared connections",
    weight: 3,
    serve: () => Promise.all(Array.from({ length: CALLS_PER_PAGE }, consume)),
  };
}

export async function startAnnouncements(context: PartContext): Promise<Part> {
  const [subscriber, ...servers] = connectServers(context);
  await subscriber.subscribe("prices");
  return {
    name: "SET and PUBLISH",
    weight: 1,
    serve() {
      const server = servers[pick(context.random, servers.length)];
      const keys = Array.from(
        { length: PRICES_PER_UPDATE },
        () => `price:${pick(context.random, 5000)}`,
      );
      return Promise.all(
        keys.flatMap((key) => [server.set(key, 1), server.publish("prices", key)]),
      );
    },
  };
}

/** Sends a request through the connection pool of `fetch`. Throws unless it succeeds. */
async function send(
  { entrance }: PartContext,
  path: string,
  init?: RequestInit,
): Promise<Response> {
  // Through the TCP balancer, a node gets the client's own connections.
  const response = await fetch(`http://127.0.0.1:${entrance.http2}${path}`, init);
  if (!response.ok) throw new Error(`${response.status} ${await response.text()}`);
  return response;
}

/** Instances of services renew their entries, and now and then list their peers. */
export function startHeartbeats(context: PartContext): Part {
  return {
    name: "HTTP heartbeats",
    weight: 4,
    async serve() {
      const prefix = `service/${pick(context.random, 20)}/`;
      const path = `/key/${prefix}${pick(context.random, 20)}?ttl=30`;
      await (await send(context, path, { method: "PUT", body: createText(100) })).text();
      if (context.random() < 0.1) await (await send(context, `/keys?prefix=${prefix}`)).text();
    },
  };
}

export function startHttpLocks(context: PartContext): Part {
  const headers = { "content-type": "application/json" };
  const post = async (path: string, body: object) =>
    (await send(context, path, { method: "POST", headers, body: JSON.stringify(body) })).json();
  return {
    name: "HTTP locks",
    weight: 1,
    async serve() {
      const name = `export-${pick(context.random, 100)}`;
      const { token } = await post("/lock", { name, wait: 5 });
      await post("/lock/release", { name, token });
    },
  };
}

/** Watches of settings that never change. An arrival replaces one, as a restarted process does. */
export async function startIdleWatches(context: PartContext): Promise<Part> {
  const watches: AbortController[] = [];
  context.resources.defer(() => watches.forEach((watch) => watch.abort()));
  const replace = async (n: number) => {
    watches[n]?.abort();
    const { signal } = watches[n] = new AbortController();
    const { body } = await send(context, `/watch?key=settings/${n}`, { signal });
    body!.pipeTo(new WritableStream()).catch(() => {});
  };
  while (watches.length < IDLE_WATCHES) {
    // A node that rejects some of these also rejects arrivals, which count as errors.
    await Promise.allSettled(
      Array.from({ length: WATCHES_OPENED_AT_ONCE }, () => replace(watches.length)),
    );
  }
  let replaced = 0;
  // The last watches come first, because a full node has rejected them.
  const serve = () => replace(IDLE_WATCHES - 1 - replaced++ % IDLE_WATCHES);
  return { name: "idle watches", weight: 1, serve };
}
