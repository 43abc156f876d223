// Escapes text from a history or a tested system so that a terminal displays it and does not obey it.

/** C0 and C1 controls, line and paragraph separators, direction overrides and the byte order mark. */
const CONTROL = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_C}\ufeff]/gu;

/**
 * Replaces each control character, line feeds included, with its `\uXXXX` escape. A line of JSON
 * remains valid JSON with the same value.
 */
export function escapeControls(line: string): string {
  return line.replace(CONTROL, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`);
}
