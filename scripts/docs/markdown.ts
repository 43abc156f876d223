// Markdown builders for the generated reference sections.

/** Formats text as inline code. */
export function code(text: string): string {
  return `\`${text}\``;
}

/** Formats preformatted text as a fenced block. */
export function codeBlock(text: string): string {
  return `\`\`\`text\n${text.trim()}\n\`\`\``;
}

/** Formats a table without padding, which `deno fmt` adds. */
export function table(header: readonly string[], rows: readonly (readonly string[])[]): string {
  return [header, header.map(() => "-"), ...rows]
    .map((cells) => `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |`)
    .join("\n");
}
