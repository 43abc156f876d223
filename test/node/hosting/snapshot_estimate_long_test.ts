// Tests that the estimate of a snapshot's size, on which the disk's ledger relies, follows the file.

import { assert } from "@std/assert";
import { utf8Bytes } from "../../../src/base/bytes.ts";
import { REDIS_TEXT_TYPE } from "../../../src/base/content_type.ts";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { estimateSnapshotBytes } from "../../../src/node/hosting/hosted_replica.ts";
import { encodeEnvelope } from "../../../src/store/mod.ts";
import { Driver, imageOf } from "../../store/support.ts";

Deno.test("the estimate covers a snapshot of tiny keys, and falls when they are deleted", () => {
  const driver = new Driver(NEWEST_LEVEL);
  const replica = { logBytes: 0 };
  const hosted = { kind: "data", snapshots: {}, machine: { store: driver.store }, replica };
  const applyToAll = (toOperation) => {
    for (let from = 0; from < 20_000; from += 1000) {
      const then = Array.from({ length: 1000 }, (_, i) => toOperation((from + i).toString(36)));
      const command = { kind: "txn", compares: [], then, else: [] };
      replica.logBytes += encodeEnvelope({ timeMs: 0, command }).length;
      driver.apply(command);
    }
    while (driver.store.stats().historyBytes > 0) {
      driver.apply({ kind: "trimHistory", sizeBytes: 0, limit: 1000 });
    }
  };
  const value = utf8Bytes("1");
  applyToAll((key) => ({ kind: "put", key, value, contentType: REDIS_TEXT_TYPE }));
  const fileBytes = imageOf(driver.store).reduce((sum, { length }) => sum + length, 0);
  const estimatedBytes = estimateSnapshotBytes(hosted);
  assert(fileBytes <= estimatedBytes && estimatedBytes < 1.5 * fileBytes, `${estimatedBytes}`);
  applyToAll((key) => ({ kind: "delete", key }));
  assert(estimateSnapshotBytes(hosted) < fileBytes / 20, `${estimateSnapshotBytes(hosted)}`);
});
