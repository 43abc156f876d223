// Tests a commit that is resent after a failover and replayed from the idempotency table, which may
// omit records.

import { assert, assertEquals } from "@std/assert";
import { Database } from "../../src/kv_connect/key_layout.ts";
import { Databases } from "../../src/kv_connect/databases.ts";
import { Encoding, MutationType } from "../../src/kv_connect/messages.ts";
import { NodeDigest } from "../../src/platform/deno/mod.ts";
import { LimitingNode } from "../redis/harness.ts";
import { SeededRandom } from "../sim/world/random.ts";

/** The number 1 as V8 serializes it. */
const ONE = Uint8Array.of(0xff, 0x0f, 0x49, 0x02);

function adding(...keys: string[]) {
  const mutations = keys.map((key) => (
    { type: MutationType.Sum, key, data: ONE, encoding: Encoding.V8, expiresAtMs: 0 }
  ));
  return { checks: [], mutations, enqueueCount: 0 };
}

Deno.test("a sum that lost a race is retried although the replay omits its key", async () => {
  const node = new LimitingNode();
  const databases = new Databases({
    service: node,
    random: new SeededRandom(1),
    digest: new NodeDigest(),
    requestTimeoutMs: 1000,
  });
  const database = new Database("default");
  // Only the first of these records fits in the idempotency table.
  const [before, key] = ["b".repeat(2000), "k".repeat(2000)];
  await databases.write(database, adding(before));
  const { write } = node;
  node.write = async (...request) => {
    node.write = write;
    await databases.write(database, adding(key));
    await write.apply(node, request);
    return await write.apply(node, request);
  };
  const versionstamp = await databases.write(database, adding(before, key));
  assert(versionstamp !== undefined, "a commit without checks cannot fail a check");
  const { ranges: [[entry]] } = await databases.readKeys(database, [key]);
  assertEquals(entry.versionstamp, versionstamp);
});
