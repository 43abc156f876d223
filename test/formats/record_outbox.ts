// Records the fixture for `e2e/outbox_long_test.ts`: the directories of a proxy with pending entries
// and of its cluster's node, and what both respond before and after the delivery. It was run once,
// with version 0.11.0:
//
//   deno run -A --lock=deno.lock test/formats/record_outbox.ts test/formats/outbox_v1

import { assertEquals } from "@std/assert";
import { encodeOrder, listOutboxKeys } from "../../src/base/outbox_keys.ts";
import { Folder } from "../cli/backup/loopback_cluster.ts";
import { packFolder } from "./archive.ts";
import { OutboxShop } from "./outbox_shop.ts";

/** A value that is nested too deeply for a rejection's record, which therefore has pieces. */
const DEEP = JSON.parse(`${"[".repeat(508)}1${"]".repeat(508)}`);

using folder = new Folder();
await using shop = new OutboxShop(folder.path);
await shop.cluster.ready(120_000);
const [node] = shop.cluster.nodes;

async function submit(id, txn) {
  const path = `/outbox/sales/${encodeURIComponent(id)}?overwrite`;
  const { state, detail } = await shop.atShop(path, { method: "PUT", body: JSON.stringify(txn) });
  assertEquals(typeof state, "string", detail);
}

const sell = (id, key = `sales/${id}`, json: unknown = { cents: 320 }) =>
  submit(id, {
    if: [{ key, revision: 0 }],
    then: [
      { op: "put", key, json },
      { op: "increment", key: "stock/tea", by: -1 },
      { op: "append", key: "sales/log", value: `${id} ` },
    ],
  });

// The first segment is delivered.
await shop.startProxy("online");
await sell("1");
await sell("repeat", "sales/1");
await sell("deep", "sales/1", DEEP);
await sell("2");
await shop.awaitDelivery();

// The second one is paused halfway, and the order that ends the pause waits at home.
await shop.startProxy("online");
await sell("3");
await sell("forbidden", "elsewhere");
const { incident } = await shop.awaitStatus("a pause", ({ problem }) => problem === "forbidden");
await sell("4");

// Home knows nothing of the third one.
await shop.startProxy("offline");
const order = {
  op: "put",
  key: listOutboxKeys("shop-17").order,
  value: encodeOrder(incident, "reject"),
};
await shop.atHome("/txn", { method: "POST", body: JSON.stringify({ then: [order] }) });
await sell('grüße\t"5"\n', "sales/grüße", { order: JSON.rawJSON("9007199254740993") });
await sell("late", "sales/2");
await submit("kinds", {
  if: [{ key: "sales/2", json: { cents: 320 } }, { key: "sales/3", exists: true }],
  then: [
    { op: "put", key64: btoa("sales/\xe0\0\0"), value: "AID/", encoding: "base64" },
    { op: "put", key: "sales/status", value: "open", ttl: 86_400 },
    { op: "delete", key: "sales/2" },
    { op: "touch", key: "sales/3", ttl: 86_400 },
    { op: "sum", key: "stock/sum", by: 5 },
    { op: "min", key: "stock/min", by: 6 },
    { op: "max", key: "stock/max", by: 7 },
  ],
});
await sell("6");
const before = await shop.describe();
await shop.stopProxy();
shop.cluster.signal(node, "SIGTERM");
await node.process.status;

const [out] = Deno.args;
Deno.mkdirSync(out);
Deno.writeFileSync(`${out}/proxy.zst`, packFolder(folder.file("proxy")));
Deno.writeFileSync(`${out}/node.zst`, packFolder(node.dataDir));
for (const { name } of Deno.readDirSync(folder.file("proxy/outbox"))) console.log(name);

shop.cluster.spawn(node);
await shop.startProxy("online");
await shop.awaitDelivery();
const after = await shop.describe();
Deno.writeTextFileSync(`${out}/expected.jsonl`, `${JSON.stringify({ before, after })}\n`);
