// Keeps the line ends of a text while it is edited. A `textarea` turns CR and CRLF into LF, so each
// edit is applied to a list of the original line ends too. Pure.

export interface EditedText {
  /** The text as the `textarea` has it. */
  readonly displayed: string;
  /** The line end that each LF in `displayed` stands for. */
  readonly lineEnds: readonly string[];
  /** The text before the first edit. */
  readonly original: string;
}

const LINE_END = /\r\n?|\n/g;

export function beginEdit(original: string): EditedText {
  const lineEnds = original.match(LINE_END) ?? [];
  return { displayed: original.replace(LINE_END, "\n"), lineEnds, original };
}

/**
 * Applies one input event, which has replaced one range and left the caret behind the new text. The
 * caret tells which of several adjacent line ends was touched. A new line ends like the first line.
 */
export function applyEdit(before: EditedText, displayed: string, caret: number): EditedText {
  const unedited = beginEdit(before.original);
  if (displayed === unedited.displayed) return unedited;
  const old = before.displayed;
  const shorter = Math.min(old.length, displayed.length);
  let [head, tail] = [0, 0];
  const extendTail = (tailMax: number) => {
    while (tail < tailMax && old.at(-1 - tail) === displayed.at(-1 - tail)) tail++;
  };
  extendTail(Math.min(shorter, displayed.length - caret));
  while (head < shorter - tail && old[head] === displayed[head]) head++;
  extendTail(shorter - head);
  const countLineEnds = (text: string, start: number, end: number) =>
    text.slice(start, end).split("\n").length - 1;
  const first = countLineEnds(old, 0, head);
  const replaced = before.lineEnds.slice(
    first,
    first + countLineEnds(old, head, old.length - tail),
  );
  const inserted = Array.from(
    { length: countLineEnds(displayed, head, displayed.length - tail) },
    (_, i) => replaced[i] ?? unedited.lineEnds[0] ?? "\n",
  );
  const lineEnds = before.lineEnds.slice(0, first)
    .concat(inserted, before.lineEnds.slice(first + replaced.length));
  return { ...before, displayed, lineEnds };
}

/** Returns the text to store. */
export function restoreLineEnds({ displayed, lineEnds }: EditedText): string {
  let line = 0;
  return displayed.replaceAll("\n", () => lineEnds[line++]);
}
