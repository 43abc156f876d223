// Tests how a transaction accounts for its work, its range keys and its response.

import { assertEquals } from "@std/assert";
import { Overlay } from "../../../src/store/commands/overlay.ts";
import { TxnContext } from "../../../src/store/commands/txn_context.ts";
import { COLLECTION_MARKER } from "../../../src/store/value.ts";
import { limited, recordOf, TEXT } from "../builders.ts";
import { times } from "../../support/arrays.ts";

const record = recordOf("k", "value");
const RECORD_BYTES = 256 + 6 * ("k".length + TEXT.length) + "value".length;

function contextWith(limits) {
  const table = { get: () => undefined, range: () => [recordOf("a"), recordOf("b")] };
  return new TxnContext(new Overlay(table, 0, 2), limited(limits).limits);
}

Deno.test("the response takes records up to exactly its limit, and absent keys for free", () => {
  const context = contextWith({ answerSizeBytesMax: RECORD_BYTES });
  assertEquals(context.addToResponse(record), { revision: 1, record });
  assertEquals(context.addToResponse(undefined), { revision: 0 });
  assertEquals(context.addToResponse(record), "txn-too-large");
  assertEquals(context.usage, { workSizeBytes: 0, answerSizeBytes: 2 * RECORD_BYTES });
});

Deno.test("all ranges of a transaction share one limit on keys", () => {
  const context = contextWith({ rangeKeysMax: 5 });
  assertEquals(times(2, () => context.range("a", "z").length), [2, 2]);
  assertEquals(context.range("a", "z"), "range-too-large");
});

Deno.test("collections are rendered into the room that the response has left", () => {
  const markerBytes = RECORD_BYTES - "value".length;
  const answerSizeBytesMax = 3 * markerBytes + RECORD_BYTES + 12;
  const context = contextWith({ answerSizeBytesMax, valueSizeBytesMax: 10 });
  const marker = recordOf("k", COLLECTION_MARKER);
  const states = [marker, record, marker, marker].map((one) => context.addToResponse(one));
  const documents = ["12345", undefined, "123"];
  const rooms = [];
  context.renderCollections({ render: (_, __, room) => documents[rooms.push(room) - 1] });
  assertEquals(rooms, [10, 7, 7]);
  const values = states.map(({ record }) => record.value);
  assertEquals(values, ["12345", "value", COLLECTION_MARKER, "123"]);
  const answerSizeBytes = answerSizeBytesMax - 4;
  assertEquals(context.usage, { workSizeBytes: 0, answerSizeBytes, documentsSizeBytes: 8 });
});
