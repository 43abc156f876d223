// Tests of an edge proxy behind a captive portal or a gateway.

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { problem } from "../../src/http/problem.ts";
import { FOREIGN_RESPONSES, resendLikeNginx } from "../sim/themes/edge/gateways.ts";
import { JSON_TYPE, type Shop, shopTest, sleep } from "./shop.ts";

const PUT = { method: "PUT", body: "x" };

/** Makes the proxy's cluster look like one that still has a member of 0.10.0. */
function imitateOldMember(shop: Shop): void {
  shop.edge.gateway = async (send, { url, headers }) => {
    if (url.pathname === "/cluster") headers.delete("accept");
    const response = await send();
    response.headers.delete("pontoon-cluster");
    return response;
  };
}

for (const members of ["new", "old"]) {
  shopTest(`no foreign response is passed on, with ${members} members`, {}, async (shop) => {
    if (members === "old") imitateOldMember(shop);
    await shop.open();
    for (const respond of FOREIGN_RESPONSES) {
      shop.edge.intercept = ({ pathname }) => pathname.startsWith("/key/") ? respond() : undefined;
      const write = await shop.atShop("/key/a", PUT);
      const read = await shop.atShop("/key/a?raw");
      assertEquals([write.status, write.json.outcome, read.status], [504, "unknown", 503]);
    }
    shop.edge.intercept = (_, { method }) =>
      method === "GET" ? undefined : new Response("<h1>Too large</h1>", { status: 413 });
    const { status, json } = await shop.atShop("/key/a", PUT);
    assertEquals([status, json.outcome, json.retryable], [413, "none", false]);
  });

  shopTest(`every response of a node is passed on, with ${members} members`, {}, async (shop) => {
    if (members === "old") imitateOldMember(shop);
    await shop.open();
    const { headers } = await shop.put("page", "<p>", { "content-type": "text/html" });
    const post = (body: object) => ({
      method: "POST",
      body: JSON.stringify(body),
      headers: JSON_TYPE,
    });
    const requests: [string, RequestInit?][] = [
      ["/key/page?raw"],
      ["/key/page?raw", { headers: { "if-none-match": headers.get("etag")! } }],
      ["/key/page", { method: "HEAD" }],
      ["/key/none"],
      ["/key/none", { method: "HEAD" }],
      ["/key/none", { method: "DELETE" }],
      ["/key/page", { ...PUT, headers: { "if-none-match": "*" } }],
      ["/key/page/increment", post({ by: 1 })],
      ["/keys?prefix=none/", { method: "DELETE" }],
      ["/keys?prefix=p", { headers: { accept: "application/x-ndjson" } }],
      ["/keys?unknown=1"],
      ["/txn", post({ then: [{ op: "get", key: "page" }] })],
      ["/watch?prefix=p&until=now"],
      ["/kv/db", post({})],
      ["/health/stoppable?nodes=n0,n1"],
      ["/"],
    ];
    for (const [target, init] of requests) {
      const [direct, proxied] = [await shop.atHome(target, init), await shop.atShop(target, init)];
      assertEquals([target, proxied.status], [target, direct.status]);
    }
  });
}

shopTest("a JSON response without the echo is foreign once all members echo", {}, async (shop) => {
  imitateOldMember(shop);
  await shop.open();
  const body = JSON.stringify({ then: [{ op: "put", key: "a", value: "x" }] });
  const write = () => shop.atShop("/txn", { method: "POST", body, headers: JSON_TYPE });
  shop.edge.gateway = undefined;
  await sleep(61_000);
  assertEquals((await write()).status, 200);
  await sleep(1000);
  shop.edge.intercept = ({ pathname }) => pathname === "/txn" ? Response.json({}) : undefined;
  assertEquals((await write()).json.outcome, "unknown");
});

shopTest("the log and a caller learn the target of a redirect", {}, async (shop) => {
  shop.edge.intercept = () => Response.redirect("https://elsewhere.example/", 308);
  shop.edge.start();
  await shop.awaitProblem("unreachable");
  assertStringIncludes(String(shop.findLogged("edge.behind")[0].reason), "elsewhere.example");
  assertMatch((await shop.atShop("/key/a", PUT)).json.detail, /redirect to .*elsewhere\.example/);
});

shopTest("a gateway that resends all but a POST applies no write twice", {}, async (shop) => {
  await shop.open();
  shop.edge.gateway = resendLikeNginx;
  const key = "/key/a/increment";
  const created = await shop.atShop(key, { ...PUT, headers: { "if-none-match": "*" } });
  assertEquals([created.status, (await shop.atHome(key)).json.value], [201, "x"]);
  assertEquals((await shop.atShop(key, { method: "DELETE" })).status, 200);
  assertEquals((await shop.atHome("/keys?countOnly")).json.count, 0);
});

shopTest("a POST that a node does not understand runs as nothing else", {}, async (shop) => {
  await shop.open();
  const { clusterId } = (await shop.atHome("/cluster")).json;
  const rejections = [
    () => problem("method-not-allowed", "POST is not allowed on this path"),
    () => problem("misdirected", "another cluster", { headers: { "pontoon-cluster": clusterId } }),
  ];
  for (const [i, reject] of rejections.entries()) {
    shop.edge.intercept = (_, { method }) => method === "POST" ? reject() : undefined;
    assertEquals((await shop.atShop(`/key/${i}`, PUT)).status, 201);
  }
  // A gateway removes the header that names the method.
  shop.edge.intercept = (_, { headers }) => headers.delete("sec-pontoon-method");
  const write = { method: "PUT", body: '{"by":1}', headers: JSON_TYPE };
  assertEquals((await shop.atShop("/key/n/increment", write)).status, 201);
  assertEquals((await shop.atHome("/key/n")).status, 404);
});

shopTest("a call of a batch, whose headers a page can set, keeps its method", {}, async (shop) => {
  await shop.put("n/increment", "x");
  const { clusterId } = (await shop.atHome("/cluster")).json;
  const headers = { "pontoon-cluster": `${clusterId};post`, "sec-pontoon-method": "DELETE" };
  const calls = [["POST", "/key/n/increment", 1000, 0, 0, "{}", headers]];
  const body = JSON.stringify({ calls });
  assertStringIncludes(
    (await shop.atHome("/calls", { method: "POST", body, headers: JSON_TYPE })).text,
    "misdirected",
  );
  assertEquals((await shop.atHome("/key/n/increment")).status, 200);
});

shopTest("the proxy rejects a request that names another cluster", {}, async (shop) => {
  await shop.open();
  const headers = { "pontoon-cluster": "another" };
  assertEquals((await shop.atShop("/key/a", { ...PUT, headers })).status, 421);
  assertEquals((await shop.stale("prices/a", "", headers)).status, 421);
});
