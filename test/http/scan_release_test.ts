// Tests when a scan's snapshot is released, and that a token cannot release another token's
// snapshot.

import { assertEquals } from "@std/assert";
import { AccessControl, NO_POLICY, TokenTable } from "../../src/http/access/mod.ts";
import { NodeDigest } from "../../src/platform/deno/mod.ts";
import { failureOf } from "./fake_node.ts";
import { Api, assertProblem, rawRequest } from "./harness.ts";

const LINES = { accept: "application/x-ndjson" };

async function createApi() {
  const api = new Api();
  for (const key of ["a", "b", "far"]) await api.put(`/key/${key}`, "then");
  return api;
}

Deno.test("a snapshot is pinned until its last page, which can be read again", async () => {
  const api = await createApi();
  const { moment, cursor } = (await api.get("/keys?moment=new&limit=2")).json;
  await api.get(`/keys?moment=${moment}&countOnly`);
  assertEquals(api.node.pinnedViews.pinned.length, 1);
  await api.put("/key/far", "now");
  const target = `/keys?moment=${moment}&cursor=${cursor}`;
  const last = (await api.get(target)).json;
  assertEquals(
    [last.cursor, last.keys[0].value, api.node.pinnedViews.pinned.length],
    [null, "then", 0],
  );
  assertEquals((await api.get(target)).json, last);
  assertEquals((await api.get(`/key/far?limit=10&moment=${moment}`)).json.value, "then");
});

Deno.test("counts, streams and failed scans leave no snapshot pinned", async () => {
  const api = await createApi();
  const { node } = api;
  await api.get("/keys?moment=new&countOnly");
  await api.call("HEAD", "/keys?moment=new");
  await (await api.app.fetch(rawRequest("GET", "/keys?moment=new", { headers: LINES }))).text();
  await (await api.app.fetch(rawRequest("GET", "/keys?moment=new", { headers: LINES }))).body
    .cancel();
  node.scanPages = (partitions) =>
    Promise.resolve({ pages: [], failures: new Map([[partitions[0], failureOf("no-leader")]]) });
  assertProblem(await api.get("/keys?moment=new"), "no-leader");
  assertProblem(await api.get("/keys?moment=new&countOnly"), "no-leader");
  assertEquals(node.pinnedViews.pinned.length, 0);
});

Deno.test("a failed later page keeps the snapshot for the retry", async () => {
  const api = await createApi();
  const { moment, cursor } = (await api.get("/keys?moment=new&limit=1")).json;
  api.node.scanPages = (partitions) =>
    Promise.resolve({ pages: [], failures: new Map([[partitions[0], failureOf("no-leader")]]) });
  assertProblem(await api.get(`/keys?moment=${moment}&cursor=${cursor}`), "no-leader");
  assertEquals(api.node.pinnedViews.pinned.length, 1);
});

Deno.test("a release needs a well-formed name and can be repeated", async () => {
  const api = await createApi();
  const { moment } = (await api.get("/keys?moment=new&limit=1")).json;
  for (const query of ["", "?moment=", "?moment=new", "?moment=a%20b", `?name=${moment}`]) {
    assertProblem(await api.call("DELETE", `/keys/moment${query}`), "invalid-parameter");
  }
  assertEquals(api.node.pinnedViews.pinned.length, 1);
  for (let i = 0; i < 2; i++) {
    assertEquals((await api.call("DELETE", `/keys/moment?moment=${moment}`)).json, {
      released: true,
    });
  }
  assertEquals(api.node.pinnedViews.pinned.length, 0);
});

Deno.test("a token cannot release the snapshot of another token", async () => {
  const api = await createApi();
  const digest = new NodeDigest();
  const tokens = TokenTable.parse(JSON.stringify({
    tokens: ["ada", "bob"].map((name) => ({
      name,
      sha256: digest.sha256(new TextEncoder().encode(name)).toHex(),
      roles: ["read"],
    })),
  }));
  const policy = { ...NO_POLICY, tokens: () => tokens };
  const { clock, log } = api;
  const app = api.appWith(new AccessControl({ policy, clock, digest, log, onRefused: () => {} }));
  const call = async (token, method, target) => {
    const headers = { authorization: `Bearer ${token}` };
    const response = await app.fetch(rawRequest(method, target, { headers }));
    return { status: response.status, json: await response.json() };
  };
  const { moment } = (await call("ada", "GET", "/keys?moment=new&limit=1")).json;
  const bobsTag = (await call("bob", "GET", "/keys?moment=new")).json.moment.split("_")[1];
  const [id] = moment.split("_");
  assertEquals((await call("bob", "DELETE", `/keys/moment?moment=${moment}`)).status, 403);
  for (const name of [moment, id, `${id}_${bobsTag}`, `${moment}_${bobsTag}`]) {
    await call("bob", "DELETE", `/keys/moment?moment=${name}`);
    await call("bob", "GET", `/keys?moment=${name}`);
    assertEquals(api.node.pinnedViews.pinned.length, 1, name);
  }
  assertEquals((await call("ada", "DELETE", `/keys/moment?moment=${moment}`)).status, 200);
  assertEquals(api.node.pinnedViews.pinned.length, 0);
});
