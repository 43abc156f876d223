// Tests the turns in which partitions take their snapshots.

import { assert, assertEquals } from "@std/assert";
import { SNAPSHOT_WRITES_MAX } from "../../../src/base/limits.ts";
import { SnapshotTurns } from "../../../src/node/hosting/snapshot_turns.ts";

const IGNORE = () => {};

Deno.test("snapshots run together up to the size limit, and a larger one runs alone", () => {
  const turns = new SnapshotTurns(100);
  const ends = [turns.tryBegin(60, IGNORE), turns.tryBegin(40, IGNORE)];
  assertEquals(turns.tryBegin(1, IGNORE), undefined);
  for (const end of ends) end();
  assert(turns.tryBegin(500, IGNORE));
  assertEquals(turns.tryBegin(1, IGNORE), undefined);
});

Deno.test("refused snapshots are woken once and in order, and are not overtaken", () => {
  const turns = new SnapshotTurns(100);
  const woken = [];
  const [large, small] = ["large", "small"].map((name) => () => woken.push(name));
  const end = turns.tryBegin(10, IGNORE);
  for (let turn = 0; turn < 2; turn++) {
    assertEquals([turns.tryBegin(95, large), turns.tryBegin(5, small)], [undefined, undefined]);
  }
  end();
  assertEquals(woken, ["large", "small"]);
  assert(turns.tryBegin(95, large) && turns.tryBegin(5, small));
});

Deno.test("many small partitions do not write their snapshots all at once", () => {
  const turns = new SnapshotTurns(100);
  const ends = Array.from({ length: 50 }, () => turns.tryBegin(0, IGNORE));
  assertEquals(ends.filter(Boolean).length, SNAPSHOT_WRITES_MAX);
});

Deno.test("a snapshot that a follower waits for goes before the routine ones", () => {
  const turns = new SnapshotTurns(100);
  const begun = [];
  const ask = (name, isUrgent) => {
    const attempt = () => turns.tryBegin(80, attempt, isUrgent) && begun.push(name);
    attempt();
  };
  const end = turns.tryBegin(80, IGNORE);
  ask("routine", false);
  ask("repair", true);
  end();
  assertEquals(begun, ["repair"]);
});
