// Checks when a node gives up its leaderships for a lack of CPU time, and when it takes them back.

import { assert, assertEquals } from "@std/assert";
import { SlowCpuDetector } from "../../../src/node/admission/slow_cpu_detector.ts";

function setUp() {
  const detector = new SlowCpuDetector();
  let nowMs = 0;
  /** Keeps the pressures for `durationMs`, and returns whether the node is slow then. */
  const keep = (durationMs, own, ...peers) => {
    for (const endMs = nowMs + durationMs; nowMs < endMs;) {
      detector.update(nowMs += 100, own, peers);
    }
    return detector.isSlow;
  };
  const measureHoldMs = () => {
    const sinceMs = nowMs;
    while (keep(1000, 0, 0, 0));
    return nowMs - sinceMs;
  };
  return { keep, measureHoldMs, notePeerTry: () => detector.notePeerTry(nowMs) };
}

Deno.test("a node is not slow if it is alone, briefly busy, or as busy as a peer", () => {
  const { keep } = setUp();
  assertEquals([keep(9000, 0.9), keep(9000, 0.9, 0.8, 0), keep(500, 0.9, 0, 0)], [
    false,
    false,
    false,
  ]);
});

Deno.test("a slow node tries again later, and waits longer after a relapse", () => {
  const { keep, measureHoldMs } = setUp();
  const [first, second] = [0, 1].map(() => (assert(keep(3000, 0.9, 0.1, 0)), measureHoldMs()));
  assert(second > 1.5 * first, `${first} ms, then ${second} ms`);
});

Deno.test("a node whose pressure has followed its leaderships takes them back and keeps them", () => {
  const { keep } = setUp();
  assertEquals([keep(3000, 0.9, 0, 0), keep(3000, 0, 0.9, 0), keep(30_000, 0.9, 0, 0)], [
    true,
    false,
    false,
  ]);
});

Deno.test("a saturated node with moderately busy peers is slow only if that outlasts a spike", () => {
  const { keep } = setUp();
  assertEquals([keep(9000, 0.55, 0.12, 0), keep(9000, 0.55, 0.12, 0)], [false, true]);
});

Deno.test("a node that alone falls behind is soon slow, unless all its peers are busy", () => {
  const results = [[0.3, 0], [0.3, 0.3]].map((peers) => {
    const detector = new SlowCpuDetector();
    for (let nowMs = 100; nowMs <= 5000; nowMs += 100) detector.update(nowMs, 0.6, peers, true);
    return detector.isSlow;
  });
  assertEquals(results, [true, false]);
});

Deno.test("a hot partition that a peer has given up is not passed on, but two nodes can be slow", () => {
  const [heir, other] = [setUp(), setUp()];
  heir.keep(3000, 0, 0.9, 0);
  other.keep(1800, 0.9, 0, 0);
  for (const { notePeerTry } of [heir, other]) notePeerTry();
  assertEquals([heir.keep(30_000, 0.9, 0), other.keep(1000, 0.9, 0, 0)], [false, true]);
});

Deno.test("a saturated node is still found slow after another has given up its leaderships", () => {
  const { keep, notePeerTry } = setUp();
  keep(8000, 0.5, 0.1, 0.1, 0.1, 0.5);
  notePeerTry();
  assert(keep(8000, 0.5, 0.1, 0.1, 0.1));
});

Deno.test("the leader of a lastingly hot partition tries less and less often", () => {
  const { keep } = setUp();
  const [, second, third] = [0, 1, 2].map(() => {
    let seconds = 0;
    while (!keep(1000, 0.5, 0.1, 0.1)) seconds++;
    keep(5000, 0.1, 0.5, 0.1);
    return seconds;
  });
  assert(third > 1.5 * second, `${second} s, then ${third} s`);
});

Deno.test("a hot partition of long ago does not delay the next try", () => {
  const { keep } = setUp();
  const measureWaitSeconds = () => {
    let seconds = 0;
    while (!keep(1000, 0.5, 0.1, 0.1)) seconds++;
    keep(5000, 0.1, 0.5, 0.1);
    return seconds;
  };
  const [, first] = [0, 1, 2, 3].map(measureWaitSeconds);
  keep(3 * 3_600_000, 0, 0, 0);
  assertEquals([0, 1].map(measureWaitSeconds)[1], first);
});
