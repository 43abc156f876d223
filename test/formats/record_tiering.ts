// Records the fixture for `tiering_test.ts`: a checkpoint of feature level 23 with the values that
// it names, and the state hash. It was run once:
//
//   deno run -A test/formats/record_tiering.ts > test/formats/tiering_v23.jsonl

import { Buffer } from "node:buffer";
import { utf8Bytes } from "../../src/base/bytes.ts";
import { TieredDriver } from "../store/cold/support.ts";
import { compressed, put } from "../store/support.ts";

const driver = new TieredDriver();
const base64 = (bytes) => Buffer.from(bytes).toString("base64");
const print = (line) => console.log(JSON.stringify(line));

for (let i = 0; i < 300; i++) driver.apply(put(`inline/${i}`, `value ${i}`));
driver.apply({ kind: "raiseRevisions", floor: 2 ** 40 });
driver.apply(put("replaced", "first"));
driver.apply(put("replaced", "a value that is too long to be inline"));
driver.apply(put("expiring", "x".repeat(21), { ttlMs: 5000, contentType: "a/b" }));
driver.apply({ ...put("compressed"), value: compressed(utf8Bytes("z".repeat(1000))) });
driver.spill();
driver.apply(put("hot", "named by the history"));
print({
  hash: driver.hash(),
  checkpoint: driver.checkpoint().map(base64),
  values: Array.from(
    driver.log.entries,
    ([address, entry]) => ({ address, ...entry, value: base64(entry.value) }),
  ),
});
