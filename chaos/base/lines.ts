// Reads and writes text files line by line, because a history can exceed the longest string.

const PIECE_BYTES = 1 << 16;

export function isDiskFull(cause: unknown): boolean {
  return ["ENOSPC", "EDQUOT"].includes(Object(cause).code);
}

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

/**
 * A buffered writer. It flushes in pieces, so that most lines survive if the runner is killed. It keeps
 * the pieces that a full disk rejects, and only `flush` reports that error.
 */
export class LineWriter implements Disposable {
  readonly path: string;
  readonly #file: Deno.FsFile;
  readonly #encoder = new TextEncoder();
  readonly #unwritten: Uint8Array[] = [];
  #pending: string[] = [];
  #pendingCharacters = 0;

  constructor(path: string) {
    this.path = path;
    this.#file = Deno.openSync(path, { write: true, create: true, truncate: true });
  }

  /** Appends a line. Returns false if the disk has rejected a piece. */
  write(line: string): boolean {
    this.#pending.push(line, "\n");
    this.#pendingCharacters += line.length;
    return this.#pendingCharacters < PIECE_BYTES || this.tryFlush();
  }

  tryFlush(): boolean {
    try {
      this.flush();
      return true;
    } catch {
      return false;
    }
  }

  flush(): void {
    const unwritten = this.#unwritten;
    unwritten.push(this.#encoder.encode(this.#pending.join("")));
    this.#pending = [];
    this.#pendingCharacters = 0;
    while (unwritten.length > 0) {
      if (unwritten[0]!.length === 0) unwritten.shift();
      else unwritten[0] = unwritten[0]!.subarray(this.#file.writeSync(unwritten[0]!));
    }
  }

  [Symbol.dispose](): void {
    this.#file.close();
  }
}

export function writeLines(path: string, lines: Iterable<string>): void {
  using writer = new LineWriter(path);
  for (const line of lines) if (!writer.write(line)) writer.flush();
  writer.flush();
}
