// Checks that a cache serves through an outage of its client's line, beside that client's calls on
// other keys, and that it serves nothing older than a change that the client has written or read
// (invariant: cache-reads-own-writes).

import { assert, assertEquals } from "@std/assert";
import { type Kv, PontoonError } from "../../../../../src/client/mod.ts";
import { connectSdk, type Environment, TIMEOUT_MS } from "../environment.ts";
import type { Round } from "./round.ts";

const NAMES = ["a", "b", "c"];
/** Timeout of a read that the cache must serve. It outlasts every pause of the clients. */
const SERVED_TIMEOUT_MS = 30_000;

/** A client's line, which fails silently or refuses connections. */
class Line {
  state: "up" | "silent" | "refusing" = "up";
  scanCount = 0;

  constructor(readonly env: Environment) {}

  readonly fetch: typeof fetch = (url, init) => {
    if (String(url).includes("/keys?")) this.scanCount++;
    if (this.state === "up") return (this.env.sdkOptions.fetch ?? this.env.fetch)(url, init);
    return new Promise((_, reject) => {
      const { signal } = init!;
      if (this.state === "refusing" || signal!.aborted) reject(new TypeError("the line is down"));
      else signal!.addEventListener("abort", () => reject(signal!.reason));
    });
  };
}

/** Makes calls that change no key under `prefix`. */
async function useOtherKeys({ env, name }: Round, shop: Kv, prefix: string): Promise<void> {
  const own = `${name}/sales/`;
  await Promise.all(NAMES.map((key) => shop.set(own + key, "sold")));
  await env.random.pick<() => Promise<unknown>>([
    () => shop.delete(`${own}a`),
    () => Array.fromAsync(shop.list(own)),
    () => shop.get(prefix + env.random.pick([...NAMES, "absent"])),
    () => Array.fromAsync(shop.list(prefix, { pageSize: 2, reverse: env.random.chance(0.5) })),
  ])();
}

export async function checkOfflineCache(round: Round): Promise<void> {
  const { env, kv: office, name } = round;
  const { random } = env;
  const prefix = random.pick([`${name}/prices/`, `{${name}}prices/`]);
  const values = new Map<string, unknown>(NAMES.map((key) => [prefix + key, "old"]));
  await Promise.all([...values].map(([key, value]) => office.set(key, value)));
  const line = new Line(env);
  let hasReloaded = false;
  const log = (_level: string, message: string) => void (hasReloaded ||= /reloading/.test(message));
  await using shop = await connectSdk(env, undefined, { fetch: line.fetch, hooks: { log } });
  if (shop === undefined) return;
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const cache = await shop.cache(prefix, { intervalMs: random.pick([100, 5000]), signal })
    .catch((error) => {
      if (!signal.aborted) throw error;
    });
  if (cache === undefined) return;
  const stale = { consistency: "stale", timeoutMs: TIMEOUT_MS } as const;
  // A fault can leave a partition out of the cache, whose list then goes to the cluster.
  const { scanCount } = line;
  await Array.fromAsync(shop.list(prefix, stale));
  if (line.scanCount > scanCount) return;

  await useOtherKeys(round, shop, prefix);
  const changed = random.chance(0.4) ? prefix + random.pick(NAMES) : undefined;
  if (changed !== undefined) {
    const [writer, value] = [random.pick([shop, office]), random.pick(["new", null])];
    await (value === null ? writer.delete(changed) : writer.set(changed, value));
    if (writer === office) await shop.get(changed);
    values.set(changed, value);
  }

  line.state = random.pick(["silent", "refusing"] as const);
  // A reload can leave out a partition too.
  const mustServe = () => changed === undefined && !hasReloaded && cache.error === undefined;
  const options = mustServe() ? { ...stale, timeoutMs: SERVED_TIMEOUT_MS } : stale;
  const check = (read: Promise<unknown>, expected: unknown) =>
    read.then((found) => assertEquals(found, expected), (error) => {
      if (!(error instanceof PontoonError)) throw error;
      assert(!mustServe(), `the cache of ${prefix} failed during an outage: ${error.message}`);
    });
  await Promise.all([
    ...[...values].map(([key, value]) => check(shop.get(key, options).then((e) => e.value), value)),
    check(
      Array.fromAsync(shop.list(prefix, options), ({ key, value }) => [key, value]),
      [...values].filter(([, value]) => value !== null),
    ),
  ]);
}
