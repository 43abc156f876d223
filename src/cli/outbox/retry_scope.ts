// Confines a retry to the keys that its operator has named, against a confused deputy: a site can
// forge a record, and the retry would apply it with the operator's token.

import { parseExactJson } from "../../base/lossless_json.ts";
import { findStrayName } from "../../base/outbox_entry.ts";
import { OUTBOX_PREFIX } from "../../base/outbox_keys.ts";
import { encodeKeyFields, type KeyFields, latin1OfMembers } from "../../client/encoding/key.ts";
import type { Compare, TxnOperation } from "../../client/txn.ts";

/** Number of prefixes of each kind in a suggestion. An operator must be able to read them all. */
const SUGGESTED_MAX = 20;

/** A transaction that touches only the listed keys. They have one character per byte. */
export interface CheckedTxn {
  readonly if: readonly Compare[];
  readonly then: readonly TxnOperation[];
  readonly compared: readonly string[];
  readonly written: readonly string[];
}

/** Returns undefined unless an outbox could have accepted the transaction's keys and operations. */
export function parseRecordedTxn(text: string): CheckedTxn | undefined {
  try {
    const txn = parseExactJson(text) as Record<"if" | "then", (KeyFields & { op: string })[]>;
    const isTyped = txn.then.length > 0 && txn.then.every(({ op }) => typeof op === "string");
    if (!isTyped || findStrayName(txn) !== undefined) return undefined;
    const [compared, written] = [txn.if, txn.then].map((items) => items.map(latin1OfMembers));
    const isForeign = (key: string) => key === "" || key.startsWith(OUTBOX_PREFIX);
    if ([...compared, ...written].some(isForeign)) return undefined;
    // Each key is encoded anew, so that a node cannot read it otherwise than this check has.
    const rewrite = (items: readonly KeyFields[], keys: readonly string[]): object[] =>
      items.map(({ key: _key, key64: _key64, ...rest }, i) => ({
        ...rest,
        ...encodeKeyFields(keys[i]),
      }));
    return {
      if: rewrite(txn.if, compared) as Compare[],
      then: rewrite(txn.then, written) as TxnOperation[],
      compared,
      written,
    };
  } catch {
    return undefined;
  }
}

function isWithin(prefixes: readonly string[], key: string): boolean {
  return prefixes.some((prefix) => key.startsWith(prefix));
}

/** The prefixes that a retry may write, and those that it may only compare, as in a token. */
export class RetryScope {
  readonly prefixes: string[];
  readonly readPrefixes: string[];

  constructor(prefixes: string[] = [], readPrefixes: string[] = []) {
    this.prefixes = prefixes;
    this.readPrefixes = readPrefixes;
  }

  /** Returns the first key that the transaction writes, and the first that it compares, outside. */
  findOutside({ written, compared }: CheckedTxn): { written?: string; compared?: string } {
    const readable = [...this.prefixes, ...this.readPrefixes];
    return {
      written: written.find((key) => !isWithin(this.prefixes, key)),
      compared: compared.find((key) => !isWithin(readable, key)),
    };
  }

  /** Adds the first one or two parts of each key outside, up to {@linkcode SUGGESTED_MAX}. */
  widen(txn: CheckedTxn): void {
    for (;;) {
      const { written, compared } = this.findOutside(txn);
      const key = written ?? compared;
      const list = written === undefined ? this.readPrefixes : this.prefixes;
      if (key === undefined || list.length >= SUGGESTED_MAX) return;
      list.push(/^(?:[^/:]*[/:]){1,2}/.exec(key)?.[0] ?? key);
    }
  }
}
