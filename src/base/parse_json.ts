// Works around a fault in the `JSON.parse` of Deno 2.9. V8 guesses an object's next field name from
// earlier objects, and compares its guess with the text before unescaping. After `{"a":1,"\\":2}`,
// it therefore reads `{"a":1,"\n":2}` as the same object. A wrong name always contains a backslash.

const STRING = /("[^"\\]*(?:\\.[^"\\]*)*")(\s*:)?/g;

/** Replaces a parsed value. `context` has the source text of a primitive. */
type Revive = (value: unknown, context?: { readonly source?: string }) => unknown;

function hasDoubtfulName(value: unknown): boolean {
  if (typeof value !== "object" || value === null) return false;
  if (Array.isArray(value)) return value.some(hasDoubtfulName);
  return Object.entries(value).some(([name, item]) => name.includes("\\") || hasDoubtfulName(item));
}

/** Parses valid JSON with numbered field names, and then restores the names. */
function parseByNumbers(text: string, revive?: Revive): unknown {
  const names: string[] = [];
  const numbered = text.replace(
    STRING,
    (match, literal: string, colon?: string) =>
      colon === undefined ? match : `"${names.push(JSON.parse(literal)) - 1}":`,
  );
  return JSON.parse(numbered, (_name, value: unknown, context?: object) => {
    if (typeof value !== "object" || value === null || Array.isArray(value)) {
      return revive ? revive(value, context) : value;
    }
    return Object.fromEntries(Object.entries(value).map(([at, item]) => [names[Number(at)], item]));
  });
}

/** Works like `JSON.parse`, but never confuses field names. `revive` must keep objects. */
export function parseJson(text: string, revive?: Revive): unknown {
  const reviver = revive && ((_: string, item: unknown, context?: object) => revive(item, context));
  const value: unknown = JSON.parse(text, reviver);
  return text.includes("\\") && hasDoubtfulName(value) ? parseByNumbers(text, revive) : value;
}
