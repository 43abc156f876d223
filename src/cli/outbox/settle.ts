// Implements `kv outbox retry` and `kv outbox drop`. Each record is deleted by a compare-and-swap,
// and a retry puts the entry's operations into the same transaction. So an entry is applied at most
// once, also after a lost response, or beside another operator.

import { prefixEnd } from "../../base/bytes.ts";
import { encodeBase64Url } from "../../base/base64url.ts";
import { toPiecePrefix } from "../../base/outbox_keys.ts";
import { encodeKeyFields, latin1OfBound } from "../../client/encoding/key.ts";
import { PontoonError } from "../../client/mod.ts";
import type { Context } from "../context.ts";
import { EXIT, Exit, usage } from "../exit.ts";
import { formatCount, formatKey, printable } from "../format.ts";
import { encodeKeyWords, formatCommand, listConnectionFlags } from "../shell_command.ts";
import {
  formatId,
  formatText,
  isStored,
  readRejected,
  type RejectedEntry,
  requireOutbox,
} from "./records.ts";
import { toDocument } from "./rejected.ts";
import { type CheckedTxn, parseRecordedTxn, RetryScope } from "./retry_scope.ts";

/** What has become of a record. It is `gone` if somebody else has retried or dropped it. */
interface Settlement {
  readonly result: "applied" | "dropped" | "gone" | "kept";
  readonly why?: string;
}

interface RetryOptions {
  readonly prefix?: readonly string[];
  readonly readPrefix?: readonly string[];
}

export async function retryRejected(
  context: Context,
  [name, ...ids]: string[],
  { prefix = [], readPrefix = [] }: RetryOptions,
): Promise<void> {
  if (prefix.length === 0) await suggestPrefixes(context, name, ids);
  const parse = (text: string) => latin1OfBound(context.key(text));
  const scope = new RetryScope(prefix.map(parse), readPrefix.map(parse));
  await settleEach(context, name, ids, (entry) => retry(context, entry, scope));
}

export async function dropRejected(
  context: Context,
  [name, ...ids]: string[],
  { all = false }: { readonly all?: boolean },
): Promise<void> {
  if (all === ids.length > 0) throw usage("Give either the IDs of the entries to drop, or --all");
  await settleEach(context, name, ids, async (entry) => {
    if (await deleteRecord(context, entry)) return { result: "dropped" };
    return await explainConflict(context, entry, "its record has just changed");
  });
}

/** Returns the given IDs that name an entry. An ID may also be given as it is shown. */
function matchIds(ids: ReadonlySet<string>, entry: RejectedEntry): string[] {
  return [entry.id ?? "", formatId(entry)].filter((id) => id !== "" && ids.has(id));
}

/** Settles the entries with these IDs, or all without any. Throws `Exit` if any is left. */
async function settleEach(
  context: Context,
  name: string,
  ids: readonly string[],
  settle: (entry: RejectedEntry) => Promise<Settlement>,
): Promise<void> {
  const [wanted, missing] = [new Set(ids), new Set(ids)];
  let [count, keptCount] = [0, 0];
  for await (const entry of readRejected(context, name)) {
    const matches = matchIds(wanted, entry);
    if (wanted.size > 0 && matches.length === 0) continue;
    for (const id of matches) missing.delete(id);
    const { result, why } = await settle(entry).catch((error) => {
      context.note(`kv: stopped at ${formatId(entry)}; the command is safe to repeat`);
      throw error;
    });
    count++;
    if (result === "kept") keptCount++;
    const line = `${result} ${formatId(entry)}`;
    const text = why === undefined ? line : `${line}: ${why}`;
    context.printResult({ result, why, ...toDocument(entry) }, text, line.replace(" ", "\t"));
  }
  if (count === 0) await requireOutbox(context, name);
  if (missing.size > 0) {
    const list = [...missing].map(printable).join(", ");
    throw new Exit(EXIT.notFound, `No rejected entry of ${printable(name)} has the ID ${list}`);
  }
  if (count === 0) context.note("No entry is rejected.");
  if (keptCount === 0) return;
  const share = `${formatCount(keptCount)} of ${formatCount(count)}`;
  const kept = count === 1 ? "The entry was" : `${share} entries ${keptCount > 1 ? "were" : "was"}`;
  throw new Exit(EXIT.conflict, `${kept} kept`);
}

/** Returns the transaction of an entry, or why it must not be retried. */
function findTxn({ reason, outcome, txnText }: RejectedEntry): CheckedTxn | string {
  if (reason === "damaged" || txnText === undefined) return "it is damaged";
  if (outcome !== "none") return "it may have been applied: look for its keys";
  return parseRecordedTxn(txnText) ?? "no outbox accepts its transaction";
}

/** Throws `Exit` with the command that allows the entries' keys, if any entry can be retried. */
async function suggestPrefixes(
  context: Context,
  name: string,
  ids: readonly string[],
): Promise<void> {
  const [scope, wanted] = [new RetryScope(), new Set(ids)];
  for await (const entry of readRejected(context, name)) {
    if (wanted.size > 0 && matchIds(wanted, entry).length === 0) continue;
    const txn = findTxn(entry);
    if (typeof txn !== "string") scope.widen(txn);
  }
  const { prefixes, readPrefixes } = scope;
  if (prefixes.length === 0) return;
  const { words, key64 } = encodeKeyWords([...prefixes, ...readPrefixes]);
  const command = formatCommand("outbox retry", [name, ...ids], {
    "--prefix": words.slice(0, prefixes.length),
    "--read-prefix": words.slice(prefixes.length),
    "--key64": key64,
    ...listConnectionFlags(context.options),
  });
  // Base64 would hide from the operator what the command allows.
  const decoded = key64 ? ` ${[...prefixes, ...readPrefixes].map(formatKey).join(", ")}` : "";
  throw usage(
    "Nothing was applied. The shop's token can write these records, so name the prefixes that a " +
      `retry may use. They ask for${decoded}:\n  ${command}`,
  );
}

async function retry(
  context: Context,
  entry: RejectedEntry,
  scope: RetryScope,
): Promise<Settlement> {
  const keep = (why: string) => ({ result: "kept", why }) as const;
  const txn = findTxn(entry);
  if (typeof txn === "string") return keep(txn);
  const { written, compared } = scope.findOutside(txn);
  if (written !== undefined) return keep(`it writes ${formatKey(written)}, outside of --prefix`);
  if (compared !== undefined) {
    return keep(`it compares ${formatKey(compared)}, outside of --prefix and --read-prefix`);
  }
  try {
    if (await deleteRecord(context, entry, txn)) return { result: "applied" };
  } catch (error) {
    if (!isRefusal(error)) throw error;
    return keep(formatText(error.message));
  }
  return await explainConflict(context, entry, "a comparison is still false");
}

/** Returns whether an error concerns one transaction, so that the next one may succeed. */
function isRefusal(error: unknown): error is Error {
  // The SDK throws `TypeError` for a transaction that it cannot send.
  if (!(error instanceof PontoonError)) return error instanceof TypeError;
  const { status, outcome, retryable } = error;
  return status >= 400 && status !== 401 && outcome === "none" && !retryable;
}

/** Deletes a record and its pieces, together with `txn`. Returns false if a comparison is false. */
async function deleteRecord(
  context: Context,
  { key, revision }: RejectedEntry,
  txn: Pick<CheckedTxn, "if" | "then"> = { if: [], then: [] },
): Promise<boolean> {
  const kv = await context.kv();
  const [record, pieces] = [encodeKeyFields(key), toPiecePrefix(key)];
  const [start64, end64] = [pieces, prefixEnd(pieces)!].map((bound) => encodeBase64Url(bound));
  const { succeeded } = await kv.txn(
    {
      if: [{ ...record, revision }, ...txn.if],
      then: [...txn.then, { op: "delete", ...record }, { op: "deleteRange", start64, end64 }],
    },
    { signal: context.interrupted },
  );
  return succeeded;
}

async function explainConflict(
  context: Context,
  { key }: RejectedEntry,
  why: string,
): Promise<Settlement> {
  return await isStored(context, key)
    ? { result: "kept", why }
    : { result: "gone", why: "it has just been retried or dropped" };
}
