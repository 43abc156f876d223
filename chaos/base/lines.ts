// Reads and writes text files line by line, because a history can exceed the longest string.

const PIECE_BYTES = 1 << 16;

/** Yields the lines of a file that are not empty. */
export function* readLines(path: string): Generator<string> {
  using file = Deno.openSync(path);
  const [buffer, decoder] = [new Uint8Array(PIECE_BYTES), new TextDecoder()];
  let rest = "";
  for (let count; (count = file.readSync(buffer)) !== null;) {
    const lines = decoder.decode(buffer.subarray(0, count), { stream: true }).split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop()!;
    yield* lines.filter((line) => line !== "");
  }
  if (rest !== "") yield rest;
}

/** A buffered writer. It flushes in pieces, so that most lines survive if the runner is killed. */
export class LineWriter {
  readonly path: string;
  readonly #file: Deno.FsFile;
  readonly #encoder = new TextEncoder();
  #pending: string[] = [];
  #pendingCharacters = 0;

  constructor(path: string) {
    this.path = path;
    this.#file = Deno.openSync(path, { write: true, create: true, truncate: true });
  }

  write(line: string): void {
    this.#pending.push(line, "\n");
    this.#pendingCharacters += line.length;
    if (this.#pendingCharacters >= PIECE_BYTES) this.flush();
  }

  flush(): void {
    const bytes = this.#encoder.encode(this.#pending.join(""));
    this.#pending = [];
    this.#pendingCharacters = 0;
    for (let at = 0; at < bytes.length;) at += this.#file.writeSync(bytes.subarray(at));
  }

  close(): void {
    this.flush();
    this.#file.close();
  }
}

export function writeLines(path: string, lines: Iterable<string>): void {
  const writer = new LineWriter(path);
  try {
    for (const line of lines) writer.write(line);
  } finally {
    writer.close();
  }
}
