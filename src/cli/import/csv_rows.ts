// Splits CSV text (RFC 4180) into rows. Only the rows with quotes or padding go through the parser,
// which takes over ten times as long as `split`.

import { CsvError, parse } from "csv-parse/sync";

/** Number of characters that are parsed at a time. */
const CHUNK_LENGTH = 64 * 1024;

export interface Dialect {
  readonly delimiter: string;
  /** Whether spaces around a delimiter are layout, and not part of a cell. */
  readonly isPadded: boolean;
}

export interface Row {
  readonly cells: readonly string[];
  /** Number of the line on which the row starts. */
  readonly line: number;
}

/** A row before it is divided into cells. */
interface RowText extends Pick<Row, "line"> {
  readonly text: string;
  readonly hasQuote: boolean;
}

/** Divides a text at the line breaks outside of quotes, and yields its rows a chunk at a time. */
function* findRows(text: string, firstLine: number): Generator<RowText[]> {
  const marks = /"|\r\n?|\n/g;
  let rows: RowText[] = [];
  let [start, chunkStart, quoteCount, line, nextLine] = [0, 0, 0, firstLine, firstLine];
  for (let mark = marks.exec(text); mark !== null; mark = marks.exec(text)) {
    if (mark[0] === '"') {
      quoteCount++;
      continue;
    }
    nextLine++;
    if (quoteCount % 2 === 1) continue;
    rows.push({ text: text.slice(start, mark.index), hasQuote: quoteCount > 0, line });
    start = marks.lastIndex;
    quoteCount = 0;
    line = nextLine;
    if (start - chunkStart < CHUNK_LENGTH) continue;
    yield rows;
    [rows, chunkStart] = [[], start];
  }
  if (start < text.length) rows.push({ text: text.slice(start), hasQuote: quoteCount > 0, line });
  yield rows;
}

/** Returns the cells of the rows before the first invalid one, and the problem of that row. */
function parseRows(
  rows: readonly RowText[],
  { delimiter, isPadded }: Dialect,
): { readonly parsed: string[][]; readonly problem?: string } {
  const parsed: string[][] = [];
  try {
    parse(rows.map(({ text }) => `${text}\n`).join(""), {
      delimiter,
      record_delimiter: "\n",
      relax_column_count: true,
      trim: isPadded,
      on_record: (cells: string[]) => void parsed.push(cells),
    });
    return { parsed };
  } catch (cause) {
    if (!(cause instanceof CsvError)) throw cause;
    const problem = cause.code === "CSV_QUOTE_NOT_CLOSED"
      ? "a quoted field is never closed"
      : 'a field with a quote must be enclosed in quotes, with each inner quote written as ""';
    return { parsed, problem };
  }
}

/** Yields the rows of `text`, whose first line has the number `firstLine`. Throws `TypeError`. */
export function* readRows(text: string, firstLine: number, dialect: Dialect): Generator<Row> {
  const needsParser = ({ hasQuote }: RowText) => hasQuote || dialect.isPadded;
  for (const rows of findRows(text, firstLine)) {
    const { parsed, problem } = parseRows(rows.filter(needsParser), dialect);
    let parsedCount = 0;
    for (const row of rows) {
      const cells = needsParser(row) ? parsed[parsedCount++] : row.text.split(dialect.delimiter);
      if (cells === undefined) throw new TypeError(`Line ${row.line}: ${problem}`);
      yield { cells, line: row.line };
    }
  }
}
