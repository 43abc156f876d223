// Tests of which groups are asked to take a snapshot so that the oldest WAL segment can be deleted.

import { assertEquals } from "@std/assert";
import { Maintenance } from "../../src/node/cluster/maintenance.ts";

const MIB = 1024 * 1024;

/**
 * Returns the groups that are asked for a snapshot. `pins` maps each group that pins the oldest
 * segment to its snapshot size.
 */
function asked(
  logBytes: number,
  pins: Readonly<Record<number, number>>,
  latest?: object,
): number[] {
  const wanted: number[] = [];
  const hosting = {
    unusable: () => [],
    all: () => [{ kind: "data", replica: {}, snapshots: { latest } }],
    get: (group: number) => ({
      kind: "data",
      replica: { snapshotSizeBytesMax: pins[group], wantSnapshot: () => wanted.push(group) },
    }),
  };
  const wal = {
    sizeBytes: logBytes,
    diskLow: false,
    oldestPins: () => Object.keys(pins).map(Number),
  };
  const housekeeping = new Maintenance(
    { wal, hosting } as unknown as ConstructorParameters<typeof Maintenance>[0],
  );
  for (let tick = 0; tick < 40; tick++) housekeeping.tick();
  return wanted;
}

Deno.test("idle groups take snapshots so that they do not pin the WAL of a busy group", () => {
  assertEquals(asked(100 * MIB, { 0: 10_000, 2: 0 }), [0, 2]);
  // No snapshot is taken while the WAL is small, or while a large group also pins the segment.
  assertEquals(asked(40 * MIB, { 0: 10_000 }), []);
  assertEquals(asked(100 * MIB, { 0: 10_000, 1: 30 * MIB }), []);
  // Many small snapshots are expensive too.
  const many = Object.fromEntries(Array.from({ length: 100 }, (_, i) => [i, 0]));
  assertEquals(asked(200 * MIB, many), []);
  assertEquals(asked(256 * MIB, { ...many, 1: 900 * MIB }).length, 100);
});

Deno.test("the WAL's size limit grows with checkpoints, but not with images", () => {
  const pins = { 1: 900 * MIB };
  assertEquals(asked(599 * MIB, pins, { kind: "checkpoint", sizeBytes: 900 * MIB }), []);
  assertEquals(asked(601 * MIB, pins, { kind: "checkpoint", sizeBytes: 900 * MIB }), [1]);
  assertEquals(asked(256 * MIB, pins, { kind: "image", sizeBytes: 900 * MIB }), [1]);
});
