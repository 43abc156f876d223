// Implements `kv outbox rejected`, which lists the entries that outboxes have recorded as not applied.

import { prefixEnd } from "../../base/bytes.ts";
import { listOutboxKeys, OUTBOX_PREFIX, parseProxyName } from "../../base/outbox_keys.ts";
import { encodeKeyFields, latin1OfKey } from "../../client/encoding/key.ts";
import type { Context } from "../context.ts";
import { JsonText, printable, tableLines } from "../format.ts";
import {
  formatId,
  formatText,
  readRejected,
  type RejectedEntry,
  requireOutbox,
} from "./records.ts";

/** Number of rows that are aligned together, and so are held in memory. */
const TABLE_ROWS_MAX = 1000;

export async function listRejected(
  context: Context,
  [name]: (string | undefined)[],
): Promise<void> {
  const rows: ReturnType<typeof toRow>[] = [];
  const flush = () => {
    if (rows.length > 0) tableLines(rows.splice(0)).forEach((line) => context.print(line));
  };
  let count = 0;
  for await (const proxy of name === undefined ? listProxies(context) : [name]) {
    for await (const entry of readRejected(context, proxy)) {
      if (context.io.out.isClosed) return;
      count++;
      if (context.form() === "json") context.printJson(toDocument(entry));
      else if (context.form() === "raw") context.print(Object.values(toRow(entry)).join("\t"));
      else if (rows.push(toRow(entry)) === TABLE_ROWS_MAX) flush();
    }
  }
  flush();
  if (count > 0) return;
  if (name !== undefined) await requireOutbox(context, name);
  if (context.form() === "table") context.note("No entry is rejected.");
}

/** Yields the names of the proxies that have keys. It skips over each one's many cursors. */
async function* listProxies(context: Context): AsyncGenerator<string, void> {
  const kv = await context.kv();
  const options = { keysOnly: true, pageSize: 16, signal: context.interrupted };
  const end = prefixEnd(OUTBOX_PREFIX)!;
  for (let start = OUTBOX_PREFIX;;) {
    let name: string | undefined;
    for await (const { key } of kv.list({ start, end }, options)) {
      name = parseProxyName(latin1OfKey(key));
      if (name !== undefined) break;
    }
    if (name === undefined) return;
    yield name;
    start = prefixEnd(listOutboxKeys(name).prefix)!;
  }
}

function toRow(entry: RejectedEntry) {
  const { proxy, acceptedAtMs, token = "-", reason, detail } = entry;
  return {
    proxy: printable(proxy),
    id: formatId(entry),
    accepted: acceptedAtMs === undefined
      ? "-"
      : new Date(acceptedAtMs).toISOString().replace(/\.\d+/, ""),
    token: formatText(token),
    reason: formatText(reason),
    detail: formatText(detail),
  };
}

/** Returns the JSON form of an entry, which has its whole transaction also if that is in pieces. */
export function toDocument({ proxy, key, revision: _, txnText, ...fields }: RejectedEntry): object {
  return { proxy, ...encodeKeyFields(key), ...fields, txn: txnText && new JsonText(txnText) };
}
