// The scene in which a program at the site uses the nodes at home, with the SDK's defaults. It
// writes values, lists them, caches them, and has its cache catch up with a burst at home. Each
// step must give the right result and abandon no transfer, while the site's member shares the link.

import { connect, type Entry, type Kv } from "../../../../src/client/mod.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { requireThat } from "../../workloads/burst.ts";
import type { Stage } from "./stage.ts";
import type { Scene } from "./theme.ts";

const WRITERS_MIN = 2;
/** Each write takes a round trip, so many small values need more writers. */
const VALUES_PER_WRITER = 400;
/** Time in which a cache catches up, as a multiple of the time of its values on an idle link. */
const CATCH_UP = { times: 4, ms: 4000 };
const POLL_MS = 100;

export async function playClientScene(stage: Stage, scene: Scene, count: number): Promise<void> {
  const { fetchAtHome, fetchAtSite, member, nodes, random, options: { bytesPerSecond } } = stage;
  const urls = nodes.filter((node) => node !== member).map(({ name }) => `http://${name}:80`);
  const prefix = scene.isOnePartition ? "{client}/" : "client/";
  const values = new Map<string, Uint8Array>();
  const write = (kv: Kv) => {
    let left = count;
    const length = Math.max(WRITERS_MIN, Math.ceil(count / VALUES_PER_WRITER));
    return Promise.all(Array.from({ length }, async () => {
      while (left-- > 0) {
        const [key, value] = [`${prefix}${values.size}`, random.bytes(scene.valueBytes)];
        values.set(key, value);
        await kv.set(key, value);
      }
    }));
  };
  const verify = async (what: string, list: AsyncIterable<Entry<Uint8Array>>) => {
    const entries = await Array.fromAsync(list);
    const isRight = entries.length === values.size && entries.every(({ key, value }) => {
      const expected = values.get(key as string);
      return expected?.length === value.length && value.every((byte, i) => byte === expected[i]);
    });
    const describe = () => `${what} has ${entries.length} of ${values.size} keys, or wrong values`;
    requireThat("a distant client reads what was written", isRight, describe);
  };
  await using home = await connect(urls, { fetch: fetchAtHome, fetchMayResend: false });
  await using kv = await connect(urls, {
    // The program does not get to use the site's member.
    fetch: (url, init) =>
      new URL(String(url)).hostname === member.name
        ? Promise.reject(new TypeError("client error (Connect): connection refused"))
        : fetchAtSite(url, init),
    fetchMayResend: false,
    hooks: {
      onAttempt({ code, route }) {
        if (code !== "AttemptTimeout") return;
        stage.fail("a slow link is not a dead link", `the SDK has abandoned ${route}`);
      },
    },
  });
  await write(kv);
  await verify("a listing", kv.list({ prefix }));
  await using cache = await kv.cache({ prefix });
  await write(home);
  const deadlineMs = performance.now() + CATCH_UP.ms +
    CATCH_UP.times * 1000 * count * scene.valueBytes / bytesPerSecond;
  while (cache.size < values.size && performance.now() < deadlineMs) await sleep(POLL_MS);
  const describe = () => `a cache has ${cache.size} of ${values.size} keys`;
  requireThat("a site catches up at the rate of its link", cache.size === values.size, describe);
  await verify("a cache", kv.list({ prefix }, { consistency: "stale" }));
}
