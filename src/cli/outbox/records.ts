// Reads the records of rejected entries. A site's token can write any value under its outbox's
// prefix, so a record is untrusted input: a malformed one is read as damaged, and can be dropped.

import { TXN_REQUEST_OPERATIONS_MAX } from "../../base/limits.ts";
import { parseExactJson } from "../../base/lossless_json.ts";
import { listOutboxKeys, type Rejection, toPiecePrefix } from "../../base/outbox_keys.ts";
import { encodeKeyFields, keyOfLatin1, latin1OfKey } from "../../client/encoding/key.ts";
import type { Entry } from "../../client/mod.ts";
import type { Context } from "../context.ts";
import { EXIT, Exit } from "../exit.ts";
import { formatKey, printable } from "../format.ts";

/** Length of a piece in UTF-16 units. A proxy writes 1,024 characters of up to two units each. */
const PIECE_LENGTH_MAX = 2048;
/** Length of a text in a table or a message. It lies above that of any entry's ID. */
const SHOWN_LENGTH_MAX = 300;

const MALFORMED = {
  reason: "damaged",
  detail: "The record is malformed or incomplete",
  outcome: "unknown",
} as const;

export interface RejectedEntry extends Omit<Rejection, "txn" | "pieces"> {
  readonly proxy: string;
  /** Key of the record, with one character per byte. */
  readonly key: string;
  readonly revision: number;
  /** The transaction as JSON, with exact numbers. Nothing has checked its shape. */
  readonly txnText?: string | undefined;
}

/** Returns a record's text in a form that is short, and safe for a terminal. */
export function formatText(text: string): string {
  return printable(text.length > SHOWN_LENGTH_MAX ? `${text.slice(0, SHOWN_LENGTH_MAX)}…` : text);
}

/** Returns the entry's ID as it is shown. The end of the record's key stands in for a lost one. */
export function formatId({ id, key, proxy }: RejectedEntry): string {
  return id ? formatText(id) : formatKey(key.slice(listOutboxKeys(proxy).rejected.length));
}

/** Yields a proxy's records in the order of their entries. */
export async function* readRejected(
  context: Context,
  proxy: string,
): AsyncGenerator<RejectedEntry, void> {
  const kv = await context.kv();
  const options = { json: "text", signal: context.interrupted } as const;
  for await (const stored of kv.list({ prefix: listOutboxKeys(proxy).rejected }, options)) {
    const key = latin1OfKey(stored.key);
    const place = { proxy, key, revision: stored.revision };
    const { pieces, ...fields } = parseRecord(stored) ?? { ...MALFORMED, pieces: undefined };
    if (pieces === undefined) {
      yield { ...place, ...fields };
      continue;
    }
    const txnText = await readPieces(context, key, pieces);
    if (txnText !== undefined) yield { ...place, ...fields, txnText };
    // Another operator's retry deletes the pieces together with the record.
    else if (await isStored(context, key)) yield { ...place, ...fields, ...MALFORMED };
  }
}

/** Throws `Exit` if the cluster has no key of this proxy, so that a typo is no good news. */
export async function requireOutbox(context: Context, proxy: string): Promise<void> {
  const kv = await context.kv();
  const { prefix } = listOutboxKeys(proxy);
  if (await kv.count({ prefix }, { signal: context.interrupted }) > 0) return;
  throw new Exit(EXIT.notFound, `The cluster has no outbox of a proxy named ${printable(proxy)}`);
}

/** Returns whether a record still exists, whatever its value is. */
export async function isStored(context: Context, key: string): Promise<boolean> {
  const txn = { if: [{ ...encodeKeyFields(key), exists: true }] };
  return (await (await context.kv()).txn(txn, { signal: context.interrupted })).succeeded;
}

/** Returns the fields that have their right types, or undefined if the value is no record. */
function parseRecord({ value }: Entry) {
  const pickText = (field: unknown) => typeof field === "string" ? field : undefined;
  try {
    const { id, acceptedAtMs, token, reason, detail, outcome, txn, pieces, remains } =
      parseExactJson(value as string) as Record<keyof Rejection, unknown>;
    if (typeof reason !== "string") return undefined;
    const isTime = typeof acceptedAtMs === "number" && !isNaN(new Date(acceptedAtMs).getTime());
    return {
      id: pickText(id),
      acceptedAtMs: isTime ? acceptedAtMs : undefined,
      token: pickText(token),
      reason,
      detail: pickText(detail) ?? "",
      outcome: outcome === "none" ? "none" as const : "unknown" as const,
      remains: pickText(remains),
      txnText: JSON.stringify(txn) as string | undefined,
      pieces: typeof pieces === "number" && pieces > 0 ? pieces : undefined,
    };
  } catch {
    return undefined;
  }
}

/** Joins the pieces of a transaction. Returns undefined unless they are complete, and are JSON. */
async function readPieces(
  context: Context,
  key: string,
  count: number,
): Promise<string | undefined> {
  const kv = await context.kv();
  const pieces: string[] = [];
  // A proxy writes all pieces in one transaction.
  const limit = TXN_REQUEST_OPERATIONS_MAX;
  const options = { json: "text", limit, signal: context.interrupted } as const;
  for await (const { value } of kv.list({ prefix: keyOfLatin1(toPiecePrefix(key)) }, options)) {
    if (typeof value !== "string" || value.length > PIECE_LENGTH_MAX) return undefined;
    pieces.push(value);
  }
  try {
    return pieces.length === count ? JSON.stringify(parseExactJson(pieces.join(""))) : undefined;
  } catch {
    return undefined;
  }
}
