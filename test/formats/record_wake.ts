// Records the fixture for `wake_test.ts`: a partition log with the `wake` entries of feature level
// 28, and a snapshot taken between them. It was run once, on a checkout of release 059d2d42:
//
//   deno run -A test/formats/record_wake.ts > test/formats/wake_v28.jsonl

import { Buffer } from "node:buffer";
import { Level } from "../../src/base/levels.ts";
import { encodeEnvelope } from "../../src/store/mod.ts";
import { Driver, imageOf, put } from "../store/support.ts";

const HOUR_MS = 3_600_000;
const driver = new Driver(Level.OneServer);
const hex = (bytes) => Buffer.from(bytes).toString("hex");
const print = (line) => console.log(JSON.stringify(line));

function apply(command) {
  const entry = encodeEnvelope({ timeMs: 10 * driver.index, command });
  const { kind } = driver.store.apply(++driver.index, entry, driver.term).result;
  print({ entry: hex(entry), kind, hash: driver.hash() });
}

print({ level: Level.OneServer });
for (const hours of [1, 3, 5]) apply(put(`${hours}h`, "v", { ttlMs: hours * HOUR_MS }));
apply({ kind: "wake", wokeAtMs: 2 * HOUR_MS });
print({ image: imageOf(driver.store).map(hex) });

apply({ kind: "wake", wokeAtMs: 4 * HOUR_MS });
// A sleep that has been counted already changes nothing.
apply({ kind: "wake", wokeAtMs: 2 * HOUR_MS });
apply(put("after", "v", { ttlMs: HOUR_MS }));
