// Parses a page into the steps that a reader performs. Every code block must be one of these:
//
// - A block with `title="NAME"` is saved as that file. A later command must use the file.
// - An `sh` block holds one command per line.
// - A `console` block holds commands after `$ `, each followed by its expected output. In the
//   output, `…` matches any text, and a number matches any number. `<name>` matches one value,
//   which replaces `<name>` in later commands. A quoted argument may span lines.
//
// A command that ends in `&` keeps running once it has printed its output. Any other command must
// exit with 0. These words on the opening fence apply to all commands of a block:
//
// - `exit-code=N` expects that exit code.
// - `exact` lets a number match only itself.
// - `repeat` lets a command fail, or print something else, at first.
// - `cluster=stopped` stops the cluster first, as by Ctrl-C.

import type { CodeBlock } from "../support/pages.ts";

export interface SaveStep {
  readonly file: string;
  readonly source: string;
}

export interface CommandStep {
  readonly command: string;
  readonly exitCode: number;
  /** Expected standard output. Undefined if the page does not show it. */
  readonly output: string | undefined;
  /** Whether the numbers in `output` are the only correct ones. */
  readonly isExact?: boolean;
  /** Whether the reader repeats the command until it gives the expected result. */
  readonly isRepeated?: boolean;
  /** Whether the reader has stopped the cluster. */
  readonly isOffline?: boolean;
}

export type Step = SaveStep | CommandStep;

function parseBlock({ language, file, info = "", source }: CodeBlock): Step[] {
  if (file !== undefined) return [{ file, source }];
  const exitCode = Number(/\bexit-code=(\d+)/.exec(info)?.[1] ?? 0);
  const isExact = /\bexact\b/.test(info);
  const isRepeated = /\brepeat\b/.test(info);
  const isOffline = /\bcluster=stopped\b/.test(info);
  const toStep = (command: string, output?: string) => ({
    command,
    exitCode,
    output,
    isExact,
    isRepeated,
    isOffline,
  });
  const text = source.replaceAll(/\\\n */g, "").trim();
  if (language === "sh") return text.split(/\n+/).map((line) => toStep(line));
  if (language === "console" && text.startsWith("$ ")) {
    return text.split(/^\$ /m).slice(1).map((part) => {
      const [, line, output] = /^((?:'[^']*'|[^\n])*)\n?([^]*)$/.exec(part)!;
      return toStep(line, output);
    });
  }
  throw new Error(`Cannot test this block: it is not a command or a titled file:\n${source}`);
}

/** Returns the steps of `blocks`. Throws if running them would leave a block untested. */
export function parseSteps(blocks: readonly CodeBlock[]): Step[] {
  const steps = blocks.flatMap(parseBlock);
  steps.forEach((step, index) => {
    if (!("file" in step)) return;
    const isUsed = steps.slice(index).some((later) =>
      "command" in later && later.command.includes(step.file)
    );
    if (!isUsed) throw new Error(`Cannot test ${step.file}: no later command uses it`);
  });
  return steps;
}

/** Returns a pattern for the output that a page shows. The amount of white space is ignored. */
export function outputPattern(shown: string, isExact = false): RegExp {
  const parts = shown.trim().split(/(\s*…\s*|\s+|<[a-z]+>|\d+(?:,\d{3})*)/).map((part, index) => {
    if (index % 2 === 0) return part.replaceAll(/[\\^$.*+?()[\]{}|]/g, "\\$&");
    if (part.includes("…")) return "[^]*";
    if (part.startsWith("<")) return `(?${part}[^\\s",}]+)`;
    if (!/\d/.test(part)) return "\\s+";
    return isExact ? part : "\\d+(?:,\\d{3})*";
  });
  return new RegExp(`^\\s*${parts.join("")}\\s*$`);
}
