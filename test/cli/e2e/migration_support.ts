// Fixtures for migration tests: a real cluster with its clients, a reader of its contents that does
// not use the backup routes, and a `kv follow` that runs in the background.

import { assertEquals } from "@std/assert";
import { TestCluster, type TestClusterOptions } from "../../../scripts/support/cluster.ts";
import { until } from "../../../scripts/support/wait.ts";
import { latin1FromBytes } from "../../../src/base/bytes.ts";
import { isWaiterKey } from "../../../src/base/lock_keys.ts";
import { readState } from "../../../src/cli/transfer/resume_file.ts";
import { connect, keyBytes } from "../../../src/client/mod.ts";
import { DenoNetwork } from "../../../src/platform/deno/mod.ts";
import { TestClient } from "../../redis/client.ts";
import { run } from "../terminal.ts";

export async function startSite(options: TestClusterOptions, token?: string) {
  const cluster = TestCluster.start({ redis: true, ...options });
  await cluster.ready().catch(async (error) => {
    await cluster[Symbol.asyncDispose]();
    throw error;
  });
  const [{ http, redis: ports }] = cluster.nodes;
  const kv = await connect([http], { token, timeoutMs: 60_000 });
  const redis = new TestClient(await new DenoNetwork().dial(`127.0.0.1:${ports.plain}`, 5000));
  if (token !== undefined) await redis.call("AUTH", "default", token);
  const close = async () => {
    redis.close();
    await kv.close();
    await cluster[Symbol.asyncDispose]();
  };
  return { cluster, url: http, token, kv, redis, [Symbol.asyncDispose]: close };
}

export type Site = Awaited<ReturnType<typeof startSite>>;

/** Returns every key's bytes, content type and TTL. Keys have one character per byte. */
export async function readContents({ kv, url, token }: Site) {
  const contents = new Map<string, { value: string; contentType?: string; expiresMs?: number }>();
  const headers: HeadersInit = token === undefined ? {} : { authorization: `Bearer ${token}` };
  for (
    const { key, long, contentType, ttlMs } of await Array.fromAsync(kv.list({}, { json: "text" }))
  ) {
    const name = latin1FromBytes(keyBytes(key));
    if (isWaiterKey(name)) continue;
    let value: string;
    if (long) {
      const pages = await Array.fromAsync(kv.items(key, { json: "text" }));
      value = pages.map((page) => page.value).join("\n");
    } else {
      const key64 = keyBytes(key).toBase64({ alphabet: "base64url", omitPadding: true });
      const response = await fetch(`http://${url}/key?key64=${key64}&raw`, { headers });
      value = latin1FromBytes(await response.bytes());
      assertEquals(response.status, 200, value);
    }
    contents.set(name, { value, contentType, expiresMs: ttlMs && Date.now() + ttlMs });
  }
  return contents;
}

export type Contents = Awaited<ReturnType<typeof readContents>>;

/** Asserts equal bytes and content types. Test TTLs differ by hours, so they compare coarsely. */
export function assertSameContents(actual: Contents, expected: Contents): void {
  assertEquals([...actual.keys()], [...expected.keys()]);
  for (const [key, { expiresMs, ...wanted }] of expected) {
    const { expiresMs: foundMs, ...found } = actual.get(key)!;
    assertEquals(found, wanted, key);
    const isSameTtl = foundMs === expiresMs || Math.abs(foundMs! - expiresMs!) < 1_800_000;
    assertEquals(isSameTtl, true, `the TTL of ${key}`);
  }
}

/** Starts a command in the background. */
export function start(args: readonly string[]) {
  let send: (signal: Deno.Signal) => void;
  let isOver = false;
  let err = "";
  const ended = run(args, { onStart: (given) => send = given, onNote: (text) => err += text })
    .finally(() => isOver = true);
  const interrupt = () => (send("SIGINT"), ended);
  return {
    ended,
    interrupt,
    get err() {
      return err;
    },
    get isOver() {
      return isOver;
    },
    [Symbol.asyncDispose]: async () => void await interrupt(),
  };
}

/** Waits until the recovery point in the state file `file` covers all writes so far. */
export async function untilCaughtUp(following: ReturnType<typeof start>, file: string) {
  const nowMs = Date.now();
  await until("the follower has caught up", 120_000, async () => {
    if (following.isOver) throw new Error((await following.ended).err);
    return (readState<{ completeMs?: number }>(file)?.completeMs ?? 0) > nowMs;
  });
}
