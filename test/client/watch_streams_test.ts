// Tests of the control requests of multiplexed watch streams.

import { assertEquals } from "@std/assert";
import { WatchStreams } from "../../src/client/watches/watch_streams.ts";

Deno.test("closing a watch survives a connection that breaks during the response", async () => {
  const removed = Promise.withResolvers();
  let events;
  const progress = (name) =>
    events.enqueue(new TextEncoder().encode(`watch: ${name}\nevent: progress\ndata: {}\n\n`));
  const respond = (url, { method = "GET" }) => {
    const name = new URL(url).searchParams.get("name");
    if (method === "DELETE") {
      removed.resolve(name);
      const broken = new ReadableStream({ start: (body) => body.error(new Error("reset")) });
      return new Response(broken, { status: 404 });
    }
    const stream = method === "GET" ? new ReadableStream({ start: (body) => events = body }) : null;
    progress(name);
    const headers = { "pontoon-stream": "1" };
    return new Response(stream, { status: stream === null ? 204 : 200, headers });
  };
  const deadlines = { set() {}, cancel() {} };
  const streams = new WatchStreams((url, init) => Promise.resolve(respond(url, init)), deadlines);
  const node = { url: "http://localhost" };
  const { signal } = new AbortController();
  const [kept, closed] = ["a", "b"].map((key) =>
    streams.events(node, `key=${key}`, undefined, signal)
  );
  await kept.next();
  await closed.next();
  await closed.return();
  assertEquals(await removed.promise, "w2");
  // An unhandled rejection would fail the test here.
  await new Promise((resolve) => setTimeout(resolve, 0));
  progress("w1");
  assertEquals((await kept.next()).value.length, 1);
  await kept.return();
});
