// The code of a function library: its first line, and the functions that it registers.

import { REDIS_LIBRARY_STEPS_MAX } from "../../base/limits.ts";
import { CommandError } from "../../redis_data/command_error.ts";
import { ErrorReply } from "../../redis_data/resp/reply.ts";
import type { LibraryFunction } from "../../redis_data/libraries.ts";
import type { Engine, Host, Script } from "./engine.ts";
import { SCRIPT_FLAGS } from "./library_prelude.ts";
import { LimitExceeded } from "./limits.ts";

/** Length of a first line that is ample for any name. Parsing it is outside the time limit. */
const HEADER_LENGTH_MAX = 1024;

/** Returns the name in a library's first line. Throws `CommandError`. */
export function parseLibraryName(code: string): string {
  if (!code.startsWith("#!")) throw new CommandError("ERR Missing library metadata");
  const end = code.indexOf("\n");
  if (end < 0 || end > HEADER_LENGTH_MAX) throw new CommandError("ERR Invalid library metadata");
  const [engine, ...options] = code.slice(2, end).trimEnd().split(/\s+/);
  let name: string | undefined;
  for (const option of options) {
    if (!/^name=/i.test(option)) {
      throw new CommandError(`ERR Invalid metadata value given: ${option}`);
    }
    if (name !== undefined) {
      throw new CommandError("ERR Invalid metadata value, name argument was given multiple times");
    }
    name = option.slice("name=".length).replace(/^(["'])(.*)\1$/, "$2");
  }
  if (name === undefined) throw new CommandError("ERR Library name was not given");
  if (!/^\w+$/.test(name)) {
    throw new CommandError(
      "ERR Library names can only contain letters, numbers, or underscores(_) and must be at least " +
        "one character long",
    );
  }
  if (engine.toLowerCase() !== "lua") throw new CommandError(`ERR Engine '${engine}' not found`);
  return name;
}

/** Returns a library's code as the engine compiles it. */
export function toLibraryScript(code: string, digestOf: (text: string) => string): Script {
  // The newline stays, so that line numbers in errors are correct.
  return { digest: `library ${digestOf(code)}`, text: code.replace(/^[^\n]*/, "") };
}

/** Runs a library's code, and returns the functions that it registers. Throws `CommandError`. */
export function listFunctions(engine: Engine, script: Script, log: Host["log"]): LibraryFunction[] {
  let steps = 0;
  const count = (more: number) => {
    if ((steps += more) <= REDIS_LIBRARY_STEPS_MAX) return false;
    throw new CommandError("ERR Error registering functions: ERR FUNCTION LOAD timeout");
  };
  try {
    const reply = engine.listFunctions(script, { count, rest: () => Promise.resolve() }, log);
    if (reply instanceof ErrorReply) throw new CommandError(reply.text);
    const rows = reply as readonly [name: string, description: string | null, flags: string[]][];
    if (rows.length === 0) throw new CommandError("ERR No functions registered");
    return rows.map(([name, description, flags]) => (
      { name, description, flags: SCRIPT_FLAGS.filter((flag) => flags.includes(flag)) }
    ));
  } catch (error) {
    throw error instanceof LimitExceeded ? new CommandError(error.message) : error;
  }
}
