// Tests which followers a leader finds too slow for its log.

import { assertEquals } from "@std/assert";
import { FollowerPace } from "../../src/replica/follower_pace.ts";
import { VirtualClock } from "../support/virtual_clock.ts";
import { silentLog } from "../wal/rig.ts";

Deno.test("a follower is too slow if it loses ground, and not if it is late, gaining or dead", () => {
  const clock = new VirtualClock();
  const pace = new FollowerPace(clock, silentLog);
  /** Position of each follower after some seconds, in which the log grows by 100 per second. */
  const followers = {
    late: (seconds) => 10_000 + 100 * (seconds - 3),
    gaining: (seconds) => 150 * seconds,
    dead: () => 9000,
    slow: (seconds) => 10_000 + 60 * seconds,
  };
  const at = (seconds) => ({
    lastIndex: 10_000 + 100 * seconds,
    status: () => ({
      progress: Object.entries(followers).map(([id, match]) => ({ id, match: match(seconds) })),
    }),
  });
  for (let seconds = 0; seconds <= 30; seconds++) {
    clock.nowMs = 1000 * seconds;
    pace.tick(at(seconds));
  }
  assertEquals(pace.listTooSlow(at(30)), ["slow"]);
  followers.slow = () => 13_000;
  assertEquals(pace.listTooSlow(at(30)), []);
});
