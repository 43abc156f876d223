// Parses benchmark arguments: flags or positional integers, each with a default. Invalid arguments
// print the usage and exit.

import { parseArgs } from "node:util";

/**
 * A flag's default, which also sets its type: a number, a list of numbers, an optional string or a
 * switch.
 */
type Default = number | readonly number[] | "" | false;
type Value<Kind> = Kind extends number ? number
  : Kind extends readonly number[] ? readonly number[]
  : Kind extends "" ? string | undefined
  : boolean;
type Defaults = Readonly<Record<string, Default>>;
type Flags<Of> = { readonly [Name in keyof Of]: Value<Of[Name]> };

/**
 * Parses flags and positional words. Returns undefined if a flag is unknown or has an invalid
 * value.
 */
export function parseFlags<const Of extends Defaults>(
  args: readonly string[],
  defaults: Of,
): { readonly flags: Flags<Of>; readonly words: readonly string[] } | undefined {
  const options = Object.fromEntries(
    Object.entries(defaults).map(([name, kind]) => {
      return [name, { type: kind === false ? "boolean" : "string" } as const];
    }),
  );
  const valueOf = (kind: Default, given: string | boolean | undefined) => {
    if (given === undefined) return kind === "" ? undefined : kind;
    if (kind === "" || kind === false) return given;
    const numbers = String(given).split(",");
    const isWrong = (text: string) => !/^\d+(\.\d+)?$/.test(text);
    if (numbers.some(isWrong) || (typeof kind === "number" && numbers.length > 1)) {
      throw new TypeError(`not a number: ${given}`);
    }
    return typeof kind === "number" ? Number(given) : numbers.map(Number);
  };
  try {
    const { values, positionals } = parseArgs({
      args: [...args],
      options,
      allowPositionals: true,
    });
    const flags = Object.entries(defaults).map((
      [name, kind],
    ) => [name, valueOf(kind, values[name])]);
    return { flags: Object.fromEntries(flags), words: positionals };
  } catch {
    return undefined;
  }
}

/** Prints `usage` and exits, successfully only if the user asked for help. */
export function exitWithUsage(usage: string): never {
  console.log(usage);
  return Deno.exit(Deno.args.includes("--help") ? 0 : 64);
}

/** Parses the command-line flags. Prints the usage and exits on any other argument. */
export function readFlags<const Of extends Defaults>(defaults: Of): Flags<Of> {
  const parsed = parseFlags(Deno.args, defaults);
  if (parsed?.words.length === 0) return parsed.flags;
  const flags = Object.entries(defaults).map(([name, kind]) => {
    return kind === false ? `[--${name}]` : `[--${name} ${kind === "" ? "…" : kind}]`;
  });
  return exitWithUsage(`usage, with the defaults: ${flags.join(" ")}`);
}

/**
 * Parses flags and the names of the parts to run, which default to all. Prints `usage` and exits on
 * error.
 */
export function partsAndFlags<const Of extends Defaults>(
  usage: string,
  parts: readonly string[],
  defaults: Of,
): Flags<Of> & { readonly parts: readonly string[] } {
  const parsed = parseFlags(Deno.args, defaults);
  if (!parsed?.words.every((word) => parts.includes(word))) return exitWithUsage(usage);
  return { ...parsed.flags, parts: parsed.words.length === 0 ? parts : parsed.words };
}

/**
 * Parses one list of positive integers per entry of `defaults`. Returns undefined if `args` are
 * invalid.
 */
export function parseNumbers(
  args: readonly string[],
  defaults: readonly string[],
): number[][] | undefined {
  if (args.length > defaults.length) return undefined;
  const lists = defaults.map((text, place) => (args[place] ?? text).split(",").map(Number));
  const isCount = (value: number) => Number.isSafeInteger(value) && value > 0;
  return lists.every((list) => list.every(isCount)) ? lists : undefined;
}

/** Parses the positional command-line integers. Prints `usage` and exits if they are invalid. */
export function readNumbers(usage: string, ...defaults: string[]): number[][] {
  return parseNumbers(Deno.args, defaults) ??
    exitWithUsage(`usage: ${usage}   (by default ${defaults.join(" ")})`);
}
