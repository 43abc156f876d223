// Tests the parameters and the cursors of a scan.

import { assertEquals } from "@std/assert";
import { SCAN_JSON_LIMIT_DEFAULT, SCAN_LIMIT_MAX } from "../../../src/base/limits.ts";
import { CursorWriter } from "../../../src/http/cursor_codec.ts";
import {
  parseScanRequest,
  parseSnapshotParameter,
  scanCursor,
} from "../../../src/http/scan/scan_request.ts";
import { assertRows, digest, rejected, toParameters } from "../unit_fixtures.ts";

const parse = (parameters, lines = false) =>
  parseScanRequest(toParameters(parameters), lines, digest);

Deno.test("only a JSON page has a default limit, and a count takes no paging", () => {
  const outOfRange = rejected("invalid-parameter", "must be 1 to");
  const uncountable = rejected("invalid-parameter", "countOnly");
  return assertRows((parameters, lines) => {
    const { want, limit } = parse(parameters, lines);
    return [want, limit];
  }, [
    [{}, false, ["records", SCAN_JSON_LIMIT_DEFAULT]],
    [{ keysOnly: "" }, true, ["keys", Infinity]],
    [{ countOnly: "" }, false, ["count", Infinity]],
    [{ limit: "1" }, true, ["records", 1]],
    [{ limit: `${SCAN_LIMIT_MAX}` }, false, ["records", SCAN_LIMIT_MAX]],
    ...["0", "1.5", `${SCAN_LIMIT_MAX + 1}`].map((limit) => [{ limit }, false, outOfRange]),
    [{ countOnly: "" }, true, uncountable],
    ...[{ keysOnly: "" }, { limit: "1" }, { cursor: "" }]
      .map((more) => [{ countOnly: "", ...more }, false, uncountable]),
    [{ snapshot: "s", consistency: "stale" }, false, rejected("invalid-parameter", "leaders")],
  ]);
});

Deno.test("an error about a snapshot uses the name that the client used", () =>
  assertRows((parameters) => parseSnapshotParameter(toParameters(parameters)), [
    [{ moment: "s-1" }, "s-1"],
    [{ moment: "!" }, rejected("invalid-parameter", "moment must be")],
    [{ snapshot: "" }, rejected("invalid-parameter", "snapshot must be")],
  ]));

Deno.test("a cursor narrows the range after its key, which must lie in the range", () => {
  const outside = rejected("invalid-cursor", "outside the range");
  return assertRows((parameters, lastKey) => {
    const cursor = scanCursor(parse(parameters), lastKey, new Map());
    return parse({ ...parameters, cursor }).range;
  }, [
    [{ prefix: "b" }, "b", { start: "b\0", end: "c" }],
    [{ prefix: "b", reverse: "" }, "b1", { start: "b", end: "b1" }],
    [{ start: "b" }, "z", { start: "z\0", end: undefined }],
    [{ prefix: "b" }, "a", outside],
    [{ prefix: "b" }, "c", outside],
  ]);
});

Deno.test("a cursor carries the first applied indexes in partition order", () => {
  const cursor = scanCursor(parse({}), "k", new Map([[2, 5], [1, 8]]));
  assertEquals([...parse({ cursor }).firstApplied], [[1, 8], [2, 5]]);
});

Deno.test("a cursor needs the tag of a scan, and the same parameters apart from the limit", () => {
  const cursor = scanCursor(parse({}), "k", new Map());
  const otherTag = new CursorWriter().number(1).bytes(parse({}).parametersHash).bytes("k")
    .positions([]).finish();
  return assertRows((parameters) => parse(parameters).limit, [
    [{ cursor, limit: "3" }, 3],
    [{ cursor: otherTag }, rejected("invalid-cursor", "not issued")],
    ...[{ start: "a" }, { end: "z" }, { reverse: "" }, { keysOnly: "" }]
      .map((more) => [{ cursor, ...more }, rejected("invalid-cursor", "other parameters")]),
  ]);
});
