// The SDK under a backlog of its own calls, against simulated nodes that have CPU time to spare.

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../checked_cluster.ts";
import { times } from "../../../support/arrays.ts";

const CLUSTER = { nodes: 1, partitions: 1 };

function delayed(fetch, delayMs) {
  return async (...args) => (await sleep(delayMs), fetch(...args));
}

const countCalls = ({ body }) => JSON.parse(body).calls.length;

Deno.test("a client keeps its lock while its own puts queue for longer than the TTL", () =>
  withSdkCluster(CLUSTER, async ({ connect, fetch }) => {
    const kv = await connect({ fetch: delayed(fetch, 100), maxInFlight: 2 });
    const lock = await kv.lock("job", { ttlMs: 1000 });
    await Promise.all(times(60, (i) => kv.set(`k${i}`, i)));
    assertEquals(lock.signal.aborted, false);
  }));

Deno.test("under a lasting backlog, calls succeed or fail unsent", () =>
  withSdkCluster(CLUSTER, async ({ connect, fetch }) => {
    // The client can finish about 20 calls a second, and starts 100.
    const kv = await connect({ fetch: delayed(fetch, 100), maxInFlight: 2, timeoutMs: 2000 });
    const outcomes = [];
    for (let i = 0; i < 600; i++, await sleep(10)) {
      kv.set(`k${i}`, i).then(() => "ok", (error) => error.outcome).then((outcome) => {
        if (i >= 200) outcomes.push(outcome);
      });
    }
    const { ok = [], unknown = [] } = Object.groupBy(outcomes, (outcome) => outcome);
    assert(ok.length >= 25, `${ok.length} calls succeeded`);
    assertEquals(unknown, []);
    await kv.close();
  }));

Deno.test("slow calls make room for more, unless the node reports overload", () =>
  withSdkCluster(CLUSTER, async ({ connect, fetch }) => {
    const measurePeak = async (field) => {
      let [inFlight, peak] = [0, 0];
      const slow = async (url, init) => {
        if (!url.endsWith("/calls")) return fetch(url, init);
        peak = Math.max(peak, inFlight += countCalls(init));
        await sleep(900);
        const text = await (await fetch(url, init)).text();
        inFlight -= countCalls(init);
        return new Response(text.replaceAll('"answers":', `${field}"answers":`));
      };
      const kv = await connect({ fetch: slow, maxInFlight: 4 });
      await kv.set("first", 0);
      await Promise.all(times(16, (i) => kv.set(`k${i}`, i)));
      return peak;
    };
    assert(await measurePeak("") > 4);
    assertEquals(await measurePeak('"overloaded":true,'), 4);
  }));

Deno.test("retries after overloaded are few, and all calls succeed once it ends", () =>
  withSdkCluster(CLUSTER, async ({ connect, fetch }) => {
    const problem = JSON.stringify({ code: "overloaded", outcome: "none", retryable: true });
    const untilMs = performance.now() + 4000;
    let rejected = 0;
    const rejecting = (url, init) => {
      if (!url.endsWith("/calls") || performance.now() > untilMs) return fetch(url, init);
      rejected += countCalls(init);
      return Promise.resolve(new Response(problem, { status: 503 }));
    };
    const kv = await connect({ fetch: rejecting });
    await Promise.all(times(200, (i) => kv.set(`k${i}`, i)));
    assert(rejected < 2 * 200, `${rejected} attempts were rejected`);
  }));
