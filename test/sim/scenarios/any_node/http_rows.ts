// The rows of plain HTTP and Deno KV clients in the table of `clients_test.ts`. A client that knows
// only the victim must get an error, or see its stream end and the reconnection fail.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { awaitFailover, type Row, type Setting, until } from "./scene.ts";

/** A node that hangs says nothing, so only a balancer's health check helps these clients. */
const responds = ({ fault }: Setting) => fault !== "hung";
const isCutOff = ({ fault }: Setting) => fault === "cut off";

/** A Deno KV watch of the key `k`, and a write of the value 1 to it, in protobuf. */
const KV_WATCH = Uint8Array.of(10, 3, 10, 1, 107);
const KV_WRITE = Uint8Array.of(18, 12, 10, 1, 107, 18, 5, 10, 1, 1, 16, 3, 24, 1);
const KV_READ = Uint8Array.of(10, 8, 10, 1, 107, 18, 1, 108, 24, 1);

const post = (url: string, body: BodyInit) =>
  fetch(url, { method: "POST", body, headers: { "content-type": "application/json" } });

/** Repeats a request until it is told to use another node, which must then take no time. */
async function expectTurnedAway(send: () => Promise<Response>): Promise<void> {
  await until(async () => (await (await send()).text()).includes("cut off"));
  const startMs = performance.now();
  const response = await send();
  assertEquals([response.status, response.headers.get("connection")], [503, "close"]);
  assertStringIncludes(await response.text(), "use another node");
  assert(performance.now() - startMs < 50);
}

export const HTTP_ROWS: readonly Row[] = [{
  name: "HTTP requests",
  applies: isCutOff,
  start: ({ urls: [url] }) =>
    Promise.resolve(async () => {
      await expectTurnedAway(() => fetch(`${url}/key/a`, { method: "PUT", body: "1" }));
      for (const path of ["/key/a", "/keys", "/keys?snapshot=new", "/watch?key=a"]) {
        await expectTurnedAway(() => fetch(url + path));
      }
      assertEquals((await fetch(`${url}/health/ready`)).status, 503);
    }),
}, {
  name: "HTTP stale reads and watches",
  applies: isCutOff,
  async start({ urls: [url], other }) {
    const { watchCursor } = await (await fetch(`${url}/keys?prefix=stale`)).json();
    await other.set("stale", "kept");
    const watch = (query: string) => fetch(`${url}/watch?key=stale&consistency=stale${query}`);
    let hasEnded = false;
    const follow = ({ body }: Response) => Array.fromAsync(body!).finally(() => hasEnded = true);
    follow(await watch(""));
    return async () => {
      await until(async () => (await (await fetch(`${url}/cluster`)).json()).cutOff);
      for (const path of ["/health/ready?stale", "/key/stale?consistency=stale"]) {
        assertEquals((await fetch(url + path)).status, 200);
      }
      follow(await watch(""));
      const resumed = (await watch(`&after=${watchCursor}`)).body!.getReader();
      await until(async () =>
        new TextDecoder().decode((await resumed.read()).value).includes("kept")
      );
      await sleep(3000);
      assert(!hasEnded, "a stale watch has ended");
    };
  },
}, {
  name: "HTTP watch",
  applies: responds,
  async start({ urls: [url], fault }) {
    const response = await fetch(`${url}/watch?prefix=http/`);
    const events = Array.fromAsync(response.body!, (chunk) => new TextDecoder().decode(chunk))
      .then((texts) => texts.join(""), String);
    return async () =>
      assertStringIncludes(await events, fault === "killed" ? "reset" : "use another node");
  },
}, {
  name: "HTTP lock waiter",
  applies: isCutOff,
  async start({ urls: [url], other }) {
    await other.lock("http");
    const waiting = post(
      `${url}/lock`,
      JSON.stringify({ name: "http", ttl: 60, wait: 50 }),
    );
    return async () => assertStringIncludes(await (await waiting).text(), "use another node");
  },
}, {
  name: "HTTP watch and requests behind a balancer",
  async start(scene) {
    const { watchCursor } = await (await fetch(`${scene.urls[0]}/keys?prefix=balanced`)).json();
    return async () => {
      const url = scene.urls[await awaitFailover(scene)];
      await until(async () =>
        (await fetch(`${url}/key/balanced`, { method: "PUT", body: "1" })).ok
      );
      const { body } = await fetch(`${url}/watch?key=balanced&after=${watchCursor}`);
      for await (const chunk of body!) if (new TextDecoder().decode(chunk).includes("put")) return;
      throw new Error("the watch has ended");
    };
  },
}, {
  name: "Deno KV behind a balancer",
  start: (scene) =>
    Promise.resolve(async () => {
      const url = `${scene.urls[await awaitFailover(scene)]}/kv/balanced`;
      const calls = { atomic_write: KV_WRITE, snapshot_read: KV_READ, watch: KV_WATCH };
      for (const [call, body] of Object.entries(calls)) {
        await until(async () => (await post(`${url}/${call}`, body)).ok);
      }
    }),
}, {
  name: "Deno KV",
  applies: responds,
  async start({ urls: [url], fault }) {
    await post(`${url}/kv/db`, JSON.stringify({ supportedVersions: [3] }));
    assertEquals((await post(`${url}/kv/db/atomic_write`, KV_WRITE)).status, 200);
    const watch = await post(`${url}/kv/db/watch`, KV_WATCH);
    assertEquals(watch.status, 200);
    const ended = Array.fromAsync(watch.body!).catch(() => {});
    return async () => {
      await ended;
      if (fault === "killed") return;
      await expectTurnedAway(() => post(`${url}/kv/db/watch`, KV_WATCH));
      await expectTurnedAway(() => post(`${url}/kv/db/atomic_write`, KV_WRITE));
      assertEquals((await post(`${url}/kv/db:eventual/snapshot_read`, KV_READ)).status, 200);
      assertEquals((await post(`${url}/kv/db:eventual/watch`, KV_WATCH)).status, 200);
    };
  },
}];
