// Tests the quoting and the escapes of inline commands.

import { assertEquals } from "@std/assert";
import { splitInlineCommand } from "../../../src/redis/protocol/inline_request.ts";

Deno.test("quotes keep spaces, and each kind has its own escapes", () => {
  for (
    const [line, words] of [
      [" \t", []],
      ["a\0b \v", ["a", "b"]],
      [`"" ''`, ["", ""]],
      [`a"b c" d'e "f'`, ["ab c", 'de "f']],
      [String.raw`"\x4a\x4\r\t\b\a\"\\"`, ['Jx4\r\t\b\x07"\\']],
      [String.raw`'\'\\x' a\n`, ["'\\\\x", "a\\n"]],
    ]
  ) assertEquals(splitInlineCommand(line), words, line);
});

Deno.test("a quote must be closed, and followed by a space", () => {
  for (const line of ['"a', "'a", '"a\\', '"a\\"', "'a\\'", '"a"b', "'a''b'"]) {
    assertEquals(splitInlineCommand(line), undefined, line);
  }
});
