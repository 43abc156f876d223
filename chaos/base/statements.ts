// Carries the statements that a module ran from its gateway to the runner. They travel in a response
// header, so that a failed transaction has them too. This file has no imports, because the gateway
// runs without this repository's import map.

export const STATEMENTS_HEADER = "Chaos-Statements";

/** Limits that keep the header far below what an HTTP client accepts. */
const STATEMENTS_MAX = 40;
const STATEMENT_CHARACTERS_MAX = 300;

export function encodeStatements(statements: readonly unknown[]): string {
  const kept = statements.slice(0, STATEMENTS_MAX)
    .map((statement) => String(statement).slice(0, STATEMENT_CHARACTERS_MAX));
  if (statements.length > kept.length) kept.push(`… ${statements.length - kept.length} more`);
  return encodeURIComponent(JSON.stringify(kept));
}

export function decodeStatements(headers: Headers): string[] {
  const text = headers.get(STATEMENTS_HEADER);
  return text === null ? [] : JSON.parse(decodeURIComponent(text));
}
