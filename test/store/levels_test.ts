// Tests the feature level of a partition's state, which only its log changes, and which snapshots
// and the state hash include.

import { assert, assertEquals, assertNotEquals, assertThrows } from "@std/assert";
import { CodecError } from "../../src/base/codec.ts";
import { Level, READABLE_LEVEL, readEntryLevel } from "../../src/base/levels.ts";
import { encodeEnvelope, OWNER_SIZE_BYTES } from "../../src/store/mod.ts";
import { bareKey, Driver, imageOf, inSession, loaded, put } from "./support.ts";

Deno.test("an entry can raise the level but not lower it, and snapshots and hashes include it", () => {
  const driver = new Driver();
  driver.put("a");
  const before = driver.hash();
  assertEquals([driver.store.level, imageOf(driver.store)[0][1]], [Level.First, 1]);
  driver.apply({ kind: "level", level: READABLE_LEVEL });
  assertEquals(driver.store.level, READABLE_LEVEL);
  assertNotEquals(driver.hash(), before);
  driver.apply({ kind: "level", level: Level.Levels });
  assertEquals(driver.store.level, READABLE_LEVEL);
  const copy = loaded(imageOf(driver.store));
  assertEquals([copy.level, copy.size], [READABLE_LEVEL, 1]);
});

Deno.test("an entry starts with its required level, and an unsupported level is rejected", () => {
  const old = encodeEnvelope({ timeMs: 0, command: put("a") });
  assertEquals(readEntryLevel(old), Level.First);
  const raise = encodeEnvelope({ timeMs: 0, command: { kind: "level", level: Level.Levels } });
  assertEquals(readEntryLevel(raise), Level.Levels);
  raise[0] = READABLE_LEVEL + 1;
  const driver = new Driver();
  const error = assertThrows(() => driver.store.apply(1, raise), CodecError);
  assert(error.message.includes(`level ${READABLE_LEVEL + 1}`), error.message);
});

Deno.test("at every level, a store that is loaded from its snapshot behaves like the original", () => {
  for (let level = Level.First; level <= READABLE_LEVEL; level++) {
    const [original, copy] = [new Driver(level), new Driver(level)];
    const write = (driver, timeMs) =>
      [bareKey("k"), inSession(1, 1)].flatMap((identity) =>
        ["a", "b"].map((key) => {
          const owned = level < Level.Owners
            ? identity
            : { ...identity, owner: key.repeat(OWNER_SIZE_BYTES) };
          return driver.apply(put(key, "v", { ttlMs: 100 }), timeMs, owned);
        })
      );
    for (const driver of [original, copy]) write(driver, 10);
    copy.reload();
    assertEquals(write(copy, 20), write(original, 20), `level ${level}`);
    assertEquals([copy.store.level, copy.hash()], [level, original.hash()]);
  }
});
