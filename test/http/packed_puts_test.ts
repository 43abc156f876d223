// Tests `POST /batch/puts`, with which the bulk tools write.

import { assertEquals } from "@std/assert";
import {
  PACKED_PUTS_SIZE_BYTES_MAX,
  TTL_MS_MAX,
  TXN_REQUEST_OPERATIONS_MAX,
} from "../../src/base/limits.ts";
import { PACKED_HEADERS, packPuts } from "../support/packed_puts.ts";
import { Api } from "./harness.ts";

const post = (api: Api, body, headers = {}) =>
  api.call("POST", "/batch/puts", { body, headers: { ...PACKED_HEADERS, ...headers } });

Deno.test("packed puts store what single puts would, at one revision", async () => {
  const api = new Api();
  const { json: { revision } } = await post(
    api,
    packPuts(
      { key: "a", value: "first" },
      { key: "a", value: "Grüße" },
      { key: "b", value: Uint8Array.of(255), contentType: "" },
      { key: "c", value: "[1]", contentType: "application/json" },
      { key: "d", value: "", contentType: "", expiry: { kind: "after", ttlMs: 5000 } },
    ),
  );
  const { keys } = (await api.get("/keys")).json;
  assertEquals(keys.map(({ key, value, contentType, ttlMs }) => [key, value, contentType, ttlMs]), [
    ["a", "Grüße", "text/plain", undefined],
    ["b", "/w==", "application/octet-stream", undefined],
    ["c", [1], "application/json", undefined],
    ["d", "", "text/plain; charset=utf-8", 5000],
  ]);
  assertEquals(new Set(keys.map((record) => record.revision)), new Set([revision]));
});

Deno.test("a body with one invalid put writes nothing", async () => {
  const api = new Api();
  const json = { key: "a", value: "1", contentType: "application/json" };
  const after = (put) => packPuts(json, { key: "b", ...put });
  const many = Array(TXN_REQUEST_OPERATIONS_MAX + 1).fill(json);
  for (
    const [body, code] of [
      [new Uint8Array(), "invalid-body"],
      [after({}).slice(0, -1), "invalid-body"],
      [packPuts(...many), "invalid-body"],
      [after({ expiry: { kind: "keep" } }), "invalid-body"],
      [after({ expiry: { kind: "lease", lease: 1 } }), "invalid-body"],
      [after({ expiry: { kind: "at", timeMs: 1 } }), "invalid-body"],
      [after({ expiry: { kind: "wall", timeMs: 0 } }), "invalid-body"],
      [after({ expiry: { kind: "after", ttlMs: TTL_MS_MAX + 1 } }), "invalid-body"],
      [after({ key: "" }), "invalid-key"],
      [after({ key: "far" }), "cross-partition"],
      [after({ contentType: "no type" }), "invalid-header"],
      [after({ contentType: "application/json" }), "invalid-json"],
      [after({ value: new Uint8Array(PACKED_PUTS_SIZE_BYTES_MAX) }), "value-too-large"],
    ]
  ) assertEquals((await post(api, body)).json.code, code);
  api.node.valueSizeBytesMax = 10;
  assertEquals((await post(api, after({ value: "x".repeat(11) }))).json.code, "value-too-large");
  assertEquals((await api.get("/keys")).json.keys, []);
});

Deno.test("a repeated request does not overwrite a later write", async () => {
  const api = new Api();
  const send = () => post(api, packPuts({ key: "a" }), { "idempotency-key": "k" });
  const first = await send();
  await api.put("/key/a", "later");
  assertEquals((await send()).json, first.json);
  assertEquals((await api.get("/key/a")).json.value, "later");
});
