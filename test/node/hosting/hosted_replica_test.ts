// Tests of the estimate of a replica's size.

import { assertEquals } from "@std/assert";
import { estimateDataBytes } from "../../../src/node/hosting/hosted_replica.ts";

Deno.test("a data replica is as large as its store, and another as its latest snapshot", () => {
  const sizes = { snapshots: { latest: { sizeBytes: 1 } }, machine: { store: { dataBytes: 2 } } };
  const replicas = [undefined, { kind: "meta", ...sizes }, { kind: "data", ...sizes }];
  assertEquals(replicas.map((hosted) => estimateDataBytes(hosted)), [0, 1, 2]);
});
