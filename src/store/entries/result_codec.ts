// Codec for command results, as snapshots of the idempotency table store them: a u8 code, then the
// fields in the order of the `FORMS` table.
//
// A transaction result uses the compact `txn` layout if it has at most 255 operation results, all
// of the four original kinds and without records. Otherwise it uses `extended`.

import { assert } from "../../base/assert.ts";
import type { BytesReader, BytesWriter } from "../../base/codec.ts";
import { keyStateWithoutRecord } from "../commands/cached_result.ts";
import { ERROR, RESULT } from "../commands/result_codec.ts";
import type { CommandResult, TxnOperationResult } from "../types.ts";
import {
  BOOLEAN,
  type Codec,
  constant,
  fields,
  INTEGER,
  list,
  pick,
  tagged,
  U16,
  U32,
  U8,
} from "./codecs.ts";

const RESULTS_MAX = 255;

/** Operation results of the first release's format. */
const FIRST = {
  get: {
    write: (writer, { revision }) => INTEGER.write(writer, revision),
    read: (reader) => ({ kind: "get", ...keyStateWithoutRecord(INTEGER.read(reader)) }),
  } satisfies Codec<Extract<TxnOperationResult, { kind: "get" }>>,
  put: fields({ kind: constant("put"), created: BOOLEAN, revision: INTEGER }),
  delete: fields({ kind: constant("delete"), deleted: BOOLEAN, revision: INTEGER }),
  deleteRange: fields({ kind: constant("deleteRange"), deletedCount: U32 }),
};

function txn(results: Codec<readonly TxnOperationResult[]>) {
  return fields({ kind: constant("txn"), succeeded: BOOLEAN, revision: INTEGER, results });
}

/** Results in the order of their stored codes. Only append to this table. */
const FORMS = {
  put: FIRST.put,
  deleted: fields({ kind: constant("deleted"), revision: INTEGER }),
  touched: fields({ kind: constant("touched"), revision: INTEGER }),
  "not-found": fields({ kind: constant("not-found") }),
  "condition-failed": fields({ kind: constant("condition-failed"), revision: INTEGER }),
  txn: txn(list("results", U8, RESULTS_MAX, tagged<TxnOperationResult>(FIRST))),
  "range-too-large": fields({ kind: constant("range-too-large") }),
  expired: fields({ kind: constant("expired"), count: U32 }),
  none: fields({ kind: constant("none") }),
  extended: txn(list("results", U16, 0xffff, RESULT)),
  "txn-failed": fields({ kind: constant("txn-failed"), operation: U16, error: ERROR }),
  "txn-too-large": fields({ kind: constant("txn-too-large") }),
  clearing: fields({ kind: constant("clearing"), id: INTEGER }),
  "long-value": fields({ kind: constant("long-value") }),
};
const NAMES = Object.keys(FORMS);
const BY_CODE = Object.values(FORMS) as readonly Codec<CommandResult>[];

/** Encodes `result`, which must be cacheable. Rejections by the idempotency table are not. */
export function writeResult(writer: BytesWriter, result: CommandResult): void {
  const name = result.kind === "txn" && isExtended(result.results) ? "extended" : result.kind;
  const code = NAMES.indexOf(name);
  assert(code >= 0, `a result of kind ${result.kind} must not be cached`);
  writer.u8(code);
  BY_CODE[code].write(writer, result);
}

/** Returns whether the results need the `extended` layout. */
function isExtended(results: readonly TxnOperationResult[]): boolean {
  return results.length > RESULTS_MAX ||
    results.some((operationResult) =>
      !(operationResult.kind in FIRST) || "previous" in operationResult ||
      "key" in operationResult ||
      operationResult.kind === "get" && !operationResult.omitted &&
        operationResult.record !== undefined
    );
}

/** Inverts {@linkcode writeResult}. Throws `CodecError` on malformed input. */
export function readResult(reader: BytesReader): CommandResult {
  return pick(BY_CODE, reader.u8(), "result").read(reader);
}
