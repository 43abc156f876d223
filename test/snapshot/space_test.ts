// Tests the spare space after a snapshot is deleted, on a file system that frees its blocks late.

import { assertEquals } from "@std/assert";
import { SnapshotSpace } from "../../src/snapshot/space.ts";

Deno.test("the space of a deleted snapshot hides nothing that the node takes afterwards", () => {
  let freeBytes = 1000;
  const load = { logBytes: 0 };
  const clock = { monotonicMs: () => 0 } as never;
  const space = new SnapshotSpace({ freeBytes: () => freeBytes }, clock, load);
  const writeSnapshot = (group, sizeBytes, replacedBytes) => {
    space.begin(group, sizeBytes, replacedBytes).writtenBytes = sizeBytes;
    freeBytes -= sizeBytes;
    space.end(group);
  };
  writeSnapshot(1, 400, 400);
  assertEquals(space.measureSpareBytes(), 1000);

  load.logBytes += 100;
  freeBytes -= 100;
  assertEquals(space.measureSpareBytes(), 900);
  writeSnapshot(2, 250, 50);
  assertEquals(space.measureSpareBytes(), 700);
  freeBytes += 400 + 50;
  assertEquals(space.measureSpareBytes(), 700);
});

Deno.test("deleted snapshots stand in for no more space than the recent ones had borrowed", () => {
  let [freeBytes, nowMs] = [1000, 0];
  const load = { logBytes: 0 };
  const space = new SnapshotSpace(
    { freeBytes: () => freeBytes },
    { monotonicMs: () => nowMs },
    load,
  );
  for (let i = 0; i < 100; i++) {
    nowMs += 1000;
    load.logBytes++;
    space.begin(1, 10, 10).writtenBytes = 10;
    freeBytes -= 10;
    space.end(1);
    freeBytes += 10;
  }
  // The log preallocates a segment.
  freeBytes -= 600;
  assertEquals(space.measureSpareBytes(), 400 + 2 * 10);
});
