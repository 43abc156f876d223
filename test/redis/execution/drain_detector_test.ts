// Tests which batches may use the memory reserve of a full node.

import { assertEquals } from "@std/assert";
import { CLAIM_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import { DrainDetector, measureExtent } from "../../../src/redis/execution/drain_detector.ts";
import { increment, put } from "../doubles.ts";

Deno.test("a batch drains if each of its writers removes something, or only marks jobs", () => {
  type Step = (detector: DrainDetector) => void;
  const extent = (count: number, added?: number) => ({ count, added });
  const lockOf = (sizeBytes: number): Step => (detector) =>
    detector.noteOperation(
      put({ value: new Uint8Array(sizeBytes - 1), expiry: { kind: "after", ttlMs: 1 } }),
    );
  const steps: Record<string, Step> = {
    put: (detector) => detector.noteOperation(put()),
    delete: (detector) => detector.noteOperation({ kind: "delete", key: "k" }),
    lock: lockOf(CLAIM_SIZE_BYTES_MAX),
    largeLock: lockOf(CLAIM_SIZE_BYTES_MAX + 1),
    read: (detector) => detector.noteListRead(2),
    mark: (detector) => detector.noteChange("set", extent(3), extent(4)),
    unmark: (detector) => detector.noteChange("set", extent(4), extent(3)),
    push: (detector) => detector.noteChange("list", extent(3), extent(4)),
    replace: (detector) => detector.noteChange("set", extent(3), extent(3)),
    ack: (detector) => detector.noteChange("stream", extent(3, 5), extent(3, 5)),
    addAndTrim: (detector) => detector.noteChange("stream", extent(3, 5), extent(2, 6)),
    end: (detector) => detector.endRequest(),
  };
  const isDraining = (names: string) => {
    const detector = new DrainDetector();
    for (const name of names.split(" ")) steps[name](detector);
    return detector.isDraining;
  };
  const draining = ["read", "delete put", "unmark push", "ack", "lock read mark mark"]
    .concat("delete put end read", "delete end lock read mark");
  const growing = ["put", "replace", "addAndTrim", "lock read", "read mark", "largeLock read mark"]
    .concat("lock lock read mark", "lock read mark mark mark", "lock read mark push")
    .concat("put end delete", "delete end put", "read end lock mark", "lock delete end read mark");
  assertEquals(draining.filter((names) => !isDraining(names)), []);
  assertEquals(growing.filter(isDraining), []);
});

Deno.test("only a put with a relative TTL counts as the lock of a request that marks jobs", () => {
  const after = { kind: "after", ttlMs: 1 } as const;
  for (
    const [operation, isDraining] of [
      [put({ expiry: after }), true],
      [put(), false],
      [put({ expiry: { kind: "at", timeMs: 1 } }), false],
      [{ ...increment(), expiry: after }, false],
    ]
  ) {
    const detector = new DrainDetector();
    detector.noteOperation(operation);
    detector.noteListRead(1);
    detector.noteChange("set", { count: 0 }, { count: 1 });
    assertEquals(detector.isDraining, isDraining);
  }
});

Deno.test("the extent of a collection that is no stream is its size", () => {
  assertEquals(measureExtent(new Set("ab")), { count: 2, added: undefined });
});
