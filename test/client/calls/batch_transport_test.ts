// Checks when a batch uses a node's stream or a separate request, and when a stream is reopened.

import { assert, assertEquals } from "@std/assert";
import { BatchTransport } from "../../../src/client/calls/batch_transport.ts";
import { BATCHES_BEFORE_STREAM } from "../../../src/client/limits.ts";
import { FakeRuntime, flush } from "../fake_runtime.ts";
import { observe, settle } from "../stubs.ts";

const NODE = "http://a.test";
const IGNORE = { onResponse() {}, refused() {}, lost() {} };

function setUp(runtime, overrides = {}) {
  const sockets = runtime.useSockets();
  /** Functions that resolve the separate requests. */
  const requests = [];
  const deps = {
    fetch: () => new Promise((resolve) => requests.push(resolve)),
    isPlain: true,
    isMember: () => true,
    authorization: () => undefined,
    ...overrides,
  };
  const transport = new BatchTransport(deps);
  /** Sends a batch, and returns the way that it took. */
  const send = (url = NODE) => {
    const before = requests.length;
    transport.send(url, '"calls":[]}', 1, IGNORE).abandon(false);
    return requests.length > before ? "fetch" : "stream";
  };
  const open = (url = NODE) => {
    for (let i = 0; i <= BATCHES_BEFORE_STREAM; i++) send(url);
    return sockets.at(-1);
  };
  /** Sends a batch at `atMs`, and returns whether that opened a stream. */
  const opensAt = (atMs) => {
    const before = sockets.length;
    runtime.nowMs = atMs;
    send();
    return sockets.length > before;
  };
  return { transport, deps, sockets, requests, send, open, opensAt };
}

function passCheck(socket) {
  socket.accept();
  socket.answerPings(3);
  return socket;
}

/** Sends a batch of two calls as a separate request, and records what its receiver learns. */
function sendSeparately(respond) {
  const events = [];
  const sent = {};
  const fetch = (url, init) => {
    Object.assign(sent, { url, ...init });
    return Promise.resolve().then(respond);
  };
  const handle = new BatchTransport({ fetch, isPlain: false }).send(NODE, '"calls":[1,2]}', 2, {
    onResponse: (answers, line) => events.push([answers, line]),
    refused: ({ status, text }) => events.push(`refused: ${status} ${text}`),
    lost: (error) => events.push(`lost: ${error.name}`),
  });
  return { events, sent, handle };
}

Deno.test("no stream is opened for a custom fetch, a foreign address or an invalid token", () => {
  const cases = [{ isPlain: false }, { isMember: () => false }, { authorization: () => "a\nb" }];
  for (const overrides of cases) {
    using runtime = new FakeRuntime();
    const { send, open } = setUp(runtime, overrides);
    assertEquals([open(), send()], [undefined, "fetch"]);
  }
});

Deno.test("no stream is opened where I/O belongs to a request", () => {
  using runtime = new FakeRuntime();
  runtime.scopeToRequests();
  assertEquals(setUp(runtime).open(), undefined);
});

Deno.test("a new token closes the stream, and later gets its own stream", () => {
  using runtime = new FakeRuntime();
  const { deps, send, open, opensAt, sockets } = setUp(runtime, { authorization: () => "old" });
  passCheck(open());
  deps.authorization = () => "new";
  assertEquals([send(), sockets[0].isDestroyed], ["fetch", true]);
  assert(opensAt(3_600_000));
  assert(passCheck(sockets[1]).written[0].includes("authorization: new\r\n"));
  assertEquals(send(), "stream");
});

Deno.test("close() resolves when the streams to all nodes are closed", async () => {
  using runtime = new FakeRuntime();
  const { transport, send, open } = setUp(runtime);
  const [a, b] = [open(), open("http://b.test")];
  send("http://c.test");
  const closing = observe(transport.close());
  a.emit("close");
  await flush();
  assertEquals([b.isDestroyed, closing.isDone], [true, false]);
  b.emit("close");
  await flush();
  assertEquals(closing, { isDone: true, value: undefined });
});

Deno.test("a batch whose response lacks a result is lost, and its request is aborted", async () => {
  for (const count of [1, 2]) {
    const events: string[] = [];
    let signal: AbortSignal | undefined;
    const fetch = (_url: string, init: RequestInit) => {
      signal = init.signal!;
      return Promise.resolve(new Response('{"answers":[[0]]}\n'));
    };
    const handle = new BatchTransport({ fetch, isPlain: false } as never).send("a", "}", count, {
      onResponse: () => events.push("response"),
      refused: () => events.push("refused"),
      lost: () => events.push("lost"),
    });
    await settle();
    handle.abandon(false);
    const expected = count === 1 ? [["response"], false] : [["response", "lost"], true];
    assertEquals([events, signal?.aborted], expected);
  }
});

Deno.test("a separate request delivers each line of its response as it arrives", async () => {
  let body;
  const stream = new ReadableStream({ start: (controller) => body = controller });
  const { events, sent, handle } = sendSeparately(() => new Response(stream));
  const lines = ['{"answers":[[1]]}', '{"answers":[[0]]}'];
  body.enqueue(new TextEncoder().encode(`${lines[0]}\n`));
  await flush();
  assertEquals(events, [[[[1]], lines[0]]]);
  body.enqueue(new TextEncoder().encode(`${lines[1]}\n`));
  body.close();
  await flush();
  handle.abandon(false);
  assertEquals(events.slice(1), [[[[0]], lines[1]]]);
  assertEquals(
    { ...sent, signal: sent.signal.aborted },
    {
      url: `${NODE}/calls`,
      method: "POST",
      headers: { "content-type": "application/json" },
      body: '{"calls":[1,2]}',
      signal: false,
    },
  );
});

Deno.test("a separate request reports a rejection, a failure and a malformed body", async () => {
  const cases = [
    [() => new Response("no", { status: 401 }), "refused: 401 no"],
    [() => Promise.reject(new TypeError("reset")), "lost: TypeError"],
    [() => new Response("<html>\n"), "lost: SyntaxError"],
  ];
  for (const [respond, expected] of cases) {
    const { events } = sendSeparately(respond);
    await flush();
    assertEquals(events, [expected]);
  }
});

Deno.test("the delay after a slow stream doubles, and starts anew after a good minute", () => {
  using runtime = new FakeRuntime();
  const { sockets, open, opensAt } = setUp(runtime);
  /** Lets the stream's pings go unanswered, and returns the time until the next stream opens. */
  const measureDelayMs = () => {
    sockets.at(-1).accept();
    const failedMs = runtime.nowMs + 3000;
    for (let atMs = failedMs; !opensAt(atMs); atMs += 500);
    return runtime.nowMs - failedMs;
  };
  open();
  const [first, second] = [measureDelayMs(), measureDelayMs()];
  // An idle stream is replaced without any delay.
  passCheck(sockets.at(-1));
  assert(opensAt(runtime.nowMs + 120_000));
  assertEquals([second, measureDelayMs()], [2 * first, first]);
});
