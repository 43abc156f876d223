// Quoting for the commands that a tool prints for its user to paste.

/** Quotes an argument for sh, bash and zsh. Only zsh expands a word that starts with `=`. */
export function shellQuote(word: string): string {
  return /^(?!=)[\w./:=,@+-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
