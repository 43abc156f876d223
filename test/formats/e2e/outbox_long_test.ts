// Backward compatibility tests against the outbox and the node that `../record_outbox.ts` recorded.

import { assertEquals, assertNotMatch } from "@std/assert";
import { Folder } from "../../cli/backup/loopback_cluster.ts";
import { unpackFolder } from "../archive.ts";
import { OutboxShop } from "../outbox_shop.ts";

const FIXTURE = new URL("../outbox_v1/", import.meta.url);
const { before, after } = JSON.parse(Deno.readTextFileSync(new URL("expected.jsonl", FIXTURE)));

function unpack(folder: Folder): void {
  unpackFolder(Deno.readFileSync(new URL("proxy.zst", FIXTURE)), folder.file("proxy"));
  unpackFolder(Deno.readFileSync(new URL("node.zst", FIXTURE)), folder.file("n1"));
}

async function checkDelivery(shop: OutboxShop) {
  await shop.startProxy("online");
  await shop.awaitDelivery();
  assertEquals(await shop.describe(), after);
  assertEquals((await shop.atHome("/key/sales/log")).value, '1 2 3 4 grüße\t"5"\n 6 ');
}

Deno.test("a proxy opens an outbox of format 1 whole, and delivers its pending entries", async () => {
  using folder = new Folder();
  unpack(folder);
  await using shop = new OutboxShop(folder.path);
  await Promise.all([shop.cluster.ready(), shop.startProxy("offline")]);
  assertEquals(await shop.describe(), before);
  await checkDelivery(shop);
  // `describe` rounds this number.
  const exact = { if: [{ key: "sales/grüße", value: '{"order":9007199254740993}' }] };
  const { succeeded } = await shop.atHome("/txn", { method: "POST", body: JSON.stringify(exact) });
  assertEquals(succeeded, true);
  assertNotMatch(Deno.readTextFileSync(folder.file("proxy.log")), /outbox_(damaged|resumed)/);
});

Deno.test("a proxy without its marks finds its position and verdicts in cursors of format 1", async () => {
  using folder = new Folder();
  unpack(folder);
  const names = [...Deno.readDirSync(folder.file("proxy/outbox"))].map(({ name }) => name);
  const marks = names.filter((name) => name.endsWith(".marks"));
  assertEquals(marks.length, 2);
  for (const name of marks) Deno.removeSync(folder.file(`proxy/outbox/${name}`));
  await using shop = new OutboxShop(folder.path);
  await shop.cluster.ready();
  await checkDelivery(shop);
});
