// Checks the long-lived `POST /calls` stream over real sockets, and the fallback to separate
// requests.

import { assert, assertEquals } from "@std/assert";
import { until } from "../../scripts/support/wait.ts";
import { Level } from "../../src/base/levels.ts";
import { CallStream } from "../../src/client/calls/call_stream.ts";
import { connect } from "../../src/client/mod.ts";
import { Api } from "../http/harness.ts";

/** Starts a node on a free port. `open` handles streaming requests. */
function serve(open: (request: Request, api: Api) => Response | Promise<Response>) {
  const api = new Api();
  api.node.level = Level.Calls;
  const seen = { open: 0, lines: 0 };
  const options = { port: 0, hostname: "127.0.0.1", onListen() {} };
  const server: Deno.HttpServer<Deno.NetAddr> = Deno.serve(options, async (request) => {
    const { pathname } = new URL(request.url);
    if (pathname === "/cluster") {
      const { port } = server.addr;
      const view = api.node.cluster();
      const members = view.members.map((one) => ({ ...one, http: `127.0.0.1:${port}` }));
      return Response.json({ ...view, members });
    }
    if (pathname !== "/calls") return await api.app.fetch(request);
    const isOpen = request.headers.get("content-length") === null;
    seen[isOpen ? "open" : "lines"]++;
    return await (isOpen ? open(request, api) : api.app.fetch(request));
  });
  return { api, seen, server, url: `http://127.0.0.1:${server.addr.port}` };
}

/** Repeats `call` until it needs no separate request, as the stream has passed its check. */
function untilStreaming(seen: { lines: number }, call: () => Promise<unknown>) {
  return until("a call uses the stream", 30_000, async () => {
    const before = seen.lines;
    await call();
    return seen.lines === before;
  });
}

Deno.test("calls use the stream once the node accepts it, and fall back when it is lost", async () => {
  const bodies: ReadableStream[] = [];
  const { api, seen, server, url } = serve(async (request) => {
    const response = await api.app.fetch(request);
    bodies.push(response.body!);
    return response;
  });
  const kv = await connect(url);
  const call = (i: number) => kv.set(`k${i}`, i).then(() => kv.get(`k${i}`));
  let i = 0;
  while (seen.open === 0) await call(i++);
  await untilStreaming(seen, () => call(i++));
  const before = seen.lines;
  for (const end = i + 20; i < end; i++) assertEquals((await call(i)).value, i);
  assertEquals([seen.lines, seen.open], [before, 1]);
  // Simulate a restart of the node.
  for (const stop of api.node.stopListeners) stop();
  await new Promise((resolve) => setTimeout(resolve, 50));
  for (const end = i + 5; i < end; i++) assertEquals((await call(i)).value, i);
  assert(seen.lines > before);
  await kv.close();
  await server.shutdown();
});

Deno.test("calls use separate requests if a proxy buffers the stream or responds to it", async () => {
  const held = Promise.withResolvers<Response>();
  for (
    const response of [() => held.promise, () => new Response("<html>\n"), () => new Response()]
  ) {
    const { seen, server, url } = serve(response);
    const kv = await connect(url);
    for (let i = 0; i < 10; i++) assertEquals((await kv.set(`k${i}`, i)).ok, true);
    assertEquals([seen.open, seen.lines], [1, 10]);
    await kv.close();
    held.resolve(new Response());
    await server.shutdown();
  }
});

Deno.test("calls avoid a stream that is accepted but then withholds its responses", async () => {
  const { seen, server, url } = serve((request) => {
    const greeting = new TextEncoder().encode('{"line":0,"answers":[]}\n');
    const silence = new TransformStream({ start: (out) => out.enqueue(greeting), transform() {} });
    return new Response(request.body!.pipeThrough(silence));
  });
  const kv = await connect(url);
  let calls = 0;
  while (seen.open === 0 || calls < 30) await kv.set("k", calls++);
  assertEquals(seen.lines, calls);
  await kv.close();
  await server.shutdown();
});

Deno.test("a fetch that is wrapped after the stream has opened sees every later call", async () => {
  const { seen, server, url } = serve((request, api) => api.app.fetch(request));
  const kv = await connect(url);
  await untilStreaming(seen, () => kv.get("k"));
  const builtIn = fetch;
  let count = 0;
  globalThis.fetch = (input, init) => {
    if (input === `${url}/calls`) count++;
    return builtIn(input, init);
  };
  try {
    for (let i = 0; i < 10; i++) await kv.get("k");
  } finally {
    globalThis.fetch = builtIn;
  }
  assertEquals(count, 10);
  await kv.close();
  await server.shutdown();
});

/**
 * Starts a server that accepts one connection and sends `response` byte by byte. `received` returns
 * its input.
 */
function trickle(response: string) {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  let received = "";
  const done = (async () => {
    const connection = await listener.accept();
    connection.setNoDelay();
    const read = async () => {
      const decoder = new TextDecoder();
      for await (const piece of connection.readable) received += decoder.decode(piece);
    };
    const reading = read().catch(() => {});
    const writer = connection.writable.getWriter();
    for (const byte of new TextEncoder().encode(response)) await writer.write(Uint8Array.of(byte));
    await reading;
    listener.close();
  })();
  return { url: `http://127.0.0.1:${listener.addr.port}/calls`, done, received: () => received };
}

const chunk = (text: string) =>
  `${new TextEncoder().encode(text).length.toString(16)}\r\n${text}\r\n`;

Deno.test("the stream parses responses that are split at any byte", async () => {
  const head = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nx: y\r\n\r\n";
  const line = '{"line":1,"answers":[[0,200,7,{"value":"日本 é"}]]}\n';
  const server = trickle(
    head + chunk('{"line":0,"answers":[]}\n') + chunk(line.slice(0, 40)) + chunk(line.slice(40)),
  );
  const open = new CallStream(server.url, "Bearer t", performance.now());
  const response = Promise.withResolvers<unknown>();
  open.carry('"calls":["ü"]}', 1, {
    onResponse: (responses) => response.resolve(responses),
    refused: response.reject,
    lost: response.reject,
  });
  assertEquals(await response.promise, [[0, 200, 7, { value: "日本 é" }]]);
  await open.close();
  await server.done;
  const [sentHead, size, sentLine] = server.received().split(/\r\n\r\n|\r\n(?=\{)/);
  assert(sentHead.startsWith("POST /calls HTTP/1.1\r\n"));
  assert(sentHead.includes("authorization: Bearer t\r\n"));
  assertEquals(sentLine, '{"line":1,"calls":["ü"]}\n\r\n');
  assertEquals(Number.parseInt(size, 16), new TextEncoder().encode(sentLine).length - 2);
});

Deno.test("the stream closes on an invalid or finished response", async () => {
  const chunked = "Transfer-Encoding: chunked\r\n\r\n";
  const greeting = chunk('{"line":0,"answers":[]}\n');
  for (
    const [response, reason] of [
      [`HTTP/1.1 401 Unauthorized\r\n${chunked}${greeting}`, "response is not a chunked 200"],
      ["HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello", "response is not a chunked 200"],
      [`HTTP/1.1 200 OK\r\n${chunked}<html>\r\n`, "invalid chunk size"],
      [`HTTP/1.1 200 OK\r\n${chunked}${greeting}0\r\n\r\n`, "closed the connection"],
    ]
  ) {
    const server = trickle(response);
    const open = new CallStream(server.url, undefined, performance.now());
    const lost = Promise.withResolvers<unknown>();
    open.carry('"calls":[1]}', 1, { onResponse() {}, refused() {}, lost: lost.resolve });
    assert(String(await lost.promise).includes(reason), reason);
    assertEquals(open.isReady, false);
    await open.close();
    await server.done.catch(() => {});
  }
});
