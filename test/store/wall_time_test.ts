// Tests how a partition converts Unix deadlines, and when its offset from the wall clock changes.

import { assert, assertEquals } from "@std/assert";
import { Level, readEntryLevel } from "../../src/base/levels.ts";
import { formatSortableTime } from "../../src/client/coordination/delayed_messages.ts";
import { encodeEnvelope } from "../../src/store/mod.ts";
import { expireAtWallTime } from "../../src/store/wall_time.ts";
import {
  after,
  batchOf,
  entryOf,
  incrementOf,
  prepareOf,
  putOf,
  settleOf,
  txn,
} from "./builders.ts";
import { TieredDriver } from "./cold/support.ts";
import { eventsAfter } from "./events.ts";
import { Driver, put } from "./support.ts";

function offsetCommand(offset) {
  const wall = {
    aheadMs: 0,
    behindMs: 0,
    slowestClockId: 7,
    slowestLagMs: 3,
    stepMs: 0,
    ...offset,
  };
  return { kind: "clockLag", lagMs: 0, isExact: true, wall };
}

function putUntil(wallMs) {
  return txn([{ ...putOf("k"), expiry: expireAtWallTime(wallMs) }]);
}

Deno.test("a Unix deadline is converted by the logged offset, which a snapshot keeps", () => {
  const rows = [
    [{ aheadMs: 500 }, 1000, 1500],
    [{ behindMs: 300 }, 1000, 700],
    [{ behindMs: 3000 }, 1000, undefined],
    [{ aheadMs: 500 }, Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER],
  ];
  for (const [offset, wallMs, expectedMs] of rows) {
    const driver = new Driver(Level.Progress);
    driver.apply(offsetCommand(offset));
    driver.reload();
    driver.apply(putUntil(wallMs));
    assertEquals(driver.store.get("k")?.expiresAtMs, expectedMs);
  }
});

Deno.test("only the entries that use the offset need level Progress", () => {
  const levelOf = (command) => readEntryLevel(encodeEnvelope({ timeMs: 0, command }));
  for (const command of [offsetCommand(), putUntil(1), prepareOf(1, putUntil(1))]) {
    assertEquals(levelOf(command), Level.Progress);
  }
  assert(levelOf({ kind: "clockLag", lagMs: 1, isExact: true }) <= Level.Unattended);
});

Deno.test("the offset stays while a Unix deadline is prepared, but not for other parts", () => {
  for (const [part, offsetMs] of [[putUntil(1000), 0], [txn([putOf("k")]), 500]]) {
    const driver = new Driver(Level.Progress);
    driver.apply(prepareOf(1, part));
    driver.apply(offsetCommand({ aheadMs: 500 }));
    assertEquals(driver.store.wallOffsetMs, offsetMs);
  }
});

Deno.test("a due time holds a lag back, whether or not its write is batched", () => {
  const message = put(`{queue/q}/s/${formatSortableTime(5000)}/id`, "v");
  for (const isBatched of [false, true]) {
    const driver = new Driver(Level.Progress);
    driver.apply({ kind: "clockLag", lagMs: 9000, isExact: false });
    const batch = batchOf(entryOf(message), entryOf(put("other", "v")));
    if (isBatched) driver.store.applyBatched(++driver.index, batch, false, driver.term);
    else driver.apply(message);
    driver.apply({ kind: "clockLag", lagMs: 9000, isExact: true });
    assertEquals(driver.store.timeMs, 0);
  }
});

Deno.test("partition time follows a jump only if that shortens no relative TTL", () => {
  const relative = put("r", "v", { ttlMs: 100 });
  const extended = txn([putOf("r", "v", { expiry: after(100) })]);
  const raise = { kind: "level", level: Level.Progress };
  const counter = txn([putOf("n", "1", { expiry: expireAtWallTime(9000, Level.Progress) })]);
  const increment = txn([incrementOf("n", { expiry: { kind: "keep" } })]);
  const rows = [
    [[raise], 500],
    [[raise, counter, increment], 500],
    [[relative, raise, { kind: "delete", key: "r" }], 500],
    [[relative, raise], 0],
    [[raise, relative], 0],
    [[raise, extended], 0],
    [[raise, prepareOf(1, extended)], 0],
  ];
  for (const [commands, timeMs] of rows) {
    const driver = new Driver(Level.Unattended);
    for (const command of [...commands, putUntil(9000)]) driver.apply(command);
    driver.reload();
    driver.apply(offsetCommand({ stepMs: 500 }));
    assertEquals([driver.store.timeMs, driver.store.wallOffsetMs], [timeMs, timeMs - 500]);
  }
});

const until = (key, wallMs) =>
  putOf(key, "1", { expiry: expireAtWallTime(wallMs, Level.Progress) });

Deno.test("a jump moves the absolute deadlines of both tiers and no TTL, through later writes", () => {
  const hashes = [false, true].map((isCold) => {
    const driver = new TieredDriver(Level.Progress);
    const names = Array.from({ length: 600 }, (_, i) => `k${1000 + i}`);
    // Later keys expire sooner, and every third has a relative TTL.
    const write = (key, i) => i % 3 ? until(key, 2000 - i) : putOf(key, "1", { ttlMs: 2000 - i });
    names.forEach((key, i) => driver.apply(txn([write(key, i)])));
    driver.apply(txn([until("counter", 5000), until("old", 5000), until("reset", 5000)]));
    driver.apply({ kind: "trimHistory", sizeBytes: 0, limit: 65_536 });
    if (isCold) driver.evict();
    driver.apply(txn([incrementOf("counter", { expiry: { kind: "keep" } })]));
    driver.apply(txn([{ kind: "move", key: "new", from: "old" }]));
    driver.apply(txn([putOf("reset", "1", { expiry: after(5000) })]));
    driver.apply({ kind: "trimHistory", sizeBytes: 0, limit: 65_536 });
    if (isCold) driver.evict();
    driver.apply(offsetCommand({ stepMs: 500 }));
    driver.load(driver.checkpoint(), "checkpoint");
    assertEquals(driver.store.nextExpiryMs(), 901);
    const expiries = ["counter", "new", "reset"].map((key) =>
      driver.store.metadata(key).expiresAtMs
    );
    assertEquals(expiries, [4500, 4500, 5000]);
    driver.timeMs = 1450;
    const position = { revision: driver.index, subIndex: 1e9 };
    driver.apply({ kind: "expire", limit: 1000 });
    const reaped = eventsAfter(driver.store, position, 1e6).map(({ key }) => key);
    const expected = names.map((key, i) => [2000 - i - (i % 3 ? 500 : 0), key])
      .filter(([timeMs]) => timeMs <= 1450).sort(([a, x], [b, y]) => a - b || (x < y ? -1 : 1));
    assertEquals(reaped, expected.map(([, key]) => key));
    driver.load(driver.image(), "image");
    assertEquals(driver.store.metadata("new").expiresAtMs, 4500);
    return driver.hash();
  });
  assertEquals(hashes[0], hashes[1]);
});

Deno.test("a jump ends no deadline of a locked key before its transaction commits", () => {
  const driver = new Driver(Level.Progress);
  driver.apply(txn([until("n", 400), putOf("r", "v", { expiry: after(100) })]));
  driver.apply(prepareOf(1, txn([incrementOf("n", { expiry: { kind: "keep" } })])), 10);
  driver.apply(offsetCommand({ stepMs: 500 }));
  driver.apply(settleOf(1));
  assertEquals(driver.store.get("n").value, "2");
  driver.apply(offsetCommand({ stepMs: 500 }));
  assertEquals(driver.store.get("n"), undefined);
});
