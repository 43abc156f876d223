// Tests that a waiting call of `POST /calls` ends when the client of the batch disconnects.

import { assertEquals } from "@std/assert";
import { utf8Bytes } from "../../src/base/bytes.ts";
import { AccessControl, TokenTable } from "../../src/http/access/mod.ts";
import { NodeDigest } from "../../src/platform/deno/mod.ts";
import { Api } from "./harness.ts";

const digest = new NodeDigest();
const JSON_BODY = { "content-type": "application/json" };
const LOCK = { name: "n", ttl: 60, wait: 50 };

function toCall(path: string, document: unknown): unknown[] {
  return ["POST", path, 55_000, 0, 0, JSON.stringify(document), JSON_BODY];
}

/** Creates an API whose lock is held. `limits` are those of its token, if it requires one. */
async function startWithHolder(limits: object | undefined) {
  const api = new Api();
  const sha256 = digest.sha256(utf8Bytes("secret")).toHex();
  const tokens = limits && TokenTable.parse(
    JSON.stringify({ tokens: [{ name: "a", sha256, roles: ["read", "write"], ...limits }] }),
  );
  const policy = { tokens: () => tokens, hosts: [], corsOrigins: [] };
  const { clock, log } = api;
  const app = api.appWith(new AccessControl({ policy, clock, digest, log, onRefused: () => {} }));
  const post = async (path: string, document: unknown, signal?: AbortSignal) => {
    const body = utf8Bytes(JSON.stringify(document));
    const length = String(body.length);
    const headers = { ...JSON_BODY, authorization: "Bearer secret", "content-length": length };
    const init = { method: "POST", headers, body, signal };
    const response = await app.fetch(new Request(`http://127.0.0.1:7001${path}`, init));
    return { status: response.status, text: await response.text() };
  };
  assertEquals((await post("/lock", { ...LOCK, wait: 0 })).status, 200);
  return { api, app, post };
}

const WAITER = toCall("/lock", LOCK);
const BATCHES = {
  "alone in its batch": [WAITER],
  "next to a finished call": [WAITER, ["GET", "/key/a", 1000]],
  "in a nested batch": [toCall("/calls", { calls: [WAITER] })],
};
const TOKENS = {
  "without tokens": undefined,
  "with a token": {},
  "with a limited token": { concurrency: 3, prefixes: ["n", "a"] },
};

for (const [access, limits] of Object.entries(TOKENS)) {
  for (const [place, calls] of Object.entries(BATCHES)) {
    Deno.test(`a lock waiter ${place} leaves when its client disconnects, ${access}`, async () => {
      const { api, post } = await startWithHolder(limits);
      const { scheduler, node: { store } } = api;
      const [leaving, staying] = [new AbortController(), new AbortController()];
      const abandoned = post("/calls", { calls }, leaving.signal);
      await scheduler.runUntil("the first waiter queues", 1000, () => store.size === 2);
      const next = post("/calls", { calls: [WAITER] }, staying.signal);
      await scheduler.runUntil("the second waiter queues", 1000, () => store.size === 3);
      await scheduler.runFor(100);
      leaving.abort();
      await scheduler.settle(abandoned, 1000);
      assertEquals(store.size, 2);
      await post("/lock/release", { name: "n", token: 1 });
      const [[, status, , { token }]] =
        JSON.parse((await scheduler.settle(next, 1000)).text).answers;
      assertEquals([status, token], [200, 3]);
    });
  }
}

Deno.test("a call cannot pass the value size limit by understating its length", async () => {
  const { api, post } = await startWithHolder(undefined);
  api.node.valueSizeBytesMax = 10;
  const put = (value: string) => ["PUT", "/key/a", 1000, 0, 0, value, { "content-length": "1" }];
  for (const [value, status] of [["ü".repeat(5), 201], ["ü".repeat(5) + "x", 413]] as const) {
    const { text } = await post("/calls", { calls: [put(value)] });
    assertEquals(JSON.parse(text).answers[0][1], status);
  }
});

/** Sends a waiter and a read. The connection ends in ways that the request's signal misses. */
async function connect(
  { api, app }: Awaited<ReturnType<typeof startWithHolder>>,
  isChunked: boolean,
) {
  const bytes = utf8Bytes(`${JSON.stringify({ calls: BATCHES["next to a finished call"] })}\n`);
  let sender!: ReadableStreamDefaultController<Uint8Array>;
  const body = new ReadableStream({ start: (controller) => (sender = controller).enqueue(bytes) });
  const headers = new Headers({ ...JSON_BODY, authorization: "Bearer secret" });
  if (!isChunked) {
    headers.set("content-length", String(bytes.length));
    sender.close();
  }
  const request = new Request("http://127.0.0.1:7001/calls", { method: "POST", headers, body });
  return { sender, response: await api.scheduler.settle(Promise.resolve(app.fetch(request))) };
}

const ENDINGS = [
  { ending: "chunked request breaks", isChunked: true, cancels: false },
  { ending: "response to a chunked request is cancelled", isChunked: true, cancels: true },
  { ending: "response to a single batch is cancelled", isChunked: false, cancels: true },
];

for (const [access, limits] of Object.entries(TOKENS)) {
  for (const { ending, isChunked, cancels } of ENDINGS) {
    Deno.test(`a queued or queueing lock waiter leaves when the ${ending}, ${access}`, async () => {
      for (const isQueued of [true, false]) {
        const server = await startWithHolder(limits);
        const { scheduler, node } = server.api;
        const write = node.write.bind(node);
        const commit = Promise.withResolvers<void>();
        node.write = (...args) => commit.promise.then(() => write(...args));
        if (isQueued) commit.resolve();
        const { sender, response } = await connect(server, isChunked);
        await scheduler.runFor(100);
        assertEquals(node.store.size, isQueued ? 2 : 1);
        if (cancels) await response.body!.cancel();
        else sender.error(new Error("connection reset"));
        await scheduler.runFor(100);
        commit.resolve();
        await scheduler.runFor(100);
        const kinds = node.writes.map(({ command }) =>
          command.kind === "txn" && command.then[0].kind
        );
        assertEquals([kinds.at(-1), node.store.size], ["drop", 1], `queued: ${isQueued}`);
        assertEquals(server.api.logged, []);
      }
    });
  }
}

Deno.test("a lock waiter keeps its place when its chunked request ends normally", async () => {
  const server = await startWithHolder(undefined);
  const { scheduler } = server.api;
  const { sender, response } = await connect(server, true);
  const text = response.text();
  sender.close();
  await scheduler.runFor(100);
  await server.post("/lock/release", { name: "n", token: 1 });
  const last = (await scheduler.settle(text, 1000)).trimEnd().split("\n").at(-1)!;
  assertEquals(JSON.parse(last).answers[0].slice(0, 2), [0, 200]);
});
