// Tests the reader of a partition's changes with pages that end at random places.

import { assert, assertEquals } from "@std/assert";
import { ChangeFeed } from "../../src/cli/follow/change_feed.ts";
import { WHOLE_REVISION } from "../../src/store/watch_position.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { testSeed } from "../support/seed.ts";

const REVISIONS = 12;

Deno.test("a change feed hands out each revision whole, wherever its pages end", async () => {
  const random = new SeededRandom(testSeed());
  for (let run = 0; run < 50; run++) {
    const history = Array.from(
      { length: REVISIONS },
      (_, i) =>
        Array.from({ length: 1 + random.int(4) }, (_, subIndex) => {
          return { kind: "put", key: `k${subIndex}`, value: "v", revision: i + 1, subIndex };
        }),
    ).flat();
    let readCount = 0;
    const changes = () => {
      const events = history.slice(readCount, readCount += 1 + random.int(3));
      const { revision, subIndex } = events.at(-1)!;
      const isWhole = history[readCount]?.revision !== revision;
      return { events, to: { revision, subIndex: isWhole ? WHOLE_REVISION : subIndex }, timeMs: 0 };
    };
    const feed = new ChangeFeed({ changes }, 1, 0);
    for (let position = 0; position < REVISIONS; position = feed.revision) {
      await feed.fill(Math.min(REVISIONS, position + 1 + random.int(3)), random.pick([1, 1e6]));
      assert(feed.revision > position, "the feed made no progress");
      assertEquals(
        feed.peek(feed.revision).map(({ deadlineMs: _, ...event }) => event),
        history.filter(({ revision }) => position < revision && revision <= feed.revision),
      );
      feed.drop(feed.revision);
    }
  }
});
