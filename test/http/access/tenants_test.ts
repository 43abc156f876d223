// Tests of isolation between tokens for idempotency keys, sessions, leases, locks, elections and
// rate limits.

import { assertEquals } from "@std/assert";
import { utf8Bytes } from "../../../src/base/bytes.ts";
import { AccessControl, TokenTable } from "../../../src/http/access/mod.ts";
import { NodeDigest } from "../../../src/platform/deno/mod.ts";
import { Api, rawRequest, readResponse } from "../harness.ts";

const digest = new NodeDigest();
const SESSION = "0123456789abcdef0123456789abcdef";

/** Returns an API with tokens, and a function that sends a request with one of their secrets. */
function withTokens() {
  const api = new Api();
  const entries = {
    a: { name: "a", prefixes: ["a/", "shared/"] },
    b: { name: "b", prefixes: ["b/", "shared/"] },
    next: { name: "a-next", owner: "a", prefixes: ["a/", "shared/"] },
  };
  let table: TokenTable;
  const load = (suffix: string) => {
    const tokens = Object.entries(entries).map(([secret, entry]) => ({
      ...entry,
      roles: ["read", "write"],
      sha256: digest.sha256(utf8Bytes(secret + suffix)).toHex(),
    }));
    table = TokenTable.parse(JSON.stringify({ tokens }));
  };
  load("");
  const policy = { tokens: () => table, hosts: [], corsOrigins: [] };
  const app = api.appWith(
    new AccessControl({ policy, clock: api.clock, digest, log: api.log, onRefused() {} }),
  );
  const send = async (secret: string, route: string, document?: unknown, extra = {}) => {
    const [method, target] = route.split(" ");
    const headers = {
      authorization: `Bearer ${secret}`,
      "content-type": "application/json",
      ...extra,
    };
    const body = document === undefined ? undefined : utf8Bytes(JSON.stringify(document));
    return await readResponse(await app.fetch(rawRequest(method, target, { headers, body })));
  };
  return { api, send, rotate: () => load("-rotated") };
}

const put = (key: string, extra = {}) => ({ op: "put", key, value: "1", ...extra });

/** Every route that takes an idempotency key, with a request that both tokens may send. */
const WRITES: readonly [route: string, document?: unknown][] = [
  ["PUT /key/shared%2Fk", 1],
  ["DELETE /key/shared%2Fk"],
  ["POST /key/shared%2Fk/ttl", { ttl: 5 }],
  ["POST /key/shared%2Fk/increment", {}],
  ["POST /txn", { then: [put("shared/k")] }],
  ["POST /batch", { operations: [put("shared/k")] }],
  ["DELETE /keys?prefix=shared/"],
  ["POST /lock", { name: "shared/l" }],
  ["POST /lock/release", { name: "shared/l", token: 1 }],
  ["POST /rate-limit", { name: "shared/r", limit: 9, window: 9 }],
];

Deno.test("an identical request is a retry only for the same owner, whatever its secret", async () => {
  for (
    const headers of [{ "idempotency-key": "1" }, { "pontoon-session": `${SESSION};seq=1;ack=0` }]
  ) {
    for (const [route, document] of WRITES) {
      if (route.startsWith("DELETE /keys") && "pontoon-session" in headers) continue;
      const { api, send, rotate } = withTokens();
      const outcomesAfter = async (secret: string) => {
        await send(secret, route, document, headers);
        return api.node.store.stats().rememberedOutcomes;
      };
      const counts = [
        await outcomesAfter("a"),
        await outcomesAfter("b"),
        await outcomesAfter("next"),
      ];
      rotate();
      assertEquals([...counts, await outcomesAfter("a-rotated")], [1, 2, 2, 2], route);
    }
  }
});

Deno.test("a call in POST /calls has the same owner as a separate request", async () => {
  const { api, send } = withTokens();
  const line = { session: SESSION, calls: [["DELETE", "/key/shared%2Fk", 1000, 1, 0]] };
  for (const secret of ["a", "b"]) await send(secret, "POST /calls", line);
  assertEquals(api.node.store.stats().rememberedOutcomes, 2);
  const headers = { "pontoon-session": `${SESSION};seq=1;ack=0;quick` };
  const retry = await send("b", "DELETE /key/shared%2Fk", undefined, headers);
  assertEquals(
    [retry.headers.get("pontoon-replayed"), retry.headers.get("pontoon-applied")],
    ["true", "2"],
  );
});

Deno.test("a retry that spans the upgrade takes effect once", async () => {
  const { api, send } = withTokens();
  const add = async () =>
    (await send("a", "POST /key/a%2Fn/increment", {}, { "idempotency-key": "1" })).json.value;
  // Releases before 0.2.0 stored a result without its owner.
  const { write } = api.node;
  api.node.write = (command, { owner: _, ...idempotency }, options) =>
    write.call(api.node, command, idempotency, options);
  const first = await add();
  api.node.write = write;
  assertEquals([first, await add()], ["1", "1"]);
});

Deno.test("a token can use only the leases whose key it may write", async () => {
  const { send } = withTokens();
  const txn = (secret: string, operation: unknown) =>
    send(secret, "POST /txn", { then: [operation] });
  const lease = (await txn("a", { op: "grant", key: "a/{t}", ttl: 60 })).json.revision;
  assertEquals((await txn("b", put("b/{t}k", { lease }))).json.code, "no-lease");
  assertEquals((await txn("b", { op: "renew", key: "a/{t}", lease })).status, 403);
  assertEquals((await txn("b", { op: "drop", key: "a/{t}", lease })).status, 403);
  assertEquals((await txn("b", { op: "renew", key: "b/{t}", lease })).json.code, "no-lease");
  assertEquals(
    (await txn("b", { op: "drop", key: "b/{t}", lease })).json.results[0].dropped,
    false,
  );
  assertEquals((await txn("a", put("a/{t}k", { lease }))).status, 200);

  const common = (await txn("a", { op: "grant", key: "shared/{t}", ttl: 60 })).json.revision;
  assertEquals((await txn("b", put("b/{t}k", { lease: common }))).status, 200);
  assertEquals((await txn("b", { op: "renew", key: "shared/{t}", lease: common })).status, 200);
});

Deno.test("a prefix covers the locks, elections and rate limits whose names start with it", async () => {
  const { send } = withTokens();
  const routes = { "/lock": {}, "/election": {}, "/rate-limit": { limit: 1, window: 1 } };
  for (const [path, rest] of Object.entries(routes)) {
    const statuses = [];
    for (const name of ["a/job", "b/job", "a", "a%2Fjob", "job"]) {
      statuses.push((await send("a", `POST ${path}`, { name, ...rest })).status);
    }
    assertEquals(statuses, [200, 403, 403, 403, 403], path);
  }
  assertEquals((await send("b", "POST /lock/holder", { name: "a/job" })).status, 403);
  assertEquals(
    (await send("a", "POST /lock/release", { name: "a/job", token: 1 })).json.released,
    true,
  );
});
