// Prevents a mismatch of output types from being reported as a violation. Many libraries return a
// number as a string, and a condition's result as 1 or 0. If a history is illegal as recorded but
// legal once such outputs are converted, the mistake is in the workload and not in the store.

import type { HistoryEntry, WorkloadVerdict } from "./types.ts";
import { findKind } from "./guard.ts";

type History = readonly HistoryEntry[];

/** A history with converted outputs. */
interface Conversion {
  readonly history: History;
  /** A description of each kind of conversion that has changed an output. */
  readonly mistakes: readonly string[];
}

/** The ways in which libraries and scripts say that a condition was false. */
const REFUSALS: readonly unknown[] = [0, "0", null];

/** Applies `convert` to each leaf of `value`, with the fields and indexes that lead to it. */
function mapLeaves(
  value: unknown,
  convert: (leaf: unknown, path: readonly string[]) => unknown,
  path: readonly string[] = [],
): unknown {
  if (Array.isArray(value)) {
    return value.map((one, i) => mapLeaves(one, convert, [...path, `${i}`]));
  }
  if (typeof value !== "object" || value === null) return convert(value, path);
  return Object.fromEntries(
    Object.entries(value).map(([name, one]) => [name, mapLeaves(one, convert, [...path, name])]),
  );
}

/** Applies `convert` to the arguments of an operation, other than its kind and its key. */
function mapArguments(input: unknown, convert: (leaf: unknown) => unknown): unknown {
  const { f: _, key: __, ...rest } = Object(input);
  return { ...Object(input), ...Object(mapLeaves(rest, convert)) };
}

function listArguments(history: History): Set<unknown> {
  const found = new Set<unknown>();
  for (const { input } of history) mapArguments(input, (leaf) => found.add(leaf));
  return found;
}

/** Returns `leaf` with the type in which the workload passes such values. */
function restoreType(leaf: unknown, passed: ReadonlySet<unknown>): unknown {
  if (passed.has(leaf)) return leaf;
  if (typeof leaf === "number") return passed.has(String(leaf)) ? String(leaf) : leaf;
  try {
    return typeof leaf === "string" ? JSON.parse(leaf) : leaf;
  } catch {
    return leaf;
  }
}

function describeChange(entry: HistoryEntry, from: unknown, to: unknown): string {
  return `${findKind(entry)} returned ${JSON.stringify(from)} in place of ${JSON.stringify(to)}`;
}

/** Identifies the values of one type at one place in the outputs of one kind of operation. */
function formatPlace(entry: HistoryEntry, path: readonly string[], type: string): string {
  return JSON.stringify([findKind(entry), path, type]);
}

/**
 * Returns the places at which the workload has shown that it keeps the written type. A workload that
 * converts wrongly does so in every read, so any other type at such a place comes from the store.
 *
 * One value shows nothing, because it may be a default for an absent key. Nor does a value that the
 * operation merely copies from its own input.
 */
function listTypedPlaces(history: History, passed: ReadonlySet<unknown>): Set<string> {
  const firstValues = new Map<string, unknown>();
  const typed = new Set<string>();
  const note = (place: string, value: unknown) => {
    if (!firstValues.has(place)) firstValues.set(place, value);
    else if (firstValues.get(place) !== value) typed.add(place);
  };
  for (const entry of history.filter(({ type }) => type === "ok")) {
    const own = new Set<unknown>();
    mapLeaves(entry.input, (leaf) => own.add(leaf));
    mapLeaves(entry.output, (leaf, path) => {
      if (leaf === null || !passed.has(leaf) || own.has(leaf)) return;
      // No workload would turn a word into a number.
      if (typeof leaf !== "string" || String(Number(leaf)) === leaf) {
        note(formatPlace(entry, path, typeof leaf), leaf);
      }
      path.forEach((_, depth) => {
        const place = formatPlace(entry, path.slice(0, depth), "object");
        note(`${place}${path.slice(depth)}`, leaf);
        if (typed.has(`${place}${path.slice(depth)}`)) typed.add(place);
      });
    });
  }
  return typed;
}

/** Restores the types in the outputs that `selects` accepts. */
function convertValues(history: History, selects: (entry: HistoryEntry) => boolean): Conversion {
  const passed = listArguments(history);
  const typed = listTypedPlaces(history, passed);
  let mistake: string | undefined;
  const converted = history.map((entry) => {
    if (entry.type !== "ok" || !selects(entry)) return entry;
    const output = mapLeaves(entry.output, (leaf, path) => {
      const restored = restoreType(leaf, passed);
      if (restored === leaf || typed.has(formatPlace(entry, path, typeof restored))) return leaf;
      mistake ??= `${describeChange(entry, leaf, restored)}: perform must return a value with ` +
        "the type that it was written with";
      return restored;
    });
    return { ...entry, output };
  });
  return { history: converted, mistakes: mistake === undefined ? [] : [mistake] };
}

/** Turns the refusals of these kinds into false. A kind that only returns null reports none. */
function convertRefusals(history: History, kinds: readonly string[]): Conversion {
  const reporting = new Set(
    history.filter(({ output }) => (output ?? null) !== null).map(findKind),
  );
  const isAffected = (entry: HistoryEntry) =>
    entry.type === "ok" && kinds.includes(findKind(entry)) && reporting.has(findKind(entry)) &&
    typeof entry.output !== "boolean";
  const first = history.find((entry) => isAffected(entry) && REFUSALS.includes(entry.output));
  if (first === undefined) return { history, mistakes: [] };
  return {
    history: history.map((entry) =>
      isAffected(entry) ? { ...entry, output: !REFUSALS.includes(entry.output) } : entry
    ),
    mistakes: [`${describeChange(first, first.output, false)}: it must return true or false`],
  };
}

function createMistakeError({ mistakes }: Conversion): TypeError {
  return new TypeError(`${mistakes.join(", and ")}. After that conversion, the history is legal`);
}

/**
 * Returns the verdict of a model, unless only the types of the outputs cause its violation.
 *
 * @param reads for a user's own model, its read kinds. Such a model may expect any other output.
 * @throws TypeError if the converted history is legal
 */
export function judgeWithConvertedTypes(
  history: History,
  reads: readonly string[] | undefined,
  judge: (history: History, isRepeat: boolean) => WorkloadVerdict,
): WorkloadVerdict {
  const verdict = judge(history, false);
  if (verdict.violations.length === 0) return verdict;
  const refusals = convertRefusals(history, reads ? ["cas"] : ["cas", "acquire", "release"]);
  const values = convertValues(
    refusals.history,
    (entry) => !reads?.length || reads.includes(findKind(entry)),
  );
  const conversion = { ...values, mistakes: [...refusals.mistakes, ...values.mistakes] };
  if (conversion.mistakes.length === 0) return verdict;
  let converted: WorkloadVerdict;
  try {
    converted = judge(conversion.history, true);
  } catch {
    // The model expects the recorded types.
    return verdict;
  }
  // A named model then shows the store's real anomaly, instead of every read of a string.
  if (converted.violations.length > 0) return reads === undefined ? converted : verdict;
  if (converted.undecided !== undefined) return converted;
  throw createMistakeError(conversion);
}

/**
 * Throws if a check function finds a violation only because it compares numbers with strings. A
 * check that converts the types itself can overlook everything after one further conversion. It
 * must therefore pass twice: with the outputs as numbers, and with the arguments as strings.
 */
export async function rejectComparisonWithText(
  history: History,
  passes: (history: History) => Promise<boolean>,
): Promise<void> {
  const conversion = convertValues(history, () => true);
  if (conversion.mistakes.length === 0) return;
  const toText = (leaf: unknown) => typeof leaf === "number" ? String(leaf) : leaf;
  const asTexts = history.map((entry) => ({ ...entry, input: mapArguments(entry.input, toText) }));
  for (const converted of [conversion.history, asTexts]) {
    if (!await passes(converted).catch(() => false)) return;
  }
  throw createMistakeError(conversion);
}
