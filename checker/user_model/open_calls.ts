// Keeps a forgotten `await` from becoming a verdict. An operation that returns while one of its calls
// is open may have forgotten the call, or may have given up on it after a timeout. The runner cannot
// tell which, so a verdict stands only if it does not rest on such an operation.

import { groupBy } from "../verdict/register_accesses.ts";
import type { HistoryEntry, WorkloadVerdict } from "./types.ts";
import { findKind } from "./guard.ts";

export const OPEN_CALL_ADVICE =
  "await the call, or put .catch() on the call itself if it belongs in the background";

/** Returns an operation of a kind whose successful operations all satisfy `test`. */
function findWholeKind(
  history: readonly HistoryEntry[],
  test: (entry: HistoryEntry) => unknown,
): HistoryEntry | undefined {
  const kinds = groupBy(history.filter(({ type }) => type === "ok"), findKind);
  return [...kinds.values()].find((entries) => entries.every(test))?.[0];
}

/** Throws if no output of some kind came from the system. A check could then pass any system. */
export function rejectGuesses(history: readonly HistoryEntry[]): void {
  const guess = findWholeKind(history, ({ openCall }) => openCall?.isGuess);
  if (guess === undefined) return;
  throw new TypeError(`in every ${findKind(guess)}, ${guess.openCall!.message}: await the call`);
}

/**
 * Returns the violations that remain if each operation with an open call has an unknown outcome.
 *
 * @throws TypeError if `verdict` has a violation, and none remains
 */
export async function discountOpenCalls(
  verdict: WorkloadVerdict,
  history: readonly HistoryEntry[],
  reads: readonly string[],
  judge: (history: readonly HistoryEntry[], hasFinalReads: boolean) => Promise<WorkloadVerdict>,
): Promise<WorkloadVerdict> {
  const suspects = history.filter(({ openCall }) => openCall !== undefined);
  if (verdict.violations.length === 0 || suspects.length === 0) return verdict;
  const pervasive = suspects.find(({ openCall }) => openCall!.isUnordered) ??
    findWholeKind(history, ({ openCall }) => openCall);
  if (pervasive === undefined) {
    const weakened = history.map((entry): HistoryEntry => {
      if (entry.openCall === undefined) return entry;
      const type = reads.includes(findKind(entry)) ? "fail" : "info";
      return { ...entry, type, output: undefined, return: undefined, returnedMs: undefined };
    });
    const confirmed = await judge(weakened, !suspects.some(({ isFinal }) => isFinal));
    if (confirmed.violations.length > 0) return confirmed;
  }
  throw new TypeError(
    `${(pervasive ?? suspects[0]!).openCall!.message}: ${OPEN_CALL_ADVICE}. ` +
      `Until then, this proves nothing: ${verdict.violations[0]!.message}`,
  );
}
