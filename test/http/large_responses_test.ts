// Tests of backpressure for large responses (scans, batches and Deno KV lists): they are generated
// only as the client reads, and arrive intact.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { MessageWriter } from "../../src/kv_connect/protobuf.ts";
import { Api, BODY_IDLE_MS, rawRequest } from "./harness.ts";

const JSON_TYPE = { "content-type": "application/json" };
const VALUES = 60;
const VALUE = "v".repeat(100_000);

async function filled(prefix = "k"): Promise<Api> {
  const api = new Api();
  for (let i = 10; i < 10 + VALUES; i++) await api.put(`/key/${prefix}${i}`, i + VALUE);
  return api;
}

/**
 * Reads one chunk, pauses so that the node could read ahead, calls `between`, then reads the rest.
 */
async function inTwoGoes(response: Response, between: () => void): Promise<string> {
  const reader = response.body!.getReader();
  const decoder = new TextDecoder();
  let text = decoder.decode((await reader.read()).value, { stream: true });
  await new Promise((resolve) => setTimeout(resolve, 10));
  between();
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return text;
    text += decoder.decode(value, { stream: true });
  }
}

const numbers = (values: string[]) => values.map((value) => Number(value.slice(0, 2)));
const ALL = Array.from({ length: VALUES }, (_, i) => 10 + i);

Deno.test("a scan fetches pages only as the client reads", async () => {
  const api = await filled();
  const response = await api.app.fetch(rawRequest("GET", "/keys?limit=1000"));
  const text = await inTwoGoes(
    response,
    () => assert(api.node.pages.length < 4, "the scan read ahead of the client"),
  );
  const { keys, cursor } = JSON.parse(text);
  assertEquals(numbers(keys.map(({ value }) => value)), ALL);
  assertEquals(cursor, null);
});

Deno.test("a scan that fails midway ends with a cursor from which it can resume", async () => {
  const api = await filled();
  const response = await api.app.fetch(rawRequest("GET", "/keys?limit=1000"));
  const first = JSON.parse(
    await inTwoGoes(response, () => {
      api.node.nextFailure = { ok: false, code: "no-leader", outcome: "none", detail: "moved" };
    }),
  );
  assert(first.keys.length > 0 && first.keys.length < VALUES);
  const rest = (await api.get(`/keys?limit=1000&cursor=${first.cursor}`)).json;
  assertEquals(numbers([...first.keys, ...rest.keys].map(({ value }) => value)), ALL);
});

Deno.test("a batch reads large values only as the client reads", async () => {
  const api = await filled();
  let reads = 0;
  const { readMany } = api.node;
  api.node.readMany = (...given) => {
    reads++;
    return readMany.apply(api.node, given);
  };
  const operations = [
    ...ALL.map((i) => ({ op: "get", key: `k${i}` })),
    { op: "put", key: "k10", value: "new" },
    ...ALL.slice(1).map((i) => ({ op: "get", key: `k${i}` })),
  ];
  const body = JSON.stringify({ operations });
  const request = rawRequest("POST", "/batch", { body, headers: JSON_TYPE });
  let early = 0;
  const text = await inTwoGoes(await api.app.fetch(request), () => early = reads);
  const { results } = JSON.parse(text);
  assert(early < reads, `${early} of ${reads} reads ran before the client continued`);
  assertEquals(results[VALUES].revision, VALUES + 1);
  const values = results.toSpliced(VALUES, 1).map(({ record }) => record.value);
  assertEquals(numbers(values.slice(1)), [...ALL.slice(1), ...ALL.slice(1)]);
});

/** Builds the Deno KV Connect request that lists all entries of a database. */
function listRequest(limit: number, signal?: AbortSignal): Request {
  const range = new MessageWriter().latin1(1, "").latin1(2, "\xff").number(3, limit).take();
  return new Request("http://127.0.0.1:7001/kv/shop/snapshot_read", {
    method: "POST",
    body: new MessageWriter().bytes(1, range).take(),
    headers: { "x-denokv-version": "3" },
    signal,
  });
}

Deno.test("a streamed Deno KV list contains every value in order", async () => {
  const api = await filled("%7Bdeno/shop%7D:");
  const response = await api.app.fetch(listRequest(1000));
  const bytes = await response.bytes();
  assertEquals(response.status, 200);
  let at = 0;
  for (const i of ALL) {
    const found = String.fromCharCode(...bytes.subarray(at, at + 200)).indexOf(`${i}vvv`);
    assert(found >= 0, `value ${i} is missing`);
    at += found + VALUE.length;
  }
  assertEquals([...bytes.subarray(-4)], [0x20, 1, 0x40, 1]);
});

Deno.test("Deno KV watches hold response memory only while a frame is unread", async () => {
  const api = new Api();
  api.node.eventsOutage = () => new Promise(() => {}); // no events ever arrive
  const key = (i: number) => new MessageWriter().latin1(1, `k${i}`).take();
  const watch = new MessageWriter();
  for (let i = 0; i < 10; i++) watch.bytes(1, key(i));
  const body = watch.take();
  const headers = { "x-denokv-version": "3", "pontoon-timeout-ms": "100" };
  const readers: ReadableStreamDefaultReader[] = [];
  for (let i = 0; i < 250; i++) {
    const init = { method: "POST", body, headers };
    const requested = api.app.fetch(new Request("http://127.0.0.1:7001/kv/shop/watch", init));
    const isOver = new Promise<undefined>((resolve) => setTimeout(resolve, 1000));
    const response = await Promise.race([requested, isOver]);
    assertEquals(response?.status, 200, `watch ${i}`);
    readers.push(response!.body!.getReader());
    await readers[i].read();
    readers[i].read();
    await api.scheduler.runFor(1);
  }
  await Promise.all(readers.map((reader) => reader.cancel()));
});

Deno.test("the Deno KV frontend returns 408 for a stalled body and 413 for an oversized one", async () => {
  const api = new Api();
  const ask = (headers: HeadersInit) =>
    api.app.fetch(
      new Request("http://127.0.0.1:7001/kv/shop/atomic_write", {
        method: "POST",
        body: new ReadableStream({ start: (stream) => stream.enqueue(new Uint8Array(3)) }),
        headers,
      }),
    );
  const stalled = ask({ "content-length": "30000" });
  await api.scheduler.runFor(2 * BODY_IDLE_MS);
  assertEquals((await stalled).status, 408);
  assertEquals((await stalled).headers.get("connection"), "close");
  assertEquals((await ask({ "content-length": "3000000" })).status, 413);
});

Deno.test("a large value or transaction response is aborted if the client stops reading", async () => {
  const api = new Api();
  const value = "v".repeat(1_000_000);
  await api.put("/key/long", value);
  const body = JSON.stringify({ then: [{ op: "get", key: "long" }] });
  const requests = () => [
    rawRequest("GET", "/key/long?raw"),
    rawRequest("GET", "/key/long"),
    rawRequest("POST", "/txn", { body, headers: JSON_TYPE }),
  ];
  for (const request of requests()) {
    const response = await api.app.fetch(request);
    const reader = response.body!.getReader();
    assert((await reader.read()).value!.length < value.length, "the response was not chunked");
    await api.scheduler.runFor(32_000);
    await assertRejects(
      async () => {
        for (let done = false; !done;) ({ done } = await reader.read());
      },
      Error,
      "is not reading",
    );
  }
  for (const request of requests()) {
    const response = await api.app.fetch(request);
    const { length } = await response.text();
    assert(length >= value.length);
    assertEquals(response.headers.get("content-length") ?? `${length}`, `${length}`);
  }
  const tag = (await api.get("/key/long")).headers.get("etag")!;
  assertEquals((await api.get("/key/long", { "if-none-match": tag })).status, 304);
});
