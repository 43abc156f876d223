// Identifies the characters that a terminal obeys instead of displaying, and escapes them.

/**
 * C0 and C1 controls, line and paragraph separators, direction overrides and the byte order mark.
 */
export const CONTROL_CHARACTERS: RegExp = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_C}\ufeff]/gu;

/**
 * Replaces each control character with its `\uXXXX` escape. A line of JSON remains valid JSON with
 * the same value. `JSON.stringify` alone escapes only the C0 controls.
 */
export function escapeControls(line: string): string {
  return line.replace(
    CONTROL_CHARACTERS,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
