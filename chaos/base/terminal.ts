// Prints text that may quote a system, a workload or a report, so that the terminal does not obey it.

import { escapeControls } from "../../checker/escape.ts";
import { hideSecrets } from "./secrets.ts";

/** Escapes all control characters except line feeds and tabs. */
export function escapeLines(text: string): string {
  return text.replaceAll(/[^\n\t]+/g, escapeControls);
}

export function print(text: string): void {
  console.log(escapeLines(text));
}

/** Prints an error or a workload's output, either of which may quote a secret. */
export function printError(text: string): void {
  console.error(escapeLines(hideSecrets(text)));
}

export function describeError(cause: unknown): string {
  return hideSecrets(cause instanceof Error ? cause.message : String(cause));
}
