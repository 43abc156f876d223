import { assert } from "@std/assert";
import { SteadyRate } from "../../src/transport/steady_rate.ts";

Deno.test("a lull just before a foreign queue does not lower the rate that a link may keep", () => {
  const rate = new SteadyRate();
  let [atMs, offset] = [0, 0];
  /** Delivers data for a while, and returns the last window. */
  const deliver = (durationMs, bytesPerMs, tripMs, isLate) => {
    let windowBytes;
    for (const endMs = atMs + durationMs; atMs < endMs;) {
      [atMs, offset] = [atMs + 100, offset + 100 * bytesPerMs];
      windowBytes = rate.computeWindowBytes({ atMs, offset }, { tripMs, isLate, isAwaited: false });
    }
    return windowBytes;
  };
  deliver(10_000, 200, 40, false);
  deliver(1500, 20, 40, false);
  const windowBytes = deliver(2000, 200, 600, true);
  assert(windowBytes >= 200 * 600, `a window of ${windowBytes} bytes cannot carry the writes`);
});
