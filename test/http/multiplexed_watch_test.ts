// Tests of multiplexed watch streams: adding and removing watches, backpressure and authorization.

import { assertEquals, assertRejects } from "@std/assert";
import { isRequestWithin } from "../../src/http/access/permissions.ts";
import { ROUTES } from "../../src/http/routes.ts";
import { MultiplexedStream } from "../../src/http/watch/multiplexed_stream.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { Api, assertProblem, rawRequest } from "./harness.ts";

/** Returns an API with seeded stream IDs, and a function that calls `/watch`. */
function withStreams() {
  const api = new Api(new SeededRandom(1));
  return {
    api,
    app: api.app,
    call: (method: string, query: string) => api.call(method, `/watch?${query}`),
  };
}

interface Told {
  readonly watch: string;
  readonly event: string;
  readonly key?: string;
}

/** Parses the events of a multiplexed stream, each with the name of its watch. */
class Reader {
  readonly #reader;
  #text = "";

  constructor(response: Response) {
    this.#reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  }

  /** Returns the next `count` events, skipping progress events. */
  async next(count: number): Promise<Told[]> {
    const reported: Told[] = [];
    while (reported.length < count) {
      const end = this.#text.indexOf("\n\n");
      if (end < 0) {
        const { value, done } = await this.#reader.read();
        if (done) break;
        this.#text += value;
        continue;
      }
      const block = this.#text.slice(0, end);
      this.#text = this.#text.slice(end + 2);
      const [, watch, event, data] = /^watch: (\S+)\nevent: (\S+)\nid: \S+\ndata: (.*)$/.exec(
        block,
      )!;
      const { key } = JSON.parse(data);
      if (event !== "progress") {
        reported.push({ watch, event, ...(key === undefined ? {} : { key }) });
      }
    }
    return reported;
  }

  cancel(): Promise<void> {
    return this.#reader.cancel();
  }
}

Deno.test("watches can be added to and removed from a stream, which ends with the last one", async () => {
  const { api, app, call } = withStreams();
  const response = await app.fetch(rawRequest("GET", "/watch?prefix=a&name=one"));
  const stream = response.headers.get("pontoon-stream")!;
  const reader = new Reader(response);
  const { watchCursor } = (await api.get("/keys")).json;
  await api.put("/key/b1", "before it is watched");
  assertEquals(
    (await call("POST", `stream=${stream}&name=two&prefix=b&after=${watchCursor}`)).status,
    204,
  );
  assertEquals(await reader.next(1), [{ watch: "two", event: "put", key: "b1" }]);
  await api.put("/key/a1", "x");
  await api.put("/key/c1", "nobody watches it");
  assertEquals(await reader.next(1), [{ watch: "one", event: "put", key: "a1" }]);
  assertEquals((await call("DELETE", `stream=${stream}&name=one`)).status, 204);
  await api.put("/key/a2", "x");
  await api.put("/key/b2", "x");
  assertEquals(await reader.next(1), [{ watch: "two", event: "put", key: "b2" }]);
  assertEquals((await call("DELETE", `stream=${stream}&name=two`)).status, 204);
  assertEquals(await reader.next(1), [], "the stream has ended");
  assertProblem(await call("POST", `stream=${stream}&name=three&prefix=`), "not-found", "stream");
});

Deno.test("an invalid watch is rejected without affecting the stream's other watches", async () => {
  const { api, app, call } = withStreams();
  const response = await app.fetch(rawRequest("GET", "/watch?prefix=a&name=one"));
  const stream = response.headers.get("pontoon-stream")!;
  const reader = new Reader(response);
  assertProblem(
    await call("POST", `stream=${stream}&name=one&prefix=b`),
    "invalid-parameter",
    "one",
  );
  assertProblem(await call("POST", `stream=${stream}&name=a.b&prefix=b`), "invalid-parameter");
  assertProblem(await call("POST", `stream=${stream}&prefix=b`), "invalid-parameter", "name");
  assertProblem(await call("POST", `stream=${stream}&name=two`), "invalid-parameter", "prefix");
  assertProblem(await call("POST", `stream=${stream}&name=two&prefix=b&after=x`), "invalid-cursor");
  assertProblem(await call("POST", `stream=0&name=two&prefix=b`), "not-found");
  await api.put("/key/a1", "x");
  assertEquals(await reader.next(1), [{ watch: "one", event: "put", key: "a1" }]);
  await reader.cancel();
  assertProblem(await call("DELETE", `stream=${stream}&name=one`), "not-found");
});

Deno.test("a slow client receives every event of each watch in order", async () => {
  const { api, app, call } = withStreams();
  const response = await app.fetch(rawRequest("GET", "/watch?prefix=a&name=one"));
  const stream = response.headers.get("pontoon-stream")!;
  await call("POST", `stream=${stream}&name=two&prefix=`);
  const large = "x".repeat(50_000);
  for (let i = 0; i < 20; i++) await api.put(`/key/a${i}`, large);
  const reader = new Reader(response);
  const reported = await reader.next(40);
  for (const name of ["one", "two"]) {
    const keys = reported.filter(({ watch }) => watch === name).map(({ key }) => key);
    assertEquals(keys, Array.from({ length: 20 }, (_, i) => `a${i}`));
  }
  await reader.cancel();
});

for (const way of ["disconnects", "removes the watch"]) {
  Deno.test(`a client that ${way} while events are pending does not block the event loop`, async () => {
    const worker = new Worker(new URL("./shared_watch_client.ts", import.meta.url), {
      type: "module",
    });
    let timer;
    const reported = await new Promise((resolve) => {
      worker.onmessage = ({ data }) => resolve(data);
      timer = setTimeout(resolve, 5_000, "blocked");
      worker.postMessage(way);
    });
    clearTimeout(timer);
    worker.terminate();
    assertEquals(reported, "responsive");
  });
}

Deno.test("a token can add watches only for its own keys, and needs no prefix to remove one", () => {
  const routeFor = (method: string, path: string) =>
    ROUTES.find((route) => route.method === method && route.path === path);
  const within = (method: string, query: string) =>
    isRequestWithin(["user/"], routeFor(method, "/watch")!, "/watch", `stream=1&name=2${query}`);
  assertEquals(routeFor("POST", "/watch")?.role, "read");
  assertEquals(within("POST", "&prefix=user/7"), true);
  assertEquals(within("POST", "&prefix=other/"), false);
  assertEquals(within("POST", ""), false);
  assertEquals(within("DELETE", ""), true);
});

Deno.test("a stream is aborted if one of its watches is, so that the client resumes that watch", async () => {
  const cancelled = [];
  const shared = new MultiplexedStream(() => cancelled.push("stream"));
  shared.add("healthy", {
    stream: new ReadableStream({ cancel: () => void cancelled.push("healthy") }),
  });
  shared.add("stalled", {
    stream: new ReadableStream({ pull: (one) => one.error(new Error("stalled")) }),
  });
  await assertRejects(() => shared.stream.getReader().read(), Error, "stalled");
  assertEquals(cancelled.sort(), ["healthy", "stream"]);
});

// An unhandled rejection fails the tests below, and would end a node.

/** Returns a watch that was aborted for its backlog. */
function abortedWatch() {
  return { stream: new ReadableStream({ start: (one) => one.error(new Error("stalled")) }) };
}

Deno.test("an aborted watch can be added to a stream that has ended", async () => {
  let ends = 0;
  const shared = new MultiplexedStream(() => ends++);
  await shared.stream.cancel();
  shared.add("late", abortedWatch());
  await new Promise((resolve) => setTimeout(resolve, 0));
  assertEquals([shared.has("late"), ends], [false, 1]);
});

Deno.test("a watch can be removed just after it was aborted", async () => {
  const shared = new MultiplexedStream(() => {});
  shared.add("stalled", abortedWatch());
  shared.remove("stalled");
  await assertRejects(() => shared.stream.getReader().read(), Error, "stalled");
  await new Promise((resolve) => setTimeout(resolve, 0));
});

Deno.test("a watch that is removed while its client reads nothing frees its name", async () => {
  let ends = 0;
  const shared = new MultiplexedStream(() => ends++);
  const stream = new ReadableStream({ pull: (one) => one.enqueue(new Uint8Array(65_536)) });
  shared.add("blocked", { stream });
  await new Promise((resolve) => setTimeout(resolve, 0));
  shared.remove("blocked");
  await new Promise((resolve) => setTimeout(resolve, 0));
  assertEquals([shared.has("blocked"), ends], [false, 1]);
});
