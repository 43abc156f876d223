// Holds back the lines of a large collection until its last part has arrived. Writing the first part
// deletes the cluster's copy, which an input that then ends could not replace.

import { utf8Bytes } from "../../base/bytes.ts";
import type { Line } from "../input.ts";
import { parseDocument, parsePart } from "../ndjson_operation.ts";
import { TemporaryFile } from "../transfer/temporary_file.ts";
import { ENDS_IN_COLLECTION, incomplete } from "./export_check.ts";

/** Returns the number of a part, or undefined for any other line. The import reports invalid ones. */
function findPart(text: string): ReturnType<typeof parsePart> {
  try {
    return text.includes('"part"') ? parsePart(parseDocument(text)) : undefined;
  } catch (cause) {
    if (!(cause instanceof TypeError)) throw cause;
  }
}

class HeldLines implements Disposable {
  readonly #file = new TemporaryFile();
  readonly #lines: (Omit<Line, "text"> & { readonly sizeBytes: number })[] = [];

  add({ text, ...position }: Line): void {
    const bytes = utf8Bytes(text);
    this.#file.append(bytes);
    this.#lines.push({ ...position, sizeBytes: bytes.length });
  }

  *read(): Generator<Line> {
    for (const { sizeBytes, ...position } of this.#lines) {
      yield { text: new TextDecoder().decode(this.#file.read(sizeBytes)), ...position };
    }
  }

  [Symbol.dispose](): void {
    this.#file[Symbol.dispose]();
  }
}

/**
 * Yields the lines, without those of collections that lack their last part. Throws `Exit` if the
 * input ends within a collection, unless `allowsIncomplete`.
 */
export async function* holdPartialCollections(
  runs: AsyncIterable<readonly Line[]>,
  allowsIncomplete: boolean,
): AsyncGenerator<readonly Line[]> {
  let held: HeldLines | undefined;
  const drop = () => {
    held?.[Symbol.dispose]();
    held = undefined;
  };
  try {
    for await (const lines of runs) {
      let passed: Line[] = [];
      for (const line of lines) {
        if (line.text.trim() === "") continue;
        const { part = 1, more = false } = findPart(line.text) ?? {};
        if (part === 1) drop();
        if (more) {
          (held ??= new HeldLines()).add(line);
          continue;
        }
        if (held !== undefined) {
          yield passed;
          passed = [];
          for (const earlier of held.read()) yield [earlier];
        }
        drop();
        passed.push(line);
      }
      yield passed;
    }
    if (held !== undefined && !allowsIncomplete) throw incomplete(ENDS_IN_COLLECTION);
  } finally {
    drop();
  }
}
