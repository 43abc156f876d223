// Tests the access checks around a stub handler: hosts, CORS, tokens, limits and the audit log.

import { assertEquals, assertRejects, assertStrictEquals } from "@std/assert";
import { AccessControl, NO_POLICY, TokenTable } from "../../../src/http/access/mod.ts";
import {
  assertRows,
  bytes,
  createLog,
  createRequest,
  digest,
  readVerdict,
  summarize,
} from "../unit_fixtures.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const READ = { path: "/a", role: "read" };
const KEY = { path: "/key/{key}", role: "read", keys: "path" };
const ADA = { authorization: "Bearer ada" };
const ok = () => new Response(null);

/** Returns a table with the token "ada", which has the role read unless `entry` says otherwise. */
function createTable(entry) {
  const sha256 = digest.sha256(bytes("ada")).toHex();
  return TokenTable.parse(
    JSON.stringify({ tokens: [{ name: "ada", sha256, roles: ["read"], ...entry }] }),
  );
}

function setUp(entry, policy = {}) {
  const state = { table: entry && createTable(entry), clock: new VirtualClock(), log: createLog() };
  const refused = [];
  const access = new AccessControl({
    ...{ clock: state.clock, log: state.log, digest, onRefused: (code) => refused.push(code) },
    policy: { ...NO_POLICY, tokens: () => state.table, ...policy },
  });
  const call = (route, next = ok, target = "/a", headers = ADA, environment = undefined) =>
    access.guard(route, next)(createRequest("GET", target, headers), environment);
  /** Returns the environment that the handler of `route` receives. */
  const admit = (route, environment) => call(route, (_, given) => given, "/a", ADA, environment);
  return Object.assign(state, { access, refused, call, admit });
}

Deno.test("a host is allowed by its name, with any port or with the configured one", () => {
  const { access } = setUp(undefined, { hosts: ["Any", "one:7001", "tls:443"] });
  // The rows share one instance, so that an accepted host cannot admit the next by its prefix.
  return assertRows((url) => access.guard(READ, ok)({ url }).status, [
    ["http://aNY:9/a", 200],
    ["http://any", 200],
    ["http://any.example/a", 421],
    ["http://any.example/a", 421],
    ["http://any/a", 200],
    ["http://any.example", 421],
    ["http://one:7001/a", 200],
    ["http://one:7002/a", 421],
    ["https://tls/a", 200],
    ["https://tls:443/a", 200],
    ["http://[::1]:7001/a", 200],
  ]);
});

Deno.test("only a preflight from an allowed origin is answered without the route", () => {
  const origin = "https://app.test";
  const { access } = setUp(undefined, { corsOrigins: [origin] });
  const preflight = { "access-control-request-method": "PUT" };
  return assertRows(async (method, given) => {
    const response = access.guard(READ, ok)(createRequest(method, "/a", given));
    const { status, headers } = await summarize(response);
    const isExposing = "access-control-expose-headers" in headers;
    return [status, headers.vary, headers["access-control-allow-origin"], isExposing];
  }, [
    ["OPTIONS", { origin, ...preflight }, [
      204,
      "Origin, Access-Control-Request-Headers",
      origin,
      false,
    ]],
    ["OPTIONS", { origin }, [200, "Origin", origin, true]],
    ["GET", { origin, ...preflight }, [200, "Origin", origin, true]],
    ["OPTIONS", { origin: "https://other.test", ...preflight }, [200, "Origin", undefined, false]],
    ["GET", {}, [200, "Origin", undefined, false]],
  ]);
});

Deno.test("a preflight allows the requested headers and the API's, for allowed origins only", () => {
  const { access } = setUp(undefined, { corsOrigins: ["https://app.test"] });
  return assertRows(async (origin) => {
    const { headers } = await access.guard(READ, ok)(createRequest("OPTIONS", "/a", {
      origin,
      "access-control-request-method": "GET",
      "access-control-request-headers": "baggage,traceparent",
    }));
    const allowed = headers.get("access-control-allow-headers")?.toLowerCase().split(/, */) ?? [];
    return ["baggage", "traceparent", "if-match"].filter((name) => allowed.includes(name));
  }, [["https://app.test", ["baggage", "traceparent", "if-match"]], ["https://other.test", []]]);
});

Deno.test("without allowed origins, a response does not vary by origin", async () => {
  assertEquals((await summarize(setUp().call(READ))).headers, {});
});

Deno.test("a challenge tells a missing token from an unknown one", () =>
  assertRows(async (given) => {
    const { headers, body } = await summarize(setUp({}).call(READ, ok, "/a", given));
    return [headers["www-authenticate"], body.detail.includes("is required")];
  }, [
    [{}, ['Bearer realm="pontoon"', true]],
    [{ authorization: "Bearer bob" }, ['Bearer realm="pontoon", error="invalid_token"', false]],
  ]));

Deno.test("only rejected admin requests are audited", async () => {
  const { call, log, refused } = setUp({ roles: ["admin"], requestsPerSecond: 1 });
  const admin = { path: "/cluster/a", role: "admin" };
  for (const target of ["/a", "/cluster/x"]) await call(undefined, ok, target, {});
  await call(READ, ok, "/cluster/a", {});
  await call(READ, ok, "/cluster/a");
  for (let i = 0; i < 2; i++) await call(admin, ok, "/cluster/a");
  const reader = setUp({});
  await reader.call(admin, ok, "/cluster/a");
  assertEquals(
    [...log.lines, ...reader.log.lines].map(({ by, path, status }) => [by, path, status]),
    [[null, "/cluster/x", 401], ["ada", "/cluster/a", 429], ["ada", "/cluster/a", 403]],
  );
  assertEquals(refused, [...Array(3).fill("unauthorized"), "forbidden", "rate-limited"]);
});

Deno.test("malformed and unrouted requests use up the rate, but hold no slot", async () => {
  for (const [route, target, code] of [[KEY, "/key/%", "invalid-key"], [undefined, "/a", 200]]) {
    const { call } = setUp({ prefixes: ["a"], requestsPerSecond: 2, concurrency: 1 });
    const verdicts = [];
    for (let i = 0; i < 3; i++) verdicts.push(await readVerdict(call(route, ok, target)));
    assertEquals(verdicts, [code, code, "rate-limited"]);
  }
});

Deno.test("a token without prefixes leaves a malformed key to the route", async () => {
  assertEquals(await readVerdict(setUp({}).call(KEY, ok, "/key/%")), 200);
});

Deno.test("a handler gets the client's address, and one scope for each principal", () => {
  const { admit } = setUp({});
  const given = { address: () => "::1", carrierSignal: AbortSignal.abort() };
  const { principal, scope, address, carrierSignal } = admit(READ, given);
  assertEquals([principal.name, address(), carrierSignal.aborted], ["ada", "::1", true]);
  assertStrictEquals(admit(READ).scope, scope);
});

Deno.test("a scope is revoked while the token file has taken rights from its token", () => {
  const state = setUp({});
  const { scope } = state.admit(READ);
  return assertRows((entry) => {
    state.table = entry && createTable(entry);
    return scope.isRevoked;
  }, [
    [{ roles: ["read", "write"] }, false],
    [{ prefixes: ["a"] }, true],
    [undefined, false],
    [{ sha256: "0".repeat(64) }, true],
  ]);
});

Deno.test("a call is free only if its token still has its rights and no limits", () => {
  const state = setUp({ prefixes: ["a"] });
  const { isFree } = state.admit({ role: "document", carries: true });
  return assertRows((entry, role, key) => {
    state.table = createTable(entry);
    return isFree(role, key);
  }, [
    [{}, "read", "a", true],
    [{}, "read", "b", false],
    [{ roles: ["read", "write"] }, "write", "a", false],
    [{ prefixes: ["b"] }, "read", "a", false],
    [{ concurrency: 9 }, "read", "a", false],
    [{ sha256: "0".repeat(64) }, "read", "a", false],
  ]);
});

Deno.test("only the body of a streaming route holds a slot after the response", () =>
  assertRows(async (streams, body) => {
    const { call } = setUp({ concurrency: 1 });
    const headers = { "content-type": "application/json" };
    const first = await call({ ...READ, streams }, () => new Response(body, { headers }));
    const during = await readVerdict(call(READ));
    await first.text();
    return [during, await readVerdict(call(READ))];
  }, [
    [true, "{}", ["rate-limited", 200]],
    [true, null, [200, 200]],
    [undefined, "{}", [200, 200]],
  ]));

Deno.test("a revocation aborts a stream, but not a JSON page", () =>
  assertRows(async (type) => {
    const state = setUp({});
    const next = () => new Response("{}", { headers: { "content-type": type } });
    const response = await state.call({ ...READ, streams: true }, next);
    state.table = createTable({ roles: ["write"] });
    return await response.text().catch(() => "aborted");
  }, [["application/json", "{}"], ["application/x-ndjson", "aborted"]]));

Deno.test("a handler that fails frees its slot", async () => {
  const { call } = setUp({ concurrency: 1 });
  await assertRejects(() => call(READ, () => Promise.reject(new Error("fault"))), Error, "fault");
  assertEquals(await readVerdict(call(READ)), 200);
});

Deno.test("a request with a token keeps its delivery and its place at the gate", () => {
  const { delivery, permit } = setUp({}).admit(READ, { delivery: "delivery", permit: "permit" });
  assertEquals([delivery, permit], ["delivery", "permit"]);
});
