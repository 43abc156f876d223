// Tests which batches may use the memory reserve of a full node.

import { assertEquals } from "@std/assert";
import { DrainDetector, measureExtent } from "../../../src/redis/keyspace/drain_detector.ts";

Deno.test("a batch drains if each of its writers removes something", () => {
  type Step = (detector: DrainDetector) => void;
  const extent = (count: number, added?: number) => ({ count, added });
  const steps: Record<string, Step> = {
    put: (detector) => detector.noteWrite(false),
    delete: (detector) => detector.noteWrite(true),
    pop: (detector) => detector.noteChange("key", extent(4), extent(3)),
    push: (detector) => detector.noteChange("key", extent(3), extent(4)),
    replace: (detector) => detector.noteChange("key", extent(3), extent(3)),
    ack: (detector) => detector.noteChange("key", extent(3, 5), extent(3, 5)),
    addAndTrim: (detector) => detector.noteChange("key", extent(3, 5), extent(2, 6)),
    end: (detector) => detector.endRequest(),
  };
  const isDraining = (names: string) => {
    const detector = new DrainDetector();
    for (const name of names.split(" ")) steps[name](detector);
    return detector.isDraining;
  };
  const draining = ["end", "delete put", "pop push", "ack", "delete put end"];
  const growing = ["put", "push", "replace", "addAndTrim", "put end delete", "delete end put"];
  assertEquals(draining.filter((names) => !isDraining(names)), []);
  assertEquals(growing.filter(isDraining), []);
});

Deno.test("the extent of a collection that is no stream is its size", () => {
  assertEquals(measureExtent(new Set("ab")), { count: 2, added: undefined });
});
