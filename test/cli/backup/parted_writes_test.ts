// Tests which changes of a large collection count as one import, and as part of a mass change.

import { assertEquals } from "@std/assert";
import { MassChangeDetector } from "../../../src/cli/history/mass_changes.ts";
import { PartTracker } from "../../../src/cli/history/parted_writes.ts";
import { encodeListsChange } from "../../../src/store/collections/change.ts";
import { editsFromJson } from "../../../src/store/mod.ts";

const contentType = "application/x-redis-set+json";
const range = (count) => Array.from({ length: count }, (_, i) => i);

function page(key, count, isNew = false) {
  const { edits } = editsFromJson(contentType, JSON.stringify(range(count).map(String)), isNew);
  const value = { long: encodeListsChange({ kind: "edit", isNew, edits }) };
  return [{ kind: "put", key, contentType, value }];
}

const remove = (key) => [{ kind: "delete", key }];
const replace = (key) => [remove(key), page(key, 10_000, true), page(key, 7)];
const strings = range(40).map((i) => ({ kind: "put", key: `t/s/${i}`, value: "bad" }));

/** Takes the revisions of some seconds. Returns what the import of `strings` does with each key. */
function classify(seconds) {
  const tracker = new PartTracker();
  let [found, revision] = [undefined, 0];
  const detector = new MassChangeDetector("t/", (_, change) => found ??= change);
  for (const [second, revisions] of Object.entries(seconds)) {
    const wallMs = 1e6 + 1000 * Number(second);
    for (const events of revisions) {
      revision++;
      events.forEach((event, subIndex) => {
        const parts = tracker.take({ ...event, revision, subIndex }, wallMs, wallMs - 1000);
        const { kind: type, key } = event;
        detector.add({ type, key, partition: 1, revision, wallMs, recordedMs: wallMs, parts });
      });
    }
    detector.endBatch(wallMs);
  }
  detector.flush();
  return Object.fromEntries(
    [...found.collections].map(([{ key }, isMember]) => [key, isMember ? "undone" : "named"]),
  );
}

Deno.test("an import includes its collections, also slow ones, but no earlier import", () => {
  const found = classify({
    0: replace("t/earlier"),
    14: [...replace("t/near"), ...replace("t/a")],
    20: replace("t/a"),
    21: [remove("t/b"), page("t/b", 10_000, true)],
    26: [page("t/b", 10_000), strings],
    27: replace("t/c"),
    31: replace("t/late"),
    60: replace("t/other"),
  });
  assertEquals(found, {
    "t/near": "named",
    "t/a": "undone",
    "t/b": "undone",
    "t/c": "undone",
    "t/late": "named",
  });
});

Deno.test("a page that another client may have added puts a collection in doubt", () => {
  const found = classify({
    0: [strings, ...replace("t/a"), page("t/a", 1), ...replace("t/b").slice(0, 2)],
    5: [page("t/b", 1)],
  });
  assertEquals(found, { "t/a": "named", "t/b": "named" });
});

Deno.test("an earlier deletion is not taken for the import's, nor is what followed it", () => {
  const found = classify({
    0: [remove("t/a"), [...remove("t/b"), ...remove("t/x")]],
    9: replace("t/earlier"),
    30: [strings, ...replace("t/a").slice(1), ...replace("t/b").slice(1)],
  });
  assertEquals(found, { "t/a": "named", "t/b": "undone" });
});

Deno.test("a deletion and a single page may be any client's, but further pages show an import", () => {
  const other = [{ kind: "put", key: "t/x", value: "x" }];
  const found = classify({
    0: [strings, remove("t/a"), page("t/a", 3000, true)],
    1: replace("t/b").toSpliced(1, 0, other),
  });
  assertEquals(found, { "t/a": "named", "t/b": "undone" });
});
