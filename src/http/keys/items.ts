// Paginated reads and writes of large collections: page queries, page cursors, and the transaction
// for `POST /key/KEY/items`. A page is a JSON value of the collection's type with a subset of its
// items.

import { isJson } from "../../base/content_type.ts";
import { latin1FromBytes } from "../../base/bytes.ts";
import { ITEMS_PAGE_MAX, JSON_VALUES_MAX } from "../../base/limits.ts";
import type { ItemsResponse } from "../../node/service.ts";
import { editsFromJson, hasKeyedItems, type ItemsPosition } from "../../store/mod.ts";
import type { Condition, ItemsQuery, RecordView, TxnCommand } from "../../store/types.ts";
import { decodeBase64Url, encodeBase64Url } from "../../base/base64url.ts";
import { RequestError } from "../problem.ts";
import { parseInteger } from "../scalar_parameters.ts";
import { parseSnapshotParameter } from "../scan/scan_request.ts";

/** A parsed page request. */
export interface ItemsPageQuery extends Omit<ItemsQuery, "key"> {
  /** Revision of the collection when the previous page was read. */
  readonly revision?: number;
}

const LIMIT = {
  name: "limit",
  min: 1,
  max: ITEMS_PAGE_MAX,
  rule: `must be 1 to ${ITEMS_PAGE_MAX}`,
};
const CURSOR = /^(\d):(\d{1,15}):(\d{1,15}):([^]*)$/;

/** Parses the pagination parameters. Returns undefined if there are none. Throws `RequestError`. */
export function parsePageQuery(
  parameters: ReadonlyMap<string, string>,
): ItemsPageQuery | undefined {
  const limit = parameters.get("limit");
  const after = parameters.get("after") ?? "";
  const snapshotId = parseSnapshotParameter(parameters);
  if (limit === undefined && after === "" && snapshotId === undefined) return undefined;
  const itemsMax = limit === undefined ? ITEMS_PAGE_MAX : parseInteger(limit, LIMIT);
  if (after === "") return { itemsMax, snapshotId };
  const found = CURSOR.exec(decodeBase64Url(after) ?? "");
  if (found === null) {
    throw new RequestError("invalid-cursor", "after must be the `next` cursor of a page");
  }
  const [list, revision, place] = found.slice(1, 4).map(Number);
  return { itemsMax, snapshotId, revision, after: { list, place, key: found[4] } };
}

/**
 * Reports whether a cursor is still valid for `record`. A positional cursor would refer to
 * different items after a change, whereas a keyed cursor stays valid.
 */
export function canResume(
  options: ItemsPageQuery | undefined,
  record: RecordView | undefined,
): boolean {
  return options?.revision === undefined || record === undefined ||
    options.revision === record.revision || hasKeyedItems(record.contentType);
}

/** Encodes the cursor of the next page, or returns null after the last page. */
export function encodeItemsCursor({ next, record }: ItemsResponse): string | null {
  if (next === undefined || record === undefined) return null;
  const { list, place, key }: ItemsPosition = next;
  return encodeBase64Url(`${list}:${record.revision}:${place}:${key}`);
}

/**
 * Returns how many JSON values a page may have. Only a stream's entries have more than three each.
 */
export function pageValuesMax(contentType: string | null): number {
  return /stream/i.test(contentType ?? "") ? JSON_VALUES_MAX : 3 * ITEMS_PAGE_MAX + 1;
}

/** Builds the transaction that adds a page of items. Throws `RequestError`. */
export function buildAddItemsTxn(
  key: string,
  contentType: string | null,
  body: Uint8Array,
  condition: Condition | undefined,
  ttlMs: number | undefined,
): TxnCommand {
  if (condition === undefined || condition.kind === "present") {
    throw new RequestError(
      "invalid-condition",
      'Adding items requires If-Match: "REVISION" for an existing key, or If-None-Match: * for a new key',
    );
  }
  const isNew = condition.kind === "absent";
  if (ttlMs !== undefined && !isNew) {
    throw new RequestError(
      "invalid-parameter",
      "ttl is allowed only for a new key; an existing key keeps its TTL",
    );
  }
  const type = contentType?.split(";", 1)[0].trim().toLowerCase() ?? "";
  const added = isJson(type) ? editsFromJson(type, latin1FromBytes(body), isNew) : undefined;
  if (added === undefined) {
    throw new RequestError(
      "invalid-body",
      "The body must be a hash, list, set, sorted set or stream, with the matching Content-Type",
    );
  }
  if (added.itemCount > 2 * ITEMS_PAGE_MAX) {
    throw new RequestError(
      "value-too-large",
      `At most ${ITEMS_PAGE_MAX} items can be added per request`,
    );
  }
  const revision = isNew ? 0 : condition.revision;
  const expiry = ttlMs === undefined ? {} : { expiry: { kind: "after", ttlMs } as const };
  return {
    kind: "txn",
    compares: [{ target: "revision", operator: "=", key, revision }],
    then: [{ kind: "edit", key, contentType: type, isNew, edits: added.edits, ...expiry }],
    else: [{ kind: "get", key }],
  };
}
