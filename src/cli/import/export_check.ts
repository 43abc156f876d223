// Checks that the exports in an input are complete and consistent. Each line of an export has a
// revision, and its end line has their count. Hand-written lines have neither.

import { EXIT, Exit } from "../exit.ts";
import { formatCount, formatCounted } from "../format.ts";
import type { OperationJson } from "../ndjson_operation.ts";

/** Returns whether a line ends an export, which another export may follow. */
export function isEndLine({ members: { done, key, key64 } }: OperationJson): boolean {
  return done === true && key === undefined && key64 === undefined;
}

export function isExported({ members }: OperationJson): boolean {
  return members.revision !== undefined;
}

/** Returns the error for an input that is not whole. */
export function incomplete(problem: string): Exit {
  return new Exit(EXIT.error, `${problem}. To import it as it is, pass --allow-incomplete`);
}

export const ENDS_IN_COLLECTION = "The input is truncated: it ends within a large collection";

export class ExportCheck {
  #isEmpty = true;
  /** Number of keys since the last end line, and of those that an export has written. */
  #keyCount = 0;
  #exportedCount = 0;
  #expectsPart = false;
  #isWithinExport = false;

  /** Whether an export has begun, and has not ended. */
  get isWithinExport(): boolean {
    return this.#isWithinExport;
  }

  /** Whether the last line belongs to an export or a collection that has further lines. */
  get expectsMore(): boolean {
    return this.#isWithinExport || this.#expectsPart;
  }

  /** Takes the next line. Throws `Exit` at the end of a faulty export. */
  take(document: OperationJson): void {
    const { more, count, oneMoment } = document.members;
    this.#isEmpty = false;
    this.#expectsPart = more === true;
    this.#isWithinExport ||= isExported(document);
    if (this.#expectsPart) return;
    if (!isEndLine(document)) {
      this.#keyCount++;
      if (isExported(document)) this.#exportedCount++;
      return;
    }
    if (typeof count === "number" && (this.#keyCount < count || this.#exportedCount > count)) {
      const [had, has] = [formatCounted(count, "keys"), formatCount(this.#keyCount)];
      throw incomplete(`The export had ${had}, but the input has ${has}`);
    }
    if (oneMoment === false) {
      throw incomplete(
        "The export is not from one snapshot, so it may have a part of a transaction",
      );
    }
    this.#keyCount = this.#exportedCount = 0;
    this.#isWithinExport = false;
  }

  /** Throws `Exit` if the input must not end here. */
  end(): void {
    if (this.#isEmpty) throw incomplete("The input is empty, as after an export that failed");
    if (this.#expectsPart) throw incomplete(ENDS_IN_COLLECTION);
    if (this.isWithinExport) throw incomplete("The export is truncated: it has no end line");
  }
}
