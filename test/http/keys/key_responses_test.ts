// Tests the status, the headers and the body of the responses for single keys.

import { assertEquals } from "@std/assert";
import { readTag, renderRead, renderWrite } from "../../../src/http/keys/key_responses.ts";
import { assertRows, createRecord, createWritten, summarize, TEXT } from "../unit_fixtures.ts";

const READ_HEADERS = {
  "cache-control": "no-store",
  "vary": "Accept, Accept-Encoding",
  "pontoon-partition": "1",
};
const WRITE_HEADERS = {
  "content-type": "application/json",
  "pontoon-partition": "1",
  "pontoon-applied": "9",
};

const read = (record, verdict, form, next) =>
  summarize(renderRead({ record, partition: 1, timeMs: 0 }, verdict, form, "tag", next));
const inTxn = (result) => ({ kind: "txn", results: [result] });

Deno.test("an ETag names its representation only when all nodes understand it", () =>
  assertRows((form, mark) => readTag(7, form, mark), [
    ["json", ".c", '"7.json.c"'],
    ["zstd", ".c", '"7.zstd.c"'],
    ["bytes", ".c", '"7"'],
    ["json", "", '"7"'],
  ]));

Deno.test("a raw value that a browser could run is sandboxed", () => {
  const raw = (type, more) => ({
    ...{ ...READ_HEADERS, "content-type": type, "x-content-type-options": "nosniff" },
    ...{ etag: "tag", ...more },
  });
  const sandbox = { "content-security-policy": "sandbox; default-src 'none'" };
  return assertRows(
    async (contentType) =>
      (await read(createRecord("k", "v", { contentType }), "send", "bytes")).headers,
    [
      [TEXT, raw(TEXT)],
      ["application/octet-stream", raw("application/octet-stream")],
      ["text/html", raw("text/html", sandbox)],
    ],
  );
});

Deno.test("only a value that is stored compressed is sent with a content coding", () =>
  assertRows(async (value) => {
    const { headers, body } = await read(createRecord("k", value), "send", "zstd");
    return [headers["content-encoding"], body];
  }, [[{ zstd: "frame" }, ["zstd", "frame"]], ["plain", [undefined, "plain"]]]));

Deno.test("a page has `next`, which is null after the last page", () =>
  assertRows(
    async (next) => (await read(createRecord("k"), "send", "json", next)).body.next,
    [["c", "c"], [null, null], [undefined, undefined]],
  ));

Deno.test("an unmodified read has the ETag and no body", async () => {
  assertEquals(await read(createRecord("k"), "unmodified", "json"), {
    status: 304,
    headers: { ...READ_HEADERS, etag: "tag" },
    body: "",
  });
});

Deno.test("a read that fails has the reason, and no ETag", () =>
  assertRows(async (record, verdict) => {
    const { headers, body } = await read(record, verdict, "json");
    assertEquals(headers, { ...READ_HEADERS, "content-type": "application/problem+json" });
    return [body.code, body.revision, body.detail.split(":")[0]];
  }, [
    [createRecord("k"), "failed", ["condition-failed", 5, "The key is at revision 5"]],
    [undefined, "failed", ["condition-failed", 0, "There is no such key"]],
    [undefined, "send", ["not-found", undefined, "There is no such key"]],
    [createRecord("k", { long: "" }), "send", [
      "long-value",
      undefined,
      "The value is a large collection",
    ]],
  ]));

Deno.test("a write has an ETag unless it deleted the key", () => {
  const expected = (status, body, more = { etag: '"7"' }) => (
    { status, headers: { ...WRITE_HEADERS, ...more }, body: { key: "k", revision: 7, ...body } }
  );
  return assertRows(
    (result, replayed) => summarize(renderWrite(createWritten(result, { replayed }), "k")),
    [
      [{ kind: "put", revision: 7, created: true }, false, expected(201, { created: true })],
      [
        inTxn({ kind: "put", revision: 7, created: false }),
        false,
        expected(200, {
          created: false,
        }),
      ],
      [inTxn({ kind: "number", revision: 7, value: 3n }), false, expected(200, { value: "3" })],
      [{ kind: "touched", revision: 7 }, false, expected(200, {})],
      [
        { kind: "deleted", revision: 7 },
        true,
        expected(200, { deleted: true }, { "pontoon-replayed": "true" }),
      ],
    ],
  );
});

Deno.test("a rejected write has its problem, its log index and its wait", () =>
  assertRows(async (result) => {
    const { headers, body } = await summarize(renderWrite(createWritten(result), "k"));
    assertEquals(headers["pontoon-applied"], "9");
    return [body.code, body.revision ?? body.operation ?? headers["retry-after"]];
  }, [
    [inTxn({ kind: "get", revision: 4 }), ["condition-failed", 4]],
    [{ kind: "txn-failed", error: "no-lease", operation: 2 }, ["no-lease", 2]],
    [{ kind: "idempotency-table-full", of: "keys", waitMs: 2001 }, ["idempotency-table-full", "3"]],
    [{ kind: "idempotency-table-full" }, ["idempotency-table-full", "1"]],
    ...["not-found", "long-value", "range-too-large", "txn-too-large", "idempotency-stale"]
      .map((kind) => [{ kind }, [kind, undefined]]),
  ]));
