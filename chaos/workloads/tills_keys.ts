// The keys of the `tills` workload: the transaction of a sale, and the audit that reads them all.

import type { Connection } from "../workload_module.ts";
import { expectStatus } from "./module/built_in.ts";
import { SystemError } from "./module/errors.ts";
import type { Audit, Receipt, Sale } from "./tills_checker.ts";

const PREFIX = "tills/";
/** The key that an invalid sale counts down. The setup stores text in it. */
export const TEXT_KEY = `${PREFIX}text/0`;
/** Number of consecutive IDs that share a journal, which keeps its value small. */
const JOURNAL_IDS = 2000;
/** Prefix of the keys that the proxies keep in the cluster. */
const OUTBOX_PREFIX = "{outbox/";
const PAGE_SIZE = "1000";

export type Requester = Pick<Connection, "request">;

/** Returns the ID of a sale in the outbox, which is also its own key. */
export function toEntryId(id: number): string {
  return `${PREFIX}sale/${id}`;
}

function parseEntryId(text: string): number {
  return Number(text.split("/").at(-1));
}

export function buildSaleTxn({ id, shop, quantity, voucher, isInvalid }: Sale): object {
  const key = toEntryId(id);
  // Half of the sales lack the usual check of their key, which would reject a second delivery.
  const isChecked = id % 2 === 0;
  const puts = [
    ...isChecked ? [{ op: "put", key, json: 1 }] : [],
    ...voucher === undefined ? [] : [{ op: "put", key: `${PREFIX}voucher/${voucher}`, json: id }],
  ];
  const journal = `${PREFIX}journal/${shop}-${Math.floor(id / JOURNAL_IDS)}`;
  return {
    if: puts.map(({ key }) => ({ key, revision: 0 })),
    then: [
      ...puts,
      ...isChecked ? [] : [{ op: "increment", key, by: 1 }],
      { op: "increment", key: `${PREFIX}sold/${shop}`, by: quantity },
      { op: "increment", key: isInvalid ? TEXT_KEY : `${PREFIX}stock/0`, by: -quantity },
      { op: "append", key: journal, value: `${id} ` },
    ],
  };
}

/** Reads the lists in `member` of all pages. `link` names the member that leads to the next page. */
async function readPages<Item>(
  server: Requester,
  [route, member, link]: readonly [string, string, string],
  query: Record<string, string>,
): Promise<Item[]> {
  const items: Item[] = [];
  for (let next: string | undefined = query[link];;) {
    const parameters: Record<string, string> = {
      ...query,
      limit: PAGE_SIZE,
      ...next && { [link]: next },
    };
    const path = `${route}?${new URLSearchParams(parameters)}`;
    const page = expectStatus(await server.request("GET", path), path, [200]).json();
    items.push(...page[member]);
    next = page[link];
    if (!next) return items;
  }
}

function scan<Value>(home: Requester, prefix: string): Promise<{ key: string; value: Value }[]> {
  return readPages(home, ["/keys", "keys", "cursor"], { prefix });
}

function listEntries(proxy: Requester, after?: string): Promise<(Receipt & { id: string })[]> {
  return readPages(proxy, ["/outbox", "entries", "after"], { ...after && { after } });
}

/** Reads the cluster and the proxies. Fails if an entry may have been delivered meanwhile. */
export async function readAudit(home: Requester, proxies: readonly Requester[]): Promise<Audit> {
  const lists = [];
  for (const proxy of proxies) lists.push(await listEntries(proxy));
  const keys = await scan<string | number>(home, PREFIX);
  const records = await scan<{ id?: string; reason: string }>(home, OUTBOX_PREFIX);
  for (const [i, entries] of lists.entries()) {
    const late = await listEntries(proxies[i], entries.at(-1)?.id);
    if (late.length > 0 || entries.some(({ state }) => state === "pending")) {
      throw new SystemError("timed out waiting for an outbox, which has pending entries");
    }
  }
  const select = (kind: string) =>
    keys.filter(({ key }) => key.startsWith(`${PREFIX}${kind}/`))
      .map(({ key, value }) => [key.slice(`${PREFIX}${kind}/`.length), value] as const);
  const toNumbers = (kind: string) =>
    Object.fromEntries(select(kind).map(([name, value]) => [name, Number(value)]));
  return {
    journals: select("journal").map(([, ids]) => String(ids).trim().split(" ").map(Number)),
    marks: toNumbers("sale"),
    stock: toNumbers("stock")[0] ?? 0,
    sold: toNumbers("sold"),
    vouchers: toNumbers("voucher"),
    // A kill can leave an unfinished line, which nobody has acknowledged. Its record has no ID.
    rejections: records.filter(({ key, value }) => key.includes("}/rejected/") && value.id)
      .map(({ value }) => ({ id: parseEntryId(value.id!), reason: value.reason })),
    entries: lists.flat().map(({ id, state, reason }) => ({ id: parseEntryId(id), state, reason })),
  };
}
