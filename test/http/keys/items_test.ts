// Tests page queries, page cursors and the transaction that adds items to a collection.

import { assertEquals } from "@std/assert";
import { ITEMS_PAGE_MAX, JSON_VALUES_MAX } from "../../../src/base/limits.ts";
import {
  buildAddItemsTxn,
  canResume,
  encodeItemsCursor,
  pageValuesMax,
  parsePageQuery,
} from "../../../src/http/keys/items.ts";
import { assertRows, bytes, defined, rejected, toParameters } from "../unit_fixtures.ts";

const LIST = "application/x-redis-list+json";
const HASH = "application/x-redis-hash+json";
const ABSENT = { kind: "absent" };

Deno.test("a limit, a cursor or a snapshot makes a read paginated", () => {
  const next = { list: 1, place: 20, key: "a:\n" };
  const after = encodeItemsCursor({ next, record: { revision: 7 } });
  const outOfRange = rejected("invalid-parameter", "must be 1 to");
  return assertRows((parameters) => defined(parsePageQuery(toParameters(parameters))), [
    [{ after: "" }, undefined],
    [{ limit: "1" }, { itemsMax: 1 }],
    [{ limit: `${ITEMS_PAGE_MAX}` }, { itemsMax: ITEMS_PAGE_MAX }],
    ...["0", "1.5", `${ITEMS_PAGE_MAX + 1}`].map((limit) => [{ limit }, outOfRange]),
    [{ snapshot: "s" }, { itemsMax: ITEMS_PAGE_MAX, snapshotId: "s" }],
    [{ after }, { itemsMax: ITEMS_PAGE_MAX, revision: 7, after: next }],
    [{ after: "YQ" }, rejected("invalid-cursor")],
  ]);
});

Deno.test("only a positional cursor is invalidated by a change", () =>
  assertRows(canResume, [
    [undefined, { revision: 8, contentType: LIST }, true],
    [{ revision: 7 }, undefined, true],
    [{ revision: 7 }, { revision: 7, contentType: LIST }, true],
    [{ revision: 7 }, { revision: 8, contentType: LIST }, false],
    [{ revision: 7 }, { revision: 8, contentType: HASH }, true],
  ]));

Deno.test("only a page of a stream may have more than three values for each item", () =>
  assertRows(pageValuesMax, [
    ["application/x-redis-stream+json", JSON_VALUES_MAX],
    [LIST, 3 * ITEMS_PAGE_MAX + 1],
    [null, 3 * ITEMS_PAGE_MAX + 1],
  ]));

Deno.test("the body must match a collection type, and has a bounded number of items", async () => {
  const list = (length) => bytes(JSON.stringify(Array(length).fill("")));
  assertEquals(buildAddItemsTxn("k", LIST, list(2 * ITEMS_PAGE_MAX), ABSENT).kind, "txn");
  await assertRows((type, body) => buildAddItemsTxn("k", type, body, ABSENT), [
    [LIST, list(2 * ITEMS_PAGE_MAX + 1), rejected("value-too-large")],
    [HASH, list(1), rejected("invalid-body")],
    [null, list(1), rejected("invalid-body")],
  ]);
});
