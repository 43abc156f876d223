// The parts of the soak run's application that use the SDK or Deno KV, with their default settings.

import type { Kv, Lease } from "../../../src/client/mod.ts";
import { sleep, until } from "../../support/wait.ts";
import { createText, type Part, type PartContext, pick, reportMissing } from "./part.ts";

const DOCUMENT_LENGTH = 16 * 1024;
/** 20 MiB. A small node reaches a low fill without any data. */
const DOCUMENTS_MIN = 1280;
const ACCOUNTS = 200;
const OPENING_BALANCE = 1000;
const LOCKS = 16;
const HOLD_MS = 10;
const EVENT_TTL_MS = 60_000;
/** Time after the last arrival in which a worker or a watcher must catch up. */
const CATCH_UP_MS_MAX = 60_000;

const formatUrl = ({ entrance }: PartContext): string => `http://127.0.0.1:${entrance.http}`;

/** The acknowledged items that a consumer has not seen. It may see an item before the producer. */
class Deliveries {
  readonly #awaited = new Set<number>();
  readonly #early = new Set<number>();
  #failure: unknown;

  acknowledge(item: number): void {
    if (!this.#early.delete(item)) this.#awaited.add(item);
  }

  /** Consumes `items` in the background. An error ends the consumer, as it would end a program. */
  consume<T>(items: AsyncIterable<T>, handle: (item: T) => Promise<number> | number): void {
    (async () => {
      for await (const one of items) {
        const item = await handle(one);
        if (!this.#awaited.delete(item)) this.#early.add(item);
      }
    })().catch((error) => this.#failure = error);
  }

  async verify(what: string): Promise<string[]> {
    const hasEnded = () => this.#awaited.size === 0 || this.#failure !== undefined;
    await until(what, CATCH_UP_MS_MAX, hasEnded).catch(() => {});
    const ended = this.#failure === undefined ? [] : [`the consumer ended: ${this.#failure}`];
    return [...ended, ...reportMissing(what, this.#awaited)];
  }
}

/** Durable documents. They are written until `isFull`, and then overwritten. */
export async function startDocuments(
  { kv, random }: PartContext,
  isFull: () => Promise<boolean>,
): Promise<Part> {
  /** The last acknowledged version of each document. */
  const versions: number[] = [];
  const writing = new Set<number>();
  const write = async (n: number, version: number) => {
    await kv.set(`document/${n}`, `${version} ${createText(DOCUMENT_LENGTH)}`);
    versions[n] = version;
  };
  do {
    const first = versions.length;
    await Promise.all(Array.from({ length: 64 }, (_, i) => write(first + i, 1)));
  } while (versions.length < DOCUMENTS_MIN || !await isFull());
  const verifyCopy = async (from: Kv) => {
    const lost = new Set(versions.keys());
    for await (const { key, value } of from.list<string>({ prefix: "document/" })) {
      const n = Number(String(key).slice("document/".length));
      if (parseInt(value) >= versions[n]) lost.delete(n);
    }
    return reportMissing("documents were lost or are outdated", lost);
  };
  return {
    name: "documents",
    weight: 2,
    async serve() {
      const n = pick(random, versions.length);
      if (writing.has(n)) return;
      writing.add(n);
      // A failed write may still be applied, so its document is never written again.
      await write(n, versions[n] + 1);
      writing.delete(n);
    },
    verify: () => verifyCopy(kv),
    verifyCopy,
  };
}

export async function startTransfers({ kv, random }: PartContext): Promise<Part> {
  const keys = Array.from({ length: ACCOUNTS }, (_, n) => `account/${n}`);
  await Promise.all(keys.map((key) => kv.set(key, OPENING_BALANCE)));
  const verifyCopy = async (from: Kv) => {
    const accounts = await Array.fromAsync(from.list<number>("account/", { snapshot: true }));
    const surplus = accounts.reduce((sum, { value }) => sum + value, 0) -
      ACCOUNTS * OPENING_BALANCE;
    return surplus === 0 ? [] : [`the balances are off by ${surplus}`];
  };
  return {
    name: "transfers",
    weight: 2,
    serve() {
      const payer = pick(random, ACCOUNTS);
      const pair = [keys[payer], keys[(payer + 1 + pick(random, ACCOUNTS - 1)) % ACCOUNTS]];
      const amount = 1 + pick(random, 50);
      return kv.transact(async (tx) => {
        const [from, to] = await Promise.all(pair.map((key) => tx.get<number>(key)));
        if (from! < amount) return;
        tx.set(pair[0], from! - amount);
        tx.set(pair[1], to! + amount);
      });
    },
    verify: () => verifyCopy(kv),
    verifyCopy,
  };
}

/** Locks, of which half are taken by a client that reaches only the balancer. */
export async function startLocks(context: PartContext): Promise<Part> {
  const url = formatUrl(context);
  const firewalled: typeof fetch = (input, init) =>
    String(input).startsWith(`${url}/`) ? fetch(input, init) : Promise.reject(new Error("blocked"));
  const clients = [
    context.kv,
    context.resources.use(await context.connect(url, { fetch: firewalled })),
  ];
  const holders = new Map<string, Lease>();
  const overlaps: string[] = [];
  return {
    name: "locks",
    weight: 1,
    async serve() {
      const name = `report-${pick(context.random, LOCKS)}`;
      await using lock = await clients[pick(context.random, clients.length)].lock(name);
      if (lock.signal.aborted) throw lock.signal.reason;
      const before = holders.get(name);
      if (before !== undefined && (!before.signal.aborted || before.token >= lock.token)) {
        overlaps.push(`${name} with the tokens ${before.token} and ${lock.token}`);
      }
      holders.set(name, lock);
      await sleep(HOLD_MS);
    },
    verify: () => Promise.resolve(reportMissing("locks had two holders", overlaps)),
  };
}

export function startQueue({ kv, resources }: PartContext): Part {
  const queue = kv.queue<number>("orders");
  const deliveries = new Deliveries();
  const stop = new AbortController();
  resources.defer(() => stop.abort());
  for (let worker = 0; worker < 2; worker++) {
    deliveries.consume(queue.receive(stop.signal), async (message) => {
      // A message whose acknowledgement fails is delivered again.
      await message.done().catch(() => {});
      return message.value;
    });
  }
  let sent = 0;
  return {
    name: "SDK queue",
    weight: 1,
    async serve() {
      const order = sent++;
      await queue.send(order);
      deliveries.acknowledge(order);
    },
    verify: () => deliveries.verify("messages were not delivered"),
  };
}

export async function startWatch({ kv, resources }: PartContext): Promise<Part> {
  const watch = resources.use(kv.watch<number>({ prefix: "event/" }));
  await watch.ready;
  const deliveries = new Deliveries();
  deliveries.consume(watch, (event) => event.type === "put" ? event.value : -1);
  let written = 0;
  return {
    name: "watch",
    weight: 2,
    async serve() {
      const event = written++;
      await kv.set(`event/${event}`, event, { ttlMs: EVENT_TTL_MS });
      deliveries.acknowledge(event);
    },
    verify: () => deliveries.verify("events were missed"),
  };
}

export async function startDenoKv({ entrance, random, resources }: PartContext): Promise<Part> {
  Deno.env.set("DENO_KV_ACCESS_TOKEN", "any");
  const database = resources.use(await Deno.openKv(`http://127.0.0.1:${entrance.http2}/kv/shop`));
  const likes = new Map<number, number>();
  const read = (article: number) => database.get<number>(["likes", article]);
  return {
    name: "Deno KV",
    weight: 2,
    async serve() {
      const article = pick(random, 500);
      const entry = await read(article);
      const count = (entry.value ?? 0) + 1;
      const { ok } = await database.atomic().check(entry).set(entry.key, count).commit();
      if (ok) likes.set(article, Math.max(count, likes.get(article) ?? 0));
    },
    async verify() {
      const lost: number[] = [];
      for (const [article, count] of likes) {
        if (((await read(article)).value ?? 0) < count) lost.push(article);
      }
      return reportMissing("counters lost an increment", lost);
    },
  };
}

/** Connects, writes once and leaves, as a serverless function does. */
export function startSdkVisitors(context: PartContext): Part {
  return {
    name: "SDK visitors",
    weight: 0.5,
    async serve() {
      await using kv = await context.connect(formatUrl(context));
      await kv.increment("calls");
    },
  };
}
