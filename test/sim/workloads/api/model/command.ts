// The type of a modelled Redis command, and helpers that several families of commands share.

import {
  type Database,
  type Expected,
  fail,
  type Pair,
  type Reply,
  type Words,
} from "./database.ts";

export interface ModelCommand {
  /** Requests to generate, with the placeholders of `../redis_generator.ts`. */
  readonly templates: readonly string[];
  /** Executes the command on the arguments after its name and subcommand. */
  run(db: Database, ...args: string[]): Expected;
  /** Removes what is unspecified from an array reply, such as its order. */
  readonly normalize?: ((reply: readonly Reply[], args: Words) => Reply) | undefined;
}

/** Defines a command. `templates` is separated by `|`. */
export function command(
  templates: string,
  run: ModelCommand["run"],
  normalize?: ModelCommand["normalize"],
): ModelCommand {
  return { templates: templates.split("|"), run, normalize };
}

export function compareText(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

export function sorted(reply: readonly Reply[]): Reply {
  return reply.toSorted();
}

export function toPairs(words: Words): Pair<string>[] {
  return words.flatMap((word, i): Pair<string>[] => i % 2 === 0 ? [[word, words[i + 1]]] : []);
}

/** Sorts a flat list of names and values by name. */
export function sortedPairs(reply: readonly Reply[]): Reply {
  return toPairs(reply as Words).sort((a, b) => compareText(a[0], b[0])).flat();
}

/** Returns the argument `offset` places after the option `name`, if the option is present. */
export function option(args: Words, name: string, offset = 1): string | undefined {
  return args.includes(name) ? args[args.indexOf(name) + offset] : undefined;
}

/** Returns the elements from `start` to `stop`, inclusive. Negative indexes count from the end. */
export function range<T>(all: readonly T[], start: string, stop: string): T[] {
  const at = (text: string) => Number(text) < 0 ? all.length + Number(text) : Number(text);
  return all.slice(Math.max(0, at(start)), Math.max(0, at(stop) + 1));
}

/** Applies the option `LIMIT offset count`. */
export function applyLimit<T>(all: readonly T[], args: Words): T[] {
  return all.slice(Number(option(args, "LIMIT") ?? 0))
    .slice(0, Number(option(args, "LIMIT", 2) ?? Infinity));
}

/** Splits arguments that start with a number of keys into the keys and the rest. */
export function splitKeys([count, ...args]: Words): [keys: Words, rest: Words] {
  return [args.slice(0, Number(count)), args.slice(Number(count))];
}

export function isInteger(text: string): boolean {
  return /^(0|-?[1-9]\d{0,14})$/.test(text);
}

export function parseInteger(text: string): number {
  return isInteger(text) ? Number(text) : fail();
}

export function parseDecimal(text: string): number {
  return /^[+-]?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?$/i.test(text) ? Number(text) : fail();
}

export function isCount(reply: Reply): boolean {
  return typeof reply === "number" && reply >= 0;
}

/** Returns the replies allowed for `SRANDMEMBER` and its relatives. */
export function randomMembers(members: Words, count: string | undefined): Expected {
  const isMember = (reply: Reply) => members.includes(reply as string);
  if (members.length === 0) return count === undefined ? null : [];
  if (count === undefined) return isMember;
  const mayRepeat = Number(count) < 0;
  const length = mayRepeat ? -count : Math.min(Number(count), members.length);
  return (reply) =>
    Array.isArray(reply) && reply.length === length && reply.every(isMember) &&
    (mayRepeat || new Set(reply).size === length);
}
