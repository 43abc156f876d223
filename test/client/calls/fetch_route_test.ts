// Checks when a socket is known to take the same route as `fetch`.

import { assert, assertEquals } from "@std/assert";
import { isFetchDirect } from "../../../src/client/calls/fetch_route.ts";
import { FakeRuntime } from "../fake_runtime.ts";

Deno.test("a proxy variable applies in either case, and HTTPS_PROXY only to HTTPS", () => {
  using runtime = new FakeRuntime();
  const cases = [
    [{}, true, true],
    [{ HTTP_PROXY: "" }, true, true],
    [{ HTTP_PROXY: "p", http_proxy: "" }, false, false],
    [{ all_proxy: "p" }, false, false],
    [{ https_proxy: "p" }, true, false],
  ];
  for (const [env, ...expected] of cases) {
    runtime.useSockets(env);
    assertEquals(["http://a.test", "https://a.test"].map(isFetchDirect), expected);
  }
});

Deno.test("NO_PROXY exempts every host, one host, or a domain with a leading dot", () => {
  using runtime = new FakeRuntime();
  const exempts = (list) => {
    runtime.useSockets({ HTTP_PROXY: "p", NO_PROXY: list });
    return isFetchDirect("http://db.a.test:7");
  };
  for (const list of ["*", "db.a.test", ".a.test", "b.test, DB.A.TEST "]) {
    assert(exempts(list), list);
  }
  for (const list of ["", "a.test", ".b.test", "*.a.test", "db"]) assert(!exempts(list), list);
});

Deno.test("without the permission to read a proxy variable, the route is unknown", () => {
  using runtime = new FakeRuntime();
  runtime.useSockets();
  runtime.replace(Deno.permissions, "querySync", () => ({ state: "prompt" }));
  assertEquals(isFetchDirect("http://a.test"), false);
});

Deno.test("a runtime without permissions or environment connects directly", () => {
  using runtime = new FakeRuntime();
  runtime.remove(globalThis, "Deno");
  runtime.remove(globalThis, "process");
  assertEquals(isFetchDirect("http://a.test"), true);
});

Deno.test("a proxy or mock dispatcher of Node intercepts fetch", () => {
  const dispatchers = [class Agent {}, class ProxyAgent {}, class MockAgent {}];
  for (const version of [1, 2]) {
    using runtime = new FakeRuntime();
    runtime.useSockets();
    const results = dispatchers.map((Dispatcher) => {
      runtime.replace(
        globalThis,
        Symbol.for(`undici.globalDispatcher.${version}`),
        new Dispatcher(),
      );
      return isFetchDirect("http://a.test");
    });
    assertEquals(results, [true, false, false]);
  }
});
