// Vetoes in two-phase commit: the no votes of parts whose comparisons hold, but whose operations
// fail or exceed their limits.

import { type BytesReader, type BytesWriter, CodecError } from "../../base/codec.ts";
import { readResult, writeResult } from "../entries/result_codec.ts";
import type { CommandResult, TxnUsage, Veto } from "../types.ts";

export function isVeto(result: CommandResult): result is Veto {
  return result.kind === "txn-failed" || result.kind === "txn-too-large";
}

/** Returns the veto that results from evaluating a part, if any. */
export function findVeto(
  result: CommandResult,
  usage: TxnUsage,
  allowance: TxnUsage | undefined,
): Veto | undefined {
  if (isVeto(result)) return result;
  if (result.kind !== "txn" || !result.succeeded || allowance === undefined) return undefined;
  const fits = usage.workSizeBytes <= allowance.workSizeBytes &&
    usage.answerSizeBytes <= allowance.answerSizeBytes;
  return fits ? undefined : { kind: "txn-too-large" };
}

/** Encodes an optional veto for a snapshot: u8 0 for none, or u8 1 and the veto as a result. */
export function writeVeto(writer: BytesWriter, veto: Veto | undefined): void {
  writer.u8(veto === undefined ? 0 : 1);
  if (veto !== undefined) writeResult(writer, veto);
}

/** Inverts {@linkcode writeVeto}. Throws `CodecError` on malformed input. */
export function readVeto(reader: BytesReader): Veto | undefined {
  if (!reader.boolean()) return undefined;
  const result = readResult(reader);
  if (isVeto(result)) return result;
  throw new CodecError(`Cannot read veto: the result is ${result.kind}`);
}
