// Parser for inline commands, as typed into telnet: space-separated arguments on one line, with
// optional quoting and escapes.

const ESCAPES: Readonly<Record<string, string>> = {
  n: "\n",
  r: "\r",
  t: "\t",
  b: "\b",
  a: "\x07",
};
const SPACE = /[\0\t\n\v\f\r ]/;
const HEX_ESCAPE = /^\\x([0-9a-fA-F]{2})/;

/**
 * Splits a line into latin1 arguments. Returns undefined if a quote is unclosed or not followed by
 * a space.
 */
export function splitInlineCommand(line: string): string[] | undefined {
  const words: string[] = [];
  let at = 0;
  for (;;) {
    while (at < line.length && SPACE.test(line[at])) at++;
    if (at >= line.length) return words;
    let word = "";
    while (at < line.length && !SPACE.test(line[at])) {
      const sign = line[at++];
      if (sign !== '"' && sign !== "'") {
        word += sign;
        continue;
      }
      const quoted = sign === '"' ? doubleQuoted(line, at) : singleQuoted(line, at);
      if (quoted === undefined) return undefined;
      word += quoted.text;
      at = quoted.end;
      if (at < line.length && !SPACE.test(line[at])) return undefined;
    }
    words.push(word);
  }
}

interface Quoted {
  readonly text: string;
  /** Index after the closing quote. */
  readonly end: number;
}

function doubleQuoted(line: string, start: number): Quoted | undefined {
  let text = "";
  for (let at = start; at < line.length; at++) {
    if (line[at] === '"') return { text, end: at + 1 };
    if (line[at] !== "\\" || at + 1 >= line.length) {
      text += line[at];
      continue;
    }
    const hex = HEX_ESCAPE.exec(line.slice(at, at + 4));
    if (hex !== null) {
      text += String.fromCharCode(parseInt(hex[1], 16));
      at += 3;
    } else {
      at++;
      text += ESCAPES[line[at]] ?? line[at];
    }
  }
  return undefined;
}

function singleQuoted(line: string, start: number): Quoted | undefined {
  let text = "";
  for (let at = start; at < line.length; at++) {
    if (line[at] === "'") return { text, end: at + 1 };
    if (line[at] === "\\" && line[at + 1] === "'") at++;
    text += line[at];
  }
  return undefined;
}
