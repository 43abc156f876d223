// Checks that `snapshot` and `moment`, and `replicas` and `copies`, are interchangeable in the API.

import { assertEquals } from "@std/assert";
import { Api, assertProblem } from "./harness.ts";

for (const name of ["snapshot", "moment"]) {
  Deno.test(`the parameter ${name} creates, reads and releases a snapshot`, async () => {
    const api = new Api();
    for (const key of ["a", "b", "c"]) await api.put(`/key/${key}`, "then");
    const { snapshot, moment, cursor } = (await api.get(`/keys?${name}=new&limit=1`)).json;
    assertEquals([typeof snapshot, snapshot], ["string", moment]);
    await api.put("/key/b", "now");
    const page = (await api.get(`/keys?${name}=${snapshot}&limit=1&cursor=${cursor}`)).json;
    assertEquals([page.keys[0].value, page.snapshot], ["then", snapshot]);
    assertEquals((await api.get(`/key/b?limit=1&${name}=${snapshot}`)).json.value, "then");
    assertEquals(api.node.pinnedViews.pinned.length, 1);
    assertEquals((await api.call("DELETE", `/keys/moment?${name}=${snapshot}`)).status, 200);
    assertEquals(api.node.pinnedViews.pinned.length, 0);
  });
}

Deno.test("a request with both snapshot and moment is rejected", async () => {
  const api = new Api();
  for (const [method, path] of [["GET", "/keys"], ["GET", "/key/a"], ["DELETE", "/keys/moment"]]) {
    assertProblem(await api.call(method, `${path}?snapshot=x&moment=x`), "invalid-parameter");
  }
});

Deno.test("POST /cluster/replicas takes exactly one of replicas and copies", async () => {
  const api = new Api();
  const post = (document) =>
    api.call("POST", "/cluster/replicas", {
      headers: { "content-type": "application/json" },
      body: JSON.stringify(document),
    });
  assertEquals((await post({ replicas: 2, force: true })).status, 200);
  assertEquals((await post({ copies: 5 })).status, 200);
  for (const document of [{ replicas: 5, copies: 5 }, {}, { replicas: 0 }]) {
    assertProblem(await post(document), "invalid-body");
  }
  assertEquals(api.node.copies, [{ copies: 2, force: true }, { copies: 5, force: false }]);
});
