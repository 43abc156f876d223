// Streams a history from a file, a run's folder or standard input. Decompresses gzip, converts
// UTF-16, and strips the line prefixes of container logs. The output is UTF-8 in chunks, so a
// history may exceed the maximum string length.

import { closeSync, existsSync, openSync, readSync, statSync } from "node:fs";
import process from "node:process";
import { HistoryDecoder } from "../history/decoder.ts";
import { HistoryReader, type ParsedHistory, type ParseOptions } from "../history/parse.ts";
import { HistoryError } from "../history/types.ts";

const CHUNK_SIZE_BYTES = 4 * 1024 * 1024;

/** The start of `test.jepsen`, with the first byte of its version. */
const JEPSEN_MAGIC = "JEPSEN\0";

const LINE_FEED = 10;
const CARRIAGE_RETURN = 13;

/**
 * File names to look for in a folder, in order. `latest` is Jepsen's link to its most recent run.
 */
const NAMES = ["history.ndjson", "history.jsonl", "history.edn", "history.json", "history.txt"]
  .flatMap((name) => [name, `${name}.gz`]).concat("jepsen.log", "latest");

/** Line prefix added by Docker Compose (`name  | `) or Kubernetes (timestamp and stream). */
const CONTAINER =
  /^(?:[\w.\/-]+ *\| ?)?(?:\d{4}-\d\d-\d\dT[\d:.]+(?:Z|[+-]\d\d:\d\d) (?:std(?:out|err) [FP] )?)?/;

/**
 * Reads and parses a history.
 *
 * @throws HistoryError if the history is malformed, or a system error if the file cannot be read.
 */
export async function readHistoryFile(
  path: string,
  options: ParseOptions = {},
): Promise<ParsedHistory> {
  const reader = new HistoryReader(options);
  const decoder = new HistoryDecoder();
  try {
    for await (const chunk of openHistory(path)) reader.push(decoder.decode(chunk));
    reader.push(decoder.decode());
    const history = reader.end();
    for (const operation of history.operations) {
      decoder.requireIntact([operation.process, operation.input, operation.output], operation.line);
    }
    return history;
  } catch (error) {
    throw decoder.explain(error);
  }
}

/**
 * Yields the bytes of a history as UTF-8. A chunk is valid only until the next one is requested.
 *
 * @param path A file, a folder, or "-" for standard input.
 * @throws HistoryError, or a system error if the file cannot be read.
 */
export async function* openHistory(path: string): AsyncGenerator<Uint8Array> {
  const chunks = path === "-" ? process.stdin : readChunks(resolveHistoryFile(path));
  yield* withoutContainers(withLineFeeds(inUtf8(unzipped(chunks))));
}

function resolveHistoryFile(path: string): string {
  if (!statSync(path).isDirectory()) return path;
  for (const name of NAMES) {
    const inside = `${path.replace(/\/+$/, "")}/${name}`;
    if (existsSync(inside)) return resolveHistoryFile(inside);
  }
  throw new HistoryError(`the folder contains no history: expected one of ${NAMES.join(", ")}`);
}

async function* readChunks(path: string): AsyncGenerator<Uint8Array<ArrayBuffer>> {
  const file = openSync(path, "r");
  const chunk = new Uint8Array(CHUNK_SIZE_BYTES);
  // Reading is cheap compared with parsing, and a synchronous read saves a thread hop per chunk.
  try {
    for (let size = readSync(file, chunk); size > 0; size = readSync(file, chunk)) {
      yield chunk.subarray(0, size);
    }
  } finally {
    closeSync(file);
  }
}

type Chunks = AsyncIterable<Uint8Array<ArrayBuffer>>;

/**
 * Returns the first `count` or more bytes (fewer at end of input) and the entire stream from its
 * start.
 */
async function peek(chunks: Chunks, count: number): Promise<[Uint8Array<ArrayBuffer>, Chunks]> {
  const rest = chunks[Symbol.asyncIterator]();
  let first = new Uint8Array();
  while (first.length < count) {
    const { value, done } = await rest.next();
    if (done) break;
    const longer = new Uint8Array(first.length + value.length);
    longer.set(first);
    longer.set(value, first.length);
    first = longer;
  }
  return [first, again()];

  async function* again() {
    if (first.length > 0) yield first;
    yield* { [Symbol.asyncIterator]: () => rest };
  }
}

async function* unzipped(chunks: Chunks): AsyncGenerator<Uint8Array<ArrayBuffer>> {
  const [first, all] = await peek(chunks, JEPSEN_MAGIC.length);
  const [a, b, c, d] = first;
  if (String.fromCharCode(...first.subarray(0, JEPSEN_MAGIC.length)) === JEPSEN_MAGIC) {
    throw new HistoryError(
      "the file has the binary format of test.jepsen: pass the history.edn beside it",
    );
  }
  if (a === 0x50 && b === 0x4b && c === 3 && d === 4) {
    throw new HistoryError("the file is a zip archive: unpack it first");
  }
  if (a === 0x28 && b === 0xb5 && c === 0x2f && d === 0xfd) {
    throw new HistoryError("the file is compressed with zstd: unpack it first (unzstd)");
  }
  if (a !== 0x1f || b !== 0x8b) return yield* all;
  try {
    const copies = async function* () {
      for await (const chunk of all) yield chunk.slice();
    };
    yield* ReadableStream.from(copies()).pipeThrough(new DecompressionStream("gzip"));
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
    throw new HistoryError(`the gzip file is corrupt or truncated: ${error.message}`);
  }
}

/**
 * Converts UTF-16 to UTF-8. Detects it by its byte order mark or a zero byte in the first
 * character.
 */
async function* inUtf8(chunks: Chunks): AsyncGenerator<Uint8Array<ArrayBuffer>> {
  const [[a, b], all] = await peek(chunks, 2);
  const isLittle = a === 0xff && b === 0xfe || a !== 0 && b === 0;
  const isBig = a === 0xfe && b === 0xff || a === 0 && b !== 0 && b !== undefined;
  if (!isLittle && !isBig) return yield* all;
  const decoder = new TextDecoder(isLittle ? "utf-16le" : "utf-16be");
  const encoder = new TextEncoder();
  for await (const chunk of all) yield encoder.encode(decoder.decode(chunk, { stream: true }));
}

/** Converts CR-only line endings, which old spreadsheet programs write, to LF. */
async function* withLineFeeds(chunks: Chunks): AsyncGenerator<Uint8Array<ArrayBuffer>> {
  const [first, all] = await peek(chunks, 1);
  if (first.includes(LINE_FEED) || !first.includes(CARRIAGE_RETURN)) return yield* all;
  for await (const chunk of all) {
    yield chunk.map((byte) => byte === CARRIAGE_RETURN ? LINE_FEED : byte);
  }
}

/** Strips the container log prefix from every line if the first event has such a prefix. */
async function* withoutContainers(chunks: Chunks): AsyncGenerator<Uint8Array> {
  const [first, all] = await peek(chunks, 1);
  const start = new TextDecoder().decode(first.subarray(0, 1000)).replace(/^\uFEFF/, "")
    .trimStart();
  const prefix = CONTAINER.exec(start)![0];
  if (prefix === "" || !/^\s*[{#]/.test(start.slice(prefix.length))) return yield* all;
  const decoder = new TextDecoder();
  const encoder = new TextEncoder();
  let rest = "";
  for await (const chunk of all) {
    const lines = (rest + decoder.decode(chunk, { stream: true })).split("\n");
    rest = lines.pop()!;
    if (lines.length === 0) continue;
    yield encoder.encode(lines.map((line) => `${line.replace(CONTAINER, "")}\n`).join(""));
  }
  if (rest !== "") yield encoder.encode(rest.replace(CONTAINER, ""));
}
