// Types that the parsers of import formats share. A parser throws `TypeError` on invalid input.

export const IMPORT_FORMATS = ["ndjson", "csv", "json", "etcd", "consul"] as const;
export type ImportFormat = typeof IMPORT_FORMATS[number];

export interface DocumentOptions {
  /** The format, or undefined to detect it. */
  readonly format?: ImportFormat;
  /** Name of a CSV column, or its number from 1 in a file without a header. */
  readonly keyColumn?: string;
  readonly valueColumn?: string;
}

export interface ImportRecord {
  readonly key: Uint8Array<ArrayBuffer>;
  readonly value: string | Uint8Array;
  readonly contentType: string;
  readonly ttlMs?: number;
  /** Position in the input for error messages, such as "Line 3". */
  readonly where: string;
}

export interface ParsedDocument {
  /**
   * Yields the records from the start, on every call. They are parsed on demand, because as objects
   * they take many times the size of the input.
   */
  records(): Iterable<ImportRecord>;
  /** Sentences about parts of the input that are not imported. */
  readonly warnings: readonly string[];
}

/** A document whose records are all valid. */
export interface ValidDocument extends ParsedDocument {
  readonly count: number;
  /** The record with the largest value, if there is a record. */
  readonly largest: ImportRecord | undefined;
}
