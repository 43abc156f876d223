// Tests of watch progress events and their cache.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { readWatchCursor } from "../../src/http/cursor_codec.ts";
import { ProgressTexts } from "../../src/http/watch/watch_progress.ts";
import { WHOLE_REVISION } from "../../src/store/mod.ts";

function at(partition: number, revision: number, subIndex = WHOLE_REVISION): PartitionPosition {
  return { partition, position: { revision, subIndex } };
}

Deno.test("a progress event has each partition's applied index and a cursor for those positions", () => {
  const positions = [at(1, 7), at(4, 9, 2)];
  const text = new ProgressTexts().of(positions);
  const [, id, data] = /^event: progress\nid: (.+)\ndata: (.+)\n\n$/.exec(text)!;
  assertEquals(readWatchCursor(id), positions);
  assertEquals(JSON.parse(data), { applied: { 1: 7, 4: 8 } });
});

Deno.test("a cached progress event is reused only for identical positions", () => {
  const texts = new ProgressTexts();
  const positions = [at(1, 7), at(2, 5)];
  const first = texts.of(positions);
  assertEquals(texts.of([at(1, 7), at(2, 5)]), first);
  const others = [
    [at(1, 7)],
    [at(1, 7), at(3, 5)],
    [at(1, 8), at(2, 5)],
    [at(1, 7), at(2, 5, 0)],
    [at(1, 7), at(2, 5), at(3, 0)],
  ];
  for (const other of others) assert(texts.of(other) !== first);
  positions[1] = at(2, 6);
  const moved = texts.of(positions);
  assertEquals(moved, new ProgressTexts().of(positions));
  positions[1] = at(2, 7);
  assertEquals(texts.of(positions), new ProgressTexts().of(positions));
});

Deno.test("a progress event has its own cluster suffix, and may have no positions", () => {
  const texts = new ProgressTexts();
  assertMatch(texts.of([]), /"applied":\{\}/);
  for (const mark of [".a", ".b", ""]) {
    assertEquals(texts.of([at(1, 7)], mark), new ProgressTexts().of([at(1, 7)], mark));
  }
});

Deno.test("a cached progress event is not reused after a change of any one position", () => {
  for (
    const other of [[at(1, 7)], [at(1, 7), at(3, 5)], [at(1, 7), at(2, 6)], [at(1, 7), at(2, 5, 0)]]
  ) {
    const texts = new ProgressTexts();
    texts.of([at(1, 7), at(2, 5)]);
    assertEquals(texts.of(other), new ProgressTexts().of(other));
  }
});
