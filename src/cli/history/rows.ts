// Formats the rows of `kv history`, as lines of JSON or as a table.

import { isCollectionMarker, plainValue } from "../../store/value.ts";
import { formatTime } from "../backup/time_argument.ts";
import {
  decodeLatin1,
  entryDocument,
  formatCounted,
  formatKey,
  jsonLine,
  keyDocument,
  tableLines,
  truncate,
  valueText,
} from "../format.ts";
import { findValidType } from "../transfer/broken_json.ts";
import { describeCounts } from "./advice.ts";
import type { MassChange } from "./mass_changes.ts";
import { formatDeadline } from "./options.ts";
import { formatPasteableKey } from "./pasted_keys.ts";
import { hasRevision, type Version } from "./version_queue.ts";

const VALUE_COLUMNS_MAX = 100;

/** A row of the table. */
export interface Cells {
  readonly time?: string;
  /** The key, with one character per byte. */
  readonly key?: string | undefined;
  readonly revision?: number | undefined;
  readonly change: string;
  readonly expires?: string | undefined;
  readonly value: string;
}

export function toJsonLine(version: Version): string {
  const { type, key, revision, wallMs, fromMs, value, contentType } = version;
  if (type === "gap") return jsonLine({ type, fromMs, wallMs });
  const { isCopied, isRestorable = false, expiresAtMs, isLeased } = version;
  const plain = value === undefined || isCollectionMarker(value) ? undefined : plainValue(value);
  const entry = !hasRevision(version) ? keyDocument(decodeLatin1(key)) : entryDocument({
    key: decodeLatin1(key),
    value: plain && decodeLatin1(plain),
    revision,
    contentType: plain === undefined ? contentType : findValidType(contentType!, plain),
  });
  const long = isCollectionMarker(value) || undefined;
  return jsonLine({ type, ...entry, long, wallMs, isCopied, isRestorable, expiresAtMs, isLeased });
}

/** Formats a version. The cells do not retain its whole value. */
export function toCells(version: Version, itemCount?: number): Cells {
  const { type, key, revision, wallMs, isCopied, isRestorable, expiresAtMs, isLeased } = version;
  const mark = type === "gap" || isRestorable ? "" : "~";
  return {
    time: `${isCopied ? "before " : ""}${mark}${formatTime(wallMs)}`,
    key: type === "gap" ? undefined : key,
    revision: hasRevision(version) ? revision : undefined,
    change: type,
    expires: isLeased ? "lease" : expiresAtMs ? formatDeadline(expiresAtMs) : undefined,
    value: describeValue(version, itemCount),
  };
}

export function toMassCells(change: MassChange): Cells {
  return {
    time: formatTime(change.beganMs),
    key: change.prefix,
    revision: undefined,
    change: "mass",
    expires: undefined,
    value: `(${describeCounts(change)}, until ${formatTime(change.endedMs)})`,
  };
}

function describeValue({ type, value, fromMs }: Version, itemCount: number | undefined): string {
  if (type === "gap") return `(not recorded${fromMs ? ` since ${formatTime(fromMs)}` : ""})`;
  if (value === undefined) return "";
  if (isCollectionMarker(value)) {
    const size = itemCount === undefined ? "" : ` of ${formatCounted(itemCount, "items")}`;
    return `(a large collection${size})`;
  }
  const text = valueText(decodeLatin1(plainValue(value)));
  // The copy keeps a slice from retaining the whole value.
  return truncate([...text.slice(0, 4 * VALUE_COLUMNS_MAX)].join(""), VALUE_COLUMNS_MAX);
}

/** Formats a table. If it has encoded keys that are text, another column shows them escaped. */
export function formatTable(rows: readonly Cells[], hasKeys: boolean): string[] {
  const findText = (key = "") => {
    const isEncoded = formatPasteableKey(key).startsWith("64:");
    return isEncoded && !formatKey(key).startsWith("64:") ? formatKey(key) : undefined;
  };
  const hasTexts = hasKeys && rows.some(({ key }) => findText(key) !== undefined);
  return tableLines(rows.map(({ time, key, ...rest }) => ({
    ...time !== undefined && { time },
    ...hasKeys && { key: key === undefined ? undefined : formatPasteableKey(key) },
    ...hasTexts && { keyText: findText(key) },
    ...rest,
  })));
}
