// The template of `kv import --key`, which builds a key from the cells of a row. As in Python's
// format strings, `{name}` stands for a column, and `{{` and `}}` for the braces of a hash tag.

export interface KeyTemplate {
  readonly columns: readonly string[];
  /** The text before each column, and after the last. */
  readonly texts: readonly string[];
}

/** Parses a template. Throws `TypeError`. */
export function parseKeyTemplate(template: string): KeyTemplate {
  const columns: string[] = [];
  const texts = [""];
  for (const [token, column] of template.matchAll(/\{\{|\}\}|\{([^{}]+)\}|[^]/gu)) {
    if (column !== undefined) {
      columns.push(column);
      texts.push("");
    } else if (token === "{" || token === "}") {
      throw new TypeError(`--key has an unmatched ${token}: write ${token}${token} for a brace`);
    } else texts[texts.length - 1] += token === "{{" || token === "}}" ? token[0] : token;
  }
  if (columns.length > 0) return { columns, texts };
  throw new TypeError("--key names no column: write one in braces, as in --key 'cat/{sku}'");
}
