// Tests the parsers of conditions, timeouts and content negotiation.

import { REQUEST_TIMEOUT_MS_MAX } from "../../src/base/limits.ts";
import {
  acceptsZstd,
  parseRequestOptions,
  prefersBytes,
  readCondition,
  requireJson,
  writeCondition,
} from "../../src/http/request_headers.ts";
import { assertRows, rejected, toHeaders } from "./unit_fixtures.ts";

const CLUSTER = "01234567";
const OWN = `"7.json.${CLUSTER}"`;
const at = (revision) => ({ kind: "revision", revision });

Deno.test("If-Match takes one ETag of this cluster, also through a proxy, and explains anything else", () =>
  assertRows((tag, cluster) => writeCondition(toHeaders({ "if-match": tag }), true, cluster), [
    ["*", CLUSTER, { kind: "present" }],
    ['"0"', CLUSTER, at(0)],
    ['"7.json"', CLUSTER, at(7)],
    ['"7.zstd.01234567"', CLUSTER, at(7)],
    ['"7.json.89abcdef"', "", at(7)],
    ['"7.json.89abcdef"', CLUSTER, rejected("condition-failed", "another cluster")],
    ['"9007199254740992"', CLUSTER, rejected("invalid-condition", "one revision in double")],
    ["7", CLUSTER, rejected("invalid-condition", "one revision in double")],
    ['W/"7"', CLUSTER, at(7)],
    ['"7-gzip"', CLUSTER, at(7)],
    ['W/"7.json.01234567-br-gzip"', CLUSTER, at(7)],
    ['W/"7.json.89abcdef-gzip"', CLUSTER, rejected("condition-failed", "another cluster")],
    ['W/"7-abc"', CLUSTER, rejected("invalid-condition", "one revision in double")],
    ['W/"7", W/"8"', CLUSTER, rejected("invalid-condition", "a list is not supported")],
    ['"7", "8"', CLUSTER, rejected("invalid-condition", "a list is not supported")],
  ]));

Deno.test("a write takes If-None-Match only as * on its own, where it may create the key", () =>
  assertRows((headers, mayCreate) => writeCondition(toHeaders(headers), mayCreate, CLUSTER), [
    [{}, true, undefined],
    [{ "if-none-match": "*" }, true, { kind: "absent" }],
    [{ "if-none-match": "*" }, false, rejected("invalid-condition", "only with GET and PUT")],
    [{ "if-none-match": '"7"' }, true, rejected("invalid-condition", "supports only *")],
    [{ "if-none-match": "*", "if-match": "*" }, true, rejected("invalid-condition", "exclusive")],
  ]));

Deno.test("a read evaluates If-Match first, and never finds an absent key unmodified", () =>
  assertRows((headers, revision) => readCondition(toHeaders(headers), revision, OWN, ""), [
    [{}, 7, "send"],
    [{ "if-match": "*" }, 7, "send"],
    [{ "if-match": "*" }, 0, "failed"],
    [{ "if-match": '"0"' }, 0, "send"],
    [{ "if-match": '"6"', "if-none-match": "*" }, 7, "failed"],
    [{ "if-match": '"7"', "if-none-match": "*" }, 7, "unmodified"],
    [{ "if-none-match": "*" }, 0, "send"],
    [{ "if-none-match": ', "a,b" ,, W/"7",' }, 7, "unmodified"],
    [{ "if-none-match": OWN }, 7, "unmodified"],
    [{ "if-none-match": '"6-gzip", "7-gzip"' }, 7, "unmodified"],
    [{ "if-none-match": 'W/"7.json.01234567-gzip"' }, 7, "unmodified"],
    [{ "if-none-match": '"7.json.89abcdef-gzip"' }, 7, "send"],
    [{ "if-none-match": '"6-gzip"' }, 7, "send"],
    [{ "if-match": 'W/"6"' }, 7, "failed"],
    [{ "if-none-match": '"6"' }, 7, "send"],
    [{ "if-none-match": '"6" "7"' }, 7, rejected("invalid-condition", "If-None-Match")],
    [{ "if-match": '"6"', "if-none-match": "7" }, 7, rejected("invalid-condition", "None-Match")],
  ]));

Deno.test("the timeout includes both of its bounds, and is rounded up", () =>
  assertRows(
    (text) => parseRequestOptions(toHeaders({ "pontoon-timeout-ms": text }), 50).timeoutMs,
    [
      ["1", 1],
      [`${REQUEST_TIMEOUT_MS_MAX}`, REQUEST_TIMEOUT_MS_MAX],
      ["0.2", 1],
      ["1499.0000000000002", 1500],
      ["1e3", 1000],
      ["1.5s", 1500],
      ...["0", "-1", "1,500", `${REQUEST_TIMEOUT_MS_MAX + 1}`]
        .map((text) => [text, rejected("invalid-header", text)]),
    ],
  ));

Deno.test("a JSON body needs a JSON type and no content coding", () => {
  const json = { "content-type": "application/json" };
  return assertRows((headers) => requireJson(toHeaders(headers)), [
    [json, undefined],
    [{ ...json, "content-encoding": "Identity" }, undefined],
    [{ ...json, "content-encoding": "gzip" }, rejected("unsupported-media-type", "gzip")],
    [{ "content-type": "text/plain" }, rejected("unsupported-media-type", "application/json")],
    [{}, rejected("unsupported-media-type", "application/json")],
  ]);
});

Deno.test("bytes are preferred by weight, and the most specific media range counts", () =>
  assertRows((accept) => prefersBytes(accept.replace("BYTES", "application/octet-stream")), [
    ["BYTES", true],
    ["BYTES;q=0", false],
    ["BYTES;q=1.5", false],
    ["BYTES;q=x", false],
    ["BYTES, application/octet-stream;q=-1", true],
    ["BYTES, application/octet-stream;q=0", false],
    ["text/octet-stream", false],
    ["BYTES, application/json", false],
    ["BYTES, application/json;q=0.9", true],
    ["BYTES;q=0.5, application/json;q=0, */*", true],
    ["BYTES;q=0, application/json;q=0", false],
    ["BYTES, */*", true],
    ["BYTES;q=0.5, */*", false],
    ["BYTES;q=0.5, text/html", true],
    ["BYTES;q=0.5, application/*", false],
    ["BYTES;q=0.5, application/*;q=0.5, */*", true],
    ["BYTES;q=0.5, application/*;q=0, */*", true],
  ]));

Deno.test("zstd is accepted only under its own name and with a weight", () =>
  assertRows(acceptsZstd, [
    [null, false],
    ["gzip, ZSTD;q=0.1", true],
    ["gzip, zstd;q=0.0", false],
    ["x-zstd", false],
  ]));
