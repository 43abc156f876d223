// Tests of the etcd adapter against a stub server.

import { assertEquals, assertRejects } from "@std/assert";
import { etcdStore } from "../../chaos/systems/external/etcd_store.ts";
import { type Operation, StoreError } from "../../chaos/systems/api_adapter.ts";

/** Runs a transaction of `operations` against a stub that responds with `response`. */
async function transactWith(response: unknown, operations: readonly Operation[]) {
  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen: () => {} },
    () => Response.json(response),
  );
  return await etcdStore(`127.0.0.1:${server.addr.port}`).transact([], operations, []);
}

Deno.test("etcdStore() returns no revision for a transaction that changed nothing", async () => {
  // The header holds the previous write's revision, which must not be reported for two
  // transactions.
  const operations = [{ op: "get", key: "a" }, { op: "delete", key: "b" }] as const;
  const header = { revision: "229" };
  const idle = { response_delete_range: {} };
  assertEquals(
    await transactWith({ header, succeeded: true, responses: [{}, idle] }, operations),
    {
      succeeded: true,
      results: [{ op: "get", found: undefined }, { op: "delete", deleted: false }],
    },
  );
  const deleted = { response_delete_range: { deleted: "1" } };
  const done = await transactWith(
    { header, succeeded: true, responses: [{}, deleted] },
    operations,
  );
  assertEquals(done.revision, 229);
});

Deno.test("etcdStore() rejects a != value comparison without sending it", async () => {
  const unlike = { key: "a", op: "!=", text: "1" } as const;
  // Nothing listens on this port, so sending the request would fail with a different error.
  const store = etcdStore("127.0.0.1:1");
  await assertRejects(() => store.transact([unlike], [{ op: "get", key: "a" }], []), StoreError);
});
