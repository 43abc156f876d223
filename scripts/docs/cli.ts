// Renders the `kv` reference from the command tree.

import type { Command, Option } from "commander";
import { EXIT_HELP } from "../../src/cli/exit.ts";
import type { Io } from "../../src/cli/io.ts";
import { createProgram } from "../../src/cli/program.ts";
import { code, codeBlock } from "./markdown.ts";

function renderOption({ flags, description, argChoices, defaultValue }: Option): string {
  const choices = argChoices === undefined ? "" : ` (${argChoices.map(code).join(", ")})`;
  const fallback = defaultValue === undefined ? "" : ` [${defaultValue}]`;
  return `- ${code(flags)}: ${description}${choices}${fallback}`;
}

/**
 * Returns a section for a command, and one for each subcommand. An option is described only
 * once. `firstUses` maps each description to the command that has it.
 */
function renderCommand(command: Command, parent: string, firstUses: Map<string, string>): string[] {
  const path = `${parent} ${command.name()}`;
  const renderChildren = () =>
    command.commands.flatMap((child) => renderCommand(child, path, firstUses));
  // A group of subcommands may have no action of its own. Commander has no getter for the action.
  if (Reflect.get(command, "_actionHandler") === null) return renderChildren();
  const usage = `${path} ${command.usage().replace(/\[(options|command)\]/g, "").trim()}`.trim();
  const byFirstUse = Map.groupBy(command.options, (option) => {
    const text = renderOption(option);
    if (!firstUses.has(text)) firstUses.set(text, path);
    return firstUses.get(text)!;
  });
  const items = [...byFirstUse].flatMap(([first, options]) =>
    first === path
      ? options.map(renderOption)
      : `- ${options.map(({ long }) => code(long!)).join(", ")}: as in ${code(first)}`
  );
  return [`### ${code(usage)}`, command.description(), items.join("\n"), ...renderChildren()];
}

export function renderCli(): string {
  // The program performs I/O only when it runs a command.
  const program = createProgram({} as Io);
  const firstUses = new Map<string, string>();
  return [
    "## Global options",
    "Defaults are in brackets.",
    program.options.map(renderOption).join("\n"),
    "## Exit codes",
    codeBlock(EXIT_HELP.slice(EXIT_HELP.indexOf("\n")).replaceAll(/^ +/gm, "")),
    "## Commands",
    ...program.commands.flatMap((command) => renderCommand(command, "kv", firstUses)),
  ].join("\n\n");
}
