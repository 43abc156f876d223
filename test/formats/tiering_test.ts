// Tests that the checkpoint and the log recorded at feature level 23 still load and replay.

import { assertEquals } from "@std/assert";
import { Buffer } from "node:buffer";
import { Level } from "../../src/base/levels.ts";
import { plainValue } from "../../src/store/mod.ts";
import { TieredDriver } from "../store/cold/support.ts";
import { replayRecordedLog } from "./recorded_log.ts";

const bytesOf = (base64) => new Uint8Array(Buffer.from(base64, "base64"));

Deno.test("a recorded checkpoint loads with its cold values and its state hash", () => {
  const text = Deno.readTextFileSync(new URL("tiering_v23.jsonl", import.meta.url));
  const { hash, checkpoint, values } = JSON.parse(text);
  const driver = new TieredDriver();
  const { log, store } = driver;
  for (const entry of values) {
    log.entries.set(entry.address, { ...entry, value: bytesOf(entry.value) });
  }
  driver.load(checkpoint.map(bytesOf), "checkpoint");
  assertEquals([store.size, store.cold.size, store.nextExpiryMs()], [304, 303, 5000]);
  const read = (key) => plainValue(log.read(() => store.get(key)).value);
  assertEquals(["inline/299", "compressed"].map(read), ["value 299", "z".repeat(1000)]);
  assertEquals(driver.hash(), hash);
});

Deno.test("the limit on value reads applies to a recorded log only after its tiering mark", () => {
  for (const store of replayRecordedLog("read_limit_v23.jsonl")) {
    assertEquals([store.level, store.isTiered], [Level.Tiering, true]);
  }
});
