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

Deno.test("a deleted snapshot stands in for no more space than it had borrowed", () => {
  let freeBytes = 1000;
  const space = new SnapshotSpace({ freeBytes: () => freeBytes }, { monotonicMs: () => 0 });
  space.begin(1, 10, 10).writtenBytes = 10;
  freeBytes -= 10;
  space.end(1);
  // The log has not written to its preallocated segments yet.
  freeBytes -= 600;
  assertEquals(space.measureSpareBytes(), 400);
});
