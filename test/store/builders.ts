// Builders of commands, records and encodings that the store's unit tests share.

import { assert } from "@std/assert";
import { bytesFromLatin1 } from "../../src/base/bytes.ts";
import { BytesReader, BytesWriter } from "../../src/base/codec.ts";
import { buildLists } from "../../src/store/collections/edits.ts";
import { editsFromJson } from "../../src/store/collections/layouts.ts";
import { txnLimits } from "../../src/store/commands/limits.ts";
import { BatchedEntryBuilder } from "../../src/store/entries/batched_entry.ts";
import { encodeEnvelope } from "../../src/store/entries/envelope.ts";
import { KeyView } from "../../src/store/records/key_view.ts";

export const TEXT = "text/plain";
export const HASH = "application/x-redis-hash+json";
export const LIST = "application/x-redis-list+json";
export const SET = "application/x-redis-set+json";
export const SORTED_SET = "application/x-redis-zset+json";
export const STREAM_TYPE = "application/x-redis-stream+json";

export const bytes = bytesFromLatin1;
export const keysOf = (records) => Array.from(records, ({ key }) => key);
export const numbered = (i) => `k${String(i).padStart(6, "0")}`;

// ------------------------------------------------------------------------------------- encodings

/** Returns the bytes that `write` writes, as an array. */
export function encoded(write) {
  const writer = new BytesWriter();
  write(writer);
  return [...writer.view()];
}

export const readerOf = (array) => new BytesReader(Uint8Array.from(array));
export const f64 = (number) => encoded((writer) => writer.f64(number));
export const ascii = (text) => [...bytes(text)];

/** Writes a value, and returns what reading all of its bytes gives. */
export function roundTrip(write, read, value) {
  const reader = readerOf(encoded((writer) => write(writer, value)));
  const result = read(reader);
  reader.end();
  return result;
}

// -------------------------------------------------------------------------------------- commands

export function txn(then, compares = [], fields = {}) {
  return { kind: "txn", compares, then, else: [], limits: txnLimits(), ...fields };
}

export const limited = (limits) => ({ limits: { ...txnLimits(), ...limits } });
export const getOf = (key) => ({ kind: "get", key });
export const deleteOf = (key) => ({ kind: "delete", key });
export const touchOf = (key, expiry = { kind: "none" }) => ({ kind: "touch", key, expiry });
export const moveOf = (from, key) => ({ kind: "move", from, key });
export const grantOf = (key, ttlMs) => ({ kind: "grant", key, ttlMs });
export const after = (ttlMs) => ({ kind: "after", ttlMs });
export const underLease = (lease = 0) => ({ kind: "lease", lease });

export function putOf(key, value = "v", fields = {}) {
  return { kind: "put", key, value: bytes(value), contentType: TEXT, ...fields };
}

export const leasedPut = (key, lease = 0) => putOf(key, "v", { expiry: underLease(lease) });

export function incrementOf(key, fields = {}) {
  return { kind: "increment", key, amount: 1n, contentType: TEXT, ...fields };
}

export function appendOf(key, text) {
  return { kind: "append", key, bytes: bytes(text), contentType: TEXT };
}

/** Returns the operation that creates a large collection from its JSON, or adds to it. */
export function editOf(key, contentType, json, isNew = true) {
  const { edits } = editsFromJson(contentType, json, isNew);
  return { kind: "edit", key, contentType, isNew, edits };
}

export const listsFrom = (type, json) => buildLists(editsFromJson(type, json, true).edits);

export const existsIs = (key, exists = true) => ({ target: "exists", key, exists });
export const revisionIs = (key, revision) => ({ target: "revision", key, operator: "=", revision });
export const rangeIs = (key, end) => ({ target: "range", key, end });

export function valueIs(key, value, operator = "=") {
  return { target: "value", key, operator, value: bytes(value) };
}

export const attemptOf = (number, boot = 1) => ({ node: "n", boot, number });
export const ALLOWANCE = { workSizeBytes: 1e6, answerSizeBytes: 1e6 };

export function prepareOf(number, part, fields = { allowance: ALLOWANCE }) {
  const attempt = attemptOf(number);
  return { kind: "prepare", attempt, participants: [1, 2], txn: part, ...fields };
}

export function settleOf(number, commits = true) {
  return { kind: "settle", attempt: attemptOf(number), commits };
}

export const entryOf = (command, timeMs = 0, idempotency = undefined) =>
  encodeEnvelope({ timeMs, command, idempotency });

/** Packs encoded writes into one batched entry. */
export function batchOf(...writes) {
  const builder = new BatchedEntryBuilder();
  for (const write of writes) {
    assert(builder.tryReserve(write, 0, write.length));
    builder.add(write, 0, write.length, true);
  }
  return builder.take();
}

/** Applies a transaction in the extended format, even if it fits format 1. Returns its result. */
export function run(driver, ...parts) {
  const envelope = { timeMs: driver.timeMs, command: txn(...parts) };
  return driver.store.applyEnvelope(++driver.index, envelope, driver.term).result;
}

/** Runs one operation, and returns its result even if it fails. */
export function operate(driver, operation, fields = {}) {
  const result = run(driver, [operation], [], { onFailure: "continue", ...fields });
  return result.results?.[0] ?? result;
}

// ----------------------------------------------------------------------------- records and locks

export function recordOf(key, value = "v", revision = 1, fields = {}) {
  const head = { key, value, contentType: TEXT, revision, createRevision: revision };
  return { ...head, expiresAtMs: undefined, ...fields };
}

export const readOf = (start) => ({ start, isRange: false, writes: false });
export const writeOf = (start) => ({ start, isRange: false, writes: true });
export const spanOf = (start, end, writes = false) => ({ start, end, isRange: true, writes });

export function pageQuery(fields = {}) {
  const all = { start: "", end: undefined, reverse: false, limit: 1e6, sizeBytesMax: 1e9 };
  return { ...all, want: "records", ...fields };
}

export function viewOf(key) {
  const view = new KeyView();
  view.takeKey(key);
  return view;
}

/** A compressed value whose frame is never decompressed. */
export const PACKED = { zstd: "frame", plainLength: 300, plainChecksum: 0x01020304 };
export const PACKED_BYTES = { ...PACKED, zstd: bytes(PACKED.zstd) };
