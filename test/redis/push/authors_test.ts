// Tests the record of which connection made a change.

import { assertEquals } from "@std/assert";
import { Authors } from "../../../src/redis/push/authors.ts";

Deno.test("a client is the sole author of a change only if nobody else has contributed", () => {
  const [authors, one, other] = [new Authors(), {}, {}];
  for (
    const [client, key] of [
      [one, "own"],
      [one, "own"],
      [one, "merged"],
      [other, "merged"],
      [one, "merged"],
    ]
  ) authors.record(client, key, 5);
  const changes = [[one, "own", 5], [other, "own", 5], [one, "own", 6], [one, "merged", 5]];
  assertEquals(changes.map((change) => authors.isSoleAuthor(...change)), [
    true,
    false,
    false,
    false,
  ]);
});
