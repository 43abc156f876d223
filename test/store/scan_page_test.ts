// Tests where one page of a range scan ends.

import { assertEquals } from "@std/assert";
import { SCAN_EXAMINED_MAX } from "../../src/base/limits.ts";
import { Records } from "../../src/store/records/records.ts";
import { readPage } from "../../src/store/scan_page.ts";
import { pageQuery, recordOf } from "./builders.ts";
import { times } from "../support/arrays.ts";

/** Reads a page at time 10 of the keys "a" to "d", of which "b" has expired and "c" will. */
function read(fields, locked?) {
  const records = new Records();
  for (const [key, expiresAtMs] of Object.entries({ a: undefined, b: 10, c: 11, d: undefined })) {
    records.set(recordOf(key, "vv", 1, { expiresAtMs }));
  }
  const page = readPage(records, 10, pageQuery(fields), locked);
  return { ...page, records: page.records.map(({ key, value }) => key + value).join() };
}

Deno.test("a page ends exactly at its limit or size, and resumes after the last key examined", () => {
  const two = { records: "avv,cvv", count: 2, resume: "c" };
  assertEquals([read({ limit: 2 }), read({ sizeBytesMax: 6 })], [two, two]);
  assertEquals(read({ sizeBytesMax: 7 }), { records: "avv,cvv,dvv", count: 3, resume: undefined });
  assertEquals(read({ want: "keys", sizeBytesMax: 2 }), { ...two, records: "a,c" });
});

Deno.test("a count reports how many of its keys will expire, if any", () => {
  assertEquals(read({ want: "count" }), {
    records: "",
    count: 3,
    examinedCount: 4,
    expiringCount: 1,
    resume: undefined,
  });
  const lasting = { records: "", count: 1, examinedCount: 2, resume: undefined };
  assertEquals(read({ want: "count", end: "c" }), lasting);
});

Deno.test("a page stops before a locked key, and names it only if it would start there", () => {
  assertEquals(read({}, "c"), { records: "avv", count: 1, resume: "b" });
  assertEquals(read({ reverse: true }, "c"), { records: "dvv", count: 1, resume: "d" });
  assertEquals(read({}, "a"), { records: "", count: 0, resume: undefined, locked: "a" });
});

Deno.test("a limit of 0 or an empty range reads nothing and waits for no lock", () => {
  for (const fields of [{ limit: 0 }, { start: "a", end: "a" }]) {
    assertEquals(read(fields, "a"), { records: "", count: 0, resume: undefined });
  }
});

Deno.test("a page examines a limited number of records, even if all have expired", () => {
  const expired = times(SCAN_EXAMINED_MAX + 1, (key) => ({ key, expiresAtMs: 1 }));
  assertEquals(readPage({ range: () => expired }, 1, pageQuery()).resume, SCAN_EXAMINED_MAX - 1);
});
