// Checks what a connection error proves about a write, and when `fetch` may resend a request.

import { assert, assertEquals, assertRejects } from "@std/assert";
import {
  createTransport,
  NeverSent,
  rootCauseMessage,
  wasNeverSent,
  withoutResends,
} from "../../../src/client/calls/connect_errors.ts";
import { FakeRuntime } from "../fake_runtime.ts";

const DENO_REFUSED = "error sending request: client error (Connect): refused";

Deno.test("only a failure to connect proves that a request was never sent", () => {
  const failure = (fields: object) => Object.assign(new Error("failed"), fields);
  const refused = failure({ syscall: "connect" });
  const reset = failure({ syscall: "read" });
  const unsent = [
    new NeverSent("queued"),
    failure({ cause: refused }),
    failure({ syscall: "getaddrinfo" }),
    failure({ code: "UND_ERR_CONNECT_TIMEOUT" }),
    new Error("bad port"),
    new AggregateError([refused, refused]),
  ];
  for (const error of unsent) assert(wasNeverSent(error));
  for (const error of [reset, "bad port", new AggregateError([refused, reset])]) {
    assert(!wasNeverSent(error));
  }
  const errors = ["text", new RangeError(), new Error("outer", { cause: reset })];
  assertEquals(errors.map(rootCauseMessage), ["text", "RangeError", "failed"]);
});

Deno.test("Deno's failure to connect marks a write as never sent, and other errors do not", async () => {
  const cases = [
    [new TypeError(DENO_REFUSED), true],
    [new TypeError("fetch failed", { cause: new Error(DENO_REFUSED) }), true],
    [new TypeError(DENO_REFUSED, { cause: new Error("os error") }), true],
    [new TypeError("connection reset"), false],
  ];
  for (const [cause, isUnsent] of cases) {
    const send = withoutResends(() => Promise.reject(cause));
    const error = await assertRejects(() => send("", { method: "POST" }));
    assertEquals(error instanceof NeverSent, isUnsent);
    assert((isUnsent ? error.cause : error) === cause);
  }
});

Deno.test("outside Deno, fetch is neither wrapped nor suspected of resending", async () => {
  using runtime = new FakeRuntime();
  runtime.remove(globalThis, "Deno");
  const custom = () => Promise.resolve({ url: "http://a" });
  const transport = createTransport({ fetch: custom });
  await transport.fetch("");
  assertEquals([withoutResends(custom) === custom, transport.mayResend()], [true, false]);
});

Deno.test("the default transport looks up the global fetch for each request", async () => {
  using runtime = new FakeRuntime();
  runtime.replace(globalThis, "fetch", () => Promise.resolve("first"));
  const transport = createTransport({});
  globalThis.fetch = (_, { body }) => Promise.resolve(body instanceof Blob);
  assertEquals(
    [await transport.fetch("", { method: "PUT" }), transport.mayResend()],
    [true, false],
  );
});

Deno.test("a browser's fetch may resend, unless the option says otherwise", () => {
  for (const name of ["document", "importScripts"]) {
    using runtime = new FakeRuntime();
    runtime.replace(globalThis, name, {});
    assertEquals(createTransport({}).mayResend(), true);
    assertEquals(createTransport({ fetchMayResend: false }).mayResend(), false);
  }
  assertEquals(createTransport({ fetchMayResend: true }).mayResend(), true);
});

Deno.test("a custom fetch may resend once it has returned a response of the runtime", async () => {
  const transport = createTransport({ fetch: (url) => Promise.resolve({ url }) });
  for (const [url, expected] of [["", false], ["http://a", true], ["", true]]) {
    assertEquals([await transport.fetch(url), transport.mayResend()], [{ url }, expected]);
  }
});
