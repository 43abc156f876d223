// Tests of reading request bodies: size limits, idle timeouts and disconnects.

import { assert, assertEquals } from "@std/assert";
import { Api, assertProblem, BODY_IDLE_MS, rawRequest, readResponse } from "./harness.ts";

const CHUNK_BYTES = 1024;

/** An endless body that counts the chunks read from it. */
class EndlessBody {
  chunksSent = 0;
  cancelled = false;
  readonly stream = new ReadableStream<Uint8Array>(
    {
      pull: (controller) => {
        this.chunksSent++;
        controller.enqueue(new Uint8Array(CHUNK_BYTES));
      },
      cancel: () => {
        this.cancelled = true;
      },
    },
    { highWaterMark: 0 },
  );
}

/** Returns a body stream that the test writes to. */
function fedBody() {
  let controller!: ReadableStreamDefaultController<Uint8Array>;
  const stream = new ReadableStream<Uint8Array>({
    start: (given) => {
      controller = given;
    },
  });
  return { stream, controller };
}

Deno.test("a Content-Length above the limit is rejected before the body is read", async () => {
  const api = new Api();
  api.node.valueSizeBytesMax = 10 * CHUNK_BYTES;
  const body = new EndlessBody();
  const response = await api.call("PUT", "/key/a", {
    body: body.stream,
    headers: { "content-length": String(10 * CHUNK_BYTES + 1) },
  });
  assertProblem(response, "value-too-large", String(10 * CHUNK_BYTES));
  assertEquals([response.status, body.chunksSent], [413, 0]);
});

Deno.test("an endless body is read at most one chunk past the limit", async () => {
  const api = new Api();
  api.node.valueSizeBytesMax = 10 * CHUNK_BYTES;
  const body = new EndlessBody();
  const response = await api.call("PUT", "/key/a", { body: body.stream });
  assertProblem(response, "value-too-large");
  assertEquals([response.status, body.chunksSent, body.cancelled], [413, 11, true]);
  assertEquals(api.node.writes.length, 0);
});

Deno.test("a value of exactly the limit is accepted, with or without Content-Length", async () => {
  for (const sizeBytes of [0, 1, 1000, 64 * 1024, 64 * 1024 + 1, 1024 * 1024]) {
    const value = new Uint8Array(sizeBytes).fill(7);
    for (const declared of [true, false]) {
      const api = new Api();
      api.node.valueSizeBytesMax = sizeBytes;
      const headers: HeadersInit = declared ? { "content-length": String(sizeBytes) } : {};
      assertEquals((await api.put("/key/a", value, headers)).status, 201);
      const [{ command }] = api.node.writes;
      assert(command.kind === "put");
      assertEquals(command.value, value);
      api.node.valueSizeBytesMax = sizeBytes - 1;
      const rejected = await api.put("/key/a", value, headers);
      assertEquals([sizeBytes, rejected.status], [sizeBytes, 413]);
    }
  }
});

Deno.test("a put without a body stores an empty value", async () => {
  const api = new Api();
  assertEquals((await api.call("PUT", "/key/a")).status, 201);
  assertEquals((await api.get("/key/a")).json.value, "");
});

Deno.test("Content-Encoding is rejected", async () => {
  const api = new Api();
  for (const coding of ["gzip", "br", "deflate, gzip"]) {
    const response = await api.put("/key/a", "v", { "content-encoding": coding });
    assertProblem(response, "unsupported-media-type", coding);
    assertEquals(response.status, 415);
  }
  assertEquals((await api.put("/key/a", "v", { "content-encoding": "identity" })).status, 201);
});

Deno.test("a stalled body gets 408 after the idle timeout", async () => {
  for (const declared of [true, false]) {
    const api = new Api();
    const { stream, controller } = fedBody();
    const headers: HeadersInit = declared ? { "content-length": "100" } : {};
    const responded = Promise.resolve(
      api.app.fetch(rawRequest("PUT", "/key/a", { body: stream, headers })),
    );
    controller.enqueue(new Uint8Array(3));
    let settled = false;
    responded.then(() => settled = true);
    await api.scheduler.runFor(BODY_IDLE_MS - 1);
    assertEquals(settled, false);
    const response = await readResponse(await api.scheduler.settle(responded, BODY_IDLE_MS));
    assertProblem(response, "body-timeout");
    assertEquals([response.status, response.json.outcome], [408, "none"]);
    assertEquals(response.headers.get("connection"), "close");
    assertEquals(api.node.writes.length, 0);
  }
});

Deno.test("a slow body is accepted as long as it makes progress", async () => {
  const api = new Api();
  const { stream, controller } = fedBody();
  const responded = Promise.resolve(api.app.fetch(rawRequest("PUT", "/key/a", { body: stream })));
  for (let i = 0; i < 20; i++) {
    controller.enqueue(new Uint8Array([65 + i]));
    await api.scheduler.runFor(BODY_IDLE_MS * 0.7);
  }
  controller.close();
  const response = await readResponse(await api.scheduler.settle(responded));
  assertEquals(response.status, 201);
  assertEquals((await api.get("/key/a")).json.value, "ABCDEFGHIJKLMNOPQRST");
});

Deno.test("an interrupted body gets 400 and is not logged as an error", async () => {
  for (const headers of [{ "content-length": "100" }, {}] as HeadersInit[]) {
    const api = new Api();
    const { stream, controller } = fedBody();
    const responded = api.app.fetch(rawRequest("PUT", "/key/a", { body: stream, headers }));
    controller.enqueue(new Uint8Array(3));
    controller.error(new Error("connection reset"));
    const response = await readResponse(await responded);
    assertProblem(response, "body-incomplete", "connection reset");
    assertEquals([response.status, response.json.outcome], [400, "none"]);
    assertEquals(api.logged, []);
    assertEquals(api.node.writes.length, 0);
  }
});
