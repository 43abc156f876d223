// Tests of routing and of the non-data routes: unknown paths and methods, health checks, admin
// operations and the OpenAPI document.

import { assert, assertEquals } from "@std/assert";
import { ROUTES } from "../../src/http/routes.ts";
import { failureOf } from "./fake_node.ts";
import { Api, assertProblem, type CallInit } from "./harness.ts";

const JSON_TYPE = { "content-type": "application/json" };

function post(api: Api, target: string, body: unknown, headers: HeadersInit = JSON_TYPE) {
  const init: CallInit = { headers, body: new TextEncoder().encode(JSON.stringify(body)) };
  return api.call("POST", target, init);
}

Deno.test("an unknown path returns 404 no-such-route", async () => {
  const api = new Api();
  const targets = [
    "/nothing",
    "/kez",
    "/Key/a",
    "/key64",
    "/cluster/",
    "//",
    "/health/",
    "/%zz",
    "/é",
  ];
  for (const target of [...targets, `/${"x".repeat(10_000)}`]) {
    for (const method of ["GET", "PUT", "POST", "OPTIONS"]) {
      const response = await api.call(method, target);
      assertEquals([target, response.status], [target, 404]);
      assertProblem(response, "no-such-route");
      assert(response.text.length < 1000);
    }
  }
});

Deno.test("an unsupported method returns 405 with an Allow header", async () => {
  const api = new Api();
  const expected: readonly (readonly [string, readonly string[], string])[] = [
    ["/", ["POST", "PUT", "OPTIONS"], "GET, HEAD"],
    ["/cluster", ["POST", "DELETE"], "GET, HEAD"],
    ["/openapi.json", ["POST"], "GET, HEAD"],
    ["/health/live", ["PUT"], "GET, HEAD"],
    ["/cluster/members", ["GET", "PUT", "DELETE", "HEAD"], "POST"],
    ["/cluster/transfer", ["GET"], "POST"],
    ["/cluster/level", ["GET"], "POST"],
    ["/key/a", ["POST", "PATCH", "OPTIONS"], "GET, HEAD, PUT, DELETE"],
    ["/key", ["POST"], "GET, HEAD, PUT, DELETE"],
    ["/key/a/ttl", ["PATCH"], "GET, HEAD, PUT, POST, DELETE"],
    ["/watch", ["HEAD", "PUT"], "GET, POST, DELETE"],
  ];
  for (const [target, methods, allow] of expected) {
    for (const method of methods) {
      const response = await api.call(method, target);
      assertEquals([target, method, response.status], [target, method, 405]);
      assertEquals(response.headers.get("allow"), allow);
      if (method !== "HEAD") assertProblem(response, "method-not-allowed", method);
    }
  }
});

Deno.test("a key may end in the name of a subresource, which only POST addresses", async () => {
  const api = new Api();
  await api.put("/key/cfg", "parent");
  for (const key of ["cfg/ttl", "cfg/items", "cfg/increment"]) {
    assertEquals((await api.put(`/key/${key}`, "60")).json.key, key);
    assertEquals((await api.get(`/key/${key}?raw`)).text, "60");
    assertEquals((await post(api, `/key/${key}/ttl`, { ttl: 5 })).json.key, key);
    await api.call("DELETE", `/key/${key}`);
    assertProblem(await api.get(`/key/${key}`), "not-found");
  }
  assertEquals((await post(api, "/key/cfg/ttl", { ttl: 5 })).json.key, "cfg");
});

Deno.test("a browser also finds the dashboard at /dashboard", async () => {
  const api = new Api();
  const open = async (path) => (await api.get(path, { accept: "text/html" })).text;
  const body = async (path) => (await open(path)).split("<head>")[1];
  assert(await body("/"));
  for (const path of ["/dashboard", "/dashboard/"]) assert(await body(path) === await body("/"));
});

Deno.test("a document that is sent as a form is told which header it lacks", async () => {
  const form = { "content-type": "application/x-www-form-urlencoded" };
  const response = await post(new Api(), "/txn", {}, form);
  assertProblem(response, "unsupported-media-type", "Content-Type: application/json");
});

Deno.test("the HTTP API reference lists every route", () => {
  const text = ["reference/http-api.md", "internals/private-api.md"]
    .map((page) => Deno.readTextFileSync(new URL(`../../docs/${page}`, import.meta.url)))
    .map((page) => /<!-- generated:routes[^]*?\/generated/.exec(page)[0]).join("\n");
  const written = text.split("\n").filter((line) => /^\| `[A-Z]+ \//.test(line))
    .map((line) => line.replace(/ +\|/g, " |"));
  const needed = { open: "none", both: "read, write", document: "per operation" };
  const expected = ROUTES.map(({ method, path, role, text }) =>
    `| \`${method} ${path}\` | ${needed[role as "open"] ?? role} | ${text} |`
  );
  assertEquals(written.sort(), expected.sort(), "run `deno task build:docs`");
});

Deno.test("responses have no CORS headers by default", async () => {
  const api = new Api();
  for (const [method, target] of [["OPTIONS", "/key/a"], ["GET", "/cluster"], ["GET", "/key/a"]]) {
    const response = await api.call(method, target, { headers: { origin: "http://elsewhere" } });
    const granted = [...response.headers.keys()].filter((name) =>
      name.startsWith("access-control")
    );
    assertEquals(granted, []);
  }
});

Deno.test("the index, health and cluster routes support GET and HEAD", async () => {
  const api = new Api();
  const index = await api.get("/");
  assertEquals(index.status, 200);
  assert(index.text.includes("/key/:key") && index.text.includes("curl"));
  assertEquals((await api.get("/health/live")).json, { live: true });
  assertEquals((await api.get("/health/ready")).json, { ready: true, reason: "" });
  assertEquals((await api.get("/health")).json, { ready: true, reason: "" });
  assertEquals((await api.get("/health/stoppable")).json, { stoppable: true, reason: "ok" });
  api.node.isReady = false;
  const kept = await api.app.fetch(new Request("http://127.0.0.1/health/stoppable"));
  assertEquals(
    [kept.status, await kept.json()],
    [503, {
      stoppable: false,
      reason: "partition 7 would lose its majority",
    }],
  );
  assertEquals((await api.app.fetch(new Request("http://127.0.0.1/health"))).status, 503);
  const unready = await api.app.fetch(new Request("http://127.0.0.1/health/ready"));
  assertEquals(
    [unready.status, await unready.json()],
    [503, {
      ready: false,
      reason: "no leader",
    }],
  );
  assertEquals(
    (await api.get("/cluster")).json,
    JSON.parse(JSON.stringify({ ...api.node.cluster(), caches: [] })),
  );
  for (const target of ["/", "/cluster", "/health/live", "/openapi.json"]) {
    const head = await api.call("HEAD", target);
    assertEquals([head.status, head.text], [200, ""]);
    assertProblem(await api.get(`${target}?x=1`), "invalid-parameter", '"x"');
  }
});

Deno.test("POST /cluster/members adds, removes, drains and activates members", async () => {
  const api = new Api();
  const added = await post(api, "/cluster/members", { action: "add", peer: "127.0.0.1:7104" });
  assertEquals([added.status, added.json], [200, { accepted: true, epoch: 4 }]);
  const removed = await post(
    api,
    "/cluster/members",
    { action: "remove", node: "n3" },
    { "content-type": "application/json; charset=utf-8", "pontoon-timeout-ms": "123" },
  );
  assertEquals(removed.status, 200);
  assertEquals(api.node.lastOptions, { forward: "forward", timeoutMs: 123 });
  for (const action of ["drain", "activate"] as const) {
    assertEquals((await post(api, "/cluster/members", { action, node: "n3" })).status, 200);
  }
  assertEquals(api.node.changes, [
    { kind: "add", peer: "127.0.0.1:7104" },
    { kind: "remove", node: "n3" },
    { kind: "drain", node: "n3" },
    { kind: "activate", node: "n3" },
  ]);
});

Deno.test("move and transfer use the partition in the path", async () => {
  const api = new Api();
  const moved = await post(api, "/cluster/partitions/12/move", { from: "n1", to: "n4" });
  assertEquals([moved.status, moved.json], [200, { accepted: true, epoch: 5 }]);
  assertEquals(api.node.moves, [{ partition: 12, from: "n1", to: "n4" }]);
  const handed = await post(api, "/cluster/partitions/0/transfer", { to: "n2" });
  assertEquals([handed.status, handed.json], [200, { accepted: true }]);
  assertEquals(api.node.handOvers, [{ partition: 0, to: "n2" }]);
  for (const id of ["01", "-1", "1e3", "{partition}", "99999", "1/1", ""]) {
    const path = `/cluster/partitions/${id}/move`;
    assertProblem(await post(api, path, { from: "n1", to: "n4" }), "no-such-route");
  }
  assertProblem(await post(api, "/cluster/partitions/1/move", { from: "n1" }), "invalid-body");
  assertProblem(await api.get("/cluster/partitions/1/move"), "method-not-allowed");
  api.node.nextFailure = failureOf("unknown-partition");
  const unknown = await post(api, "/cluster/partitions/99/move", { from: "n1", to: "n2" });
  assertEquals(unknown.status, 404);
});

Deno.test("the feature level can be raised but not lowered", async () => {
  const api = new Api();
  assertEquals((await post(api, "/cluster/level", { action: "raise" })).status, 200);
  assertEquals(api.node.raises, 1);
  assertProblem(await post(api, "/cluster/level", { action: "lower" }), "invalid-body");
});

Deno.test("POST /cluster/transfer transfers leadership", async () => {
  const api = new Api();
  const response = await post(api, "/cluster/transfer", { partition: 1, to: "n2" });
  assertEquals([response.status, response.json], [200, { accepted: true }]);
  assertEquals(api.node.handOvers, [{ partition: 1, to: "n2" }]);
});

Deno.test("admin routes return the node's failures as problems", async () => {
  const api = new Api();
  const expected = [["unknown-member", 404], ["conflict", 409], ["no-leader", 503]] as const;
  for (const [code, status] of expected) {
    api.node.nextFailure = failureOf(code);
    const members = await post(api, "/cluster/members", { action: "remove", node: "x" });
    assertProblem(members, code);
    assertEquals(members.status, status);
    api.node.nextFailure = failureOf(code);
    assertProblem(await post(api, "/cluster/transfer", { partition: 0, to: "x" }), code);
  }
  api.node.nextFault = new Error("broken");
  const fault = await post(api, "/cluster/members", { action: "remove", node: "x" });
  assertProblem(fault, "internal");
  assertEquals(fault.json.outcome, "unknown");
});

Deno.test("a body that violates the schema is rejected with the field's path", async () => {
  const api = new Api();
  const members: readonly (readonly [unknown, string])[] = [
    [{}, "action"],
    [{ action: "drop" }, "action"],
    [{ action: "add" }, "peer"],
    [{ action: "add", peer: 1 }, "peer"],
    [{ action: "add", peer: "nowhere" }, "host:port"],
    [{ action: "add", peer: "a:1", node: "n" }, "node"],
    [{ action: "remove", node: "" }, "node"],
    [[], ""],
    [null, ""],
    ["add", ""],
  ];
  for (const [body, place] of members) {
    assertProblem(await post(api, "/cluster/members", body), "invalid-body", place);
  }
  for (const body of [{ partition: -1, to: "a" }, { partition: 1.5, to: "a" }, { to: "a" }]) {
    assertProblem(await post(api, "/cluster/transfer", body), "invalid-body", "partition");
  }
  assertEquals([api.node.changes, api.node.handOvers], [[], []]);
});

Deno.test("an admin body must be valid JSON with a JSON content type", async () => {
  const api = new Api();
  const body = { action: "remove", node: "n3" };
  for (
    const type of ["text/plain", "application/x-www-form-urlencoded", "multipart/form-data", "json"]
  ) {
    const response = await post(api, "/cluster/members", body, { "content-type": type });
    assertProblem(response, "unsupported-media-type");
    assertEquals(response.status, 415);
  }
  assertProblem(await api.call("POST", "/cluster/members"), "unsupported-media-type");
  const headers = { ...JSON_TYPE };
  for (const text of ["", "{", "{'a':1}", "\xff"]) {
    const bytes = Uint8Array.from(text, (character) => character.charCodeAt(0));
    const response = await api.call("POST", "/cluster/members", { headers, body: bytes });
    assertProblem(response, "invalid-json");
  }
  const large = new Uint8Array(64 * 1024 + 1).fill(0x20);
  const response = await api.call("POST", "/cluster/members", { headers, body: large });
  assertProblem(response, "value-too-large");
  const zipped = { ...JSON_TYPE, "content-encoding": "gzip" };
  assertProblem(await post(api, "/cluster/members", body, zipped), "unsupported-media-type");
  const waiting = { ...JSON_TYPE, "pontoon-timeout-ms": "x" };
  assertProblem(await post(api, "/cluster/members", body, waiting), "invalid-header");
  assertProblem(await post(api, "/cluster/members?x", body), "invalid-parameter");
  assertEquals(api.node.changes, []);
});

Deno.test("/openapi.json describes exactly the served routes, and its references resolve", async () => {
  const api = new Api();
  const response = await api.get("/openapi.json");
  assertEquals([response.status, response.json.openapi], [200, "3.1.0"]);
  const described = Object.entries<Record<string, unknown>>(response.json.paths)
    .flatMap(([path, methods]) => Object.keys(methods).map((method) => `${method} ${path}`));
  for (const route of described) {
    const [method, path] = route.split(" ");
    const reached = await api.call(
      method.toUpperCase(),
      path.replace("{key}", "a").replace("{partition}", "7"),
    );
    assert(reached.status !== 405 && reached.json?.code !== "no-such-route", route);
  }
  const expected = ROUTES
    // The Deno KV and dashboard protocols are not part of the documented API.
    .filter(({ path }) => !/^\/(?:kv|dashboard)\//.test(path))
    .flatMap(({ method, path }) => {
      const paths = path.startsWith("/key/{key}") ? [path, path.replace("/{key}", "")] : [path];
      return paths.map((one) => `${method.toLowerCase()} ${one}`);
    });
  assertEquals(described.toSorted(), expected.toSorted());
  const references = [...response.text.matchAll(/"\$ref":"#\/components\/schemas\/([^"]+)"/g)];
  assert(references.length > 10);
  for (const [, name] of references) assert(name in response.json.components.schemas, name);
});

Deno.test("GET /cluster/hash returns each hash with its applied index", async () => {
  const api = new Api();
  await api.put("/key/a", "1");
  const { node, partitions } = (await api.get("/cluster/hash")).json;
  assertEquals([node, partitions.length], ["a", 2]);
  const [one] = (await api.get("/cluster/hash?partition=7&applied=1")).json.partitions;
  assertEquals([one.applied, one.hash], [1, partitions[0].hash]);
  assertProblem(await api.get("/cluster/hash?applied=1"), "invalid-parameter");
  assertProblem(await api.get("/cluster/hash?partition=x"), "invalid-parameter");
});

Deno.test("a partition's preferred zone can be set and cleared", async () => {
  const api = new Api();
  const path = "/cluster/partitions/7/zone";
  assertEquals((await post(api, path, { preferredZone: "eu-1" })).status, 200);
  assertEquals((await post(api, path, { preferredZone: null })).status, 200);
  assertEquals(api.node.zones, [{ partition: 7, zone: "eu-1" }, { partition: 7, zone: undefined }]);
  assertProblem(await post(api, path, { preferredZone: "" }), "invalid-body");
});

Deno.test("HEAD returns the Content-Length of GET", async () => {
  const api = new Api();
  await api.put("/key/a", "value");
  for (const target of ["/key/a", "/key/a?raw", "/key/none", "/keys", "/", "/openapi.json"]) {
    const { text } = await api.get(target);
    const { headers } = await api.call("HEAD", target);
    assertEquals(
      headers.get("content-length"),
      String(new TextEncoder().encode(text).length),
      target,
    );
  }
});

Deno.test("/docs lists the key routes first", async () => {
  const { text } = await new Api().get("/docs");
  const paths = [...text.matchAll(/<span class="method">\w+<\/span>(\/[^<]*)<\/a>/g)];
  assertEquals(paths[0][1], "/key/{key}");
});
