// Tests of the binary encoding of the responses to writes, batches and reads.

import { assertEquals } from "@std/assert";
import {
  decodeBinaryBatch,
  decodeBinaryRead,
  decodeBinaryWrite,
  encodeBinaryBatch,
  encodeBinaryRead,
  encodeBinaryWrite,
} from "../../../src/node/peer/binary_responses.ts";
import {
  assertExactLength,
  createRecord,
  createWritten,
  FAILURE,
  READ_AT,
} from "./peer_messages.ts";

const DELETED = createWritten({ kind: "deleted", revision: 7 });

const batchOf = (...responses) => ({ ok: true, count: responses.length, at: (i) => responses[i] });

Deno.test("a write's binary response keeps its result and whether it was replayed", () => {
  const usage = { workSizeBytes: 1, answerSizeBytes: 2 };
  const results = [
    { kind: "put", created: true, revision: 7 },
    { kind: "not-found" },
    { kind: "prepared", usage: { ...usage, documentsSizeBytes: 3 } },
  ];
  for (const result of results) {
    for (const response of [createWritten(result), createWritten(result, true)]) {
      assertEquals(decodeBinaryWrite(encodeBinaryWrite(response)), response);
    }
  }
  const prepare = (usage) =>
    decodeBinaryWrite(encodeBinaryWrite(createWritten({ kind: "prepared", usage }))).applied.result;
  assertEquals(prepare(undefined).usage, undefined);
  assertEquals(prepare(usage).usage.documentsSizeBytes, undefined);
});

Deno.test("an abandoned encoding leaves nothing in the next response", () => {
  encodeBinaryBatch(batchOf(DELETED, FAILURE));
  assertEquals(decodeBinaryWrite(encodeBinaryWrite(DELETED)), DELETED);
});

Deno.test("a binary response must have exactly its length", () => {
  assertExactLength(decodeBinaryWrite, encodeBinaryWrite(DELETED));
  assertExactLength(decodeBinaryBatch, encodeBinaryBatch(batchOf(DELETED, DELETED)));
  for (const record of [undefined, createRecord("k"), createRecord("other", { expiresAtMs: 9 })]) {
    const response = { ok: true, ...READ_AT, record };
    assertEquals(decodeBinaryRead(encodeBinaryRead(response), "k"), response);
    assertExactLength((bytes) => decodeBinaryRead(bytes, "k"), encodeBinaryRead(response));
  }
});
