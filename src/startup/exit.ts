// How a node or an edge proxy exits when it cannot start. The codes are those of sysexits.h.

import { redactSecrets } from "../base/redaction.ts";
import { DiskError } from "../platform/ports.ts";

const EXIT_USAGE = 64;
const EXIT_UNAVAILABLE = 69;
const EXIT_DATA = 73;

/** The values of some flags, by flag. An error that contains a value also names its flag. */
type FlagValues = Readonly<Record<string, string | undefined>>;

/** Returns the result of parsing the flags, or exits. */
export function parseOrExit<T>(parse: () => T): T {
  try {
    return parse();
  } catch (cause) {
    return exit(`${describe(cause)} (--help)`, EXIT_USAGE);
  }
}

/** Returns the result of opening the files that the flags name, or exits. */
export function openOrExit<T>(open: () => T, files: FlagValues): T {
  try {
    return open();
  } catch (cause) {
    const message = describe(cause);
    if (cause instanceof DiskError) exit(message, EXIT_DATA);
    // The runtime's errors end with the quoted path.
    const flag = Object.keys(files).find((flag) => message.endsWith(` '${files[flag]}'`));
    return exit(flag === undefined ? message : `Cannot use ${flag}: ${message}`, EXIT_USAGE);
  }
}

/** Exits after a failure to read the data directory, or to listen on one of the `addresses`. */
export function exitAtStart(cause: unknown, addresses: FlagValues): never {
  const message = describe(cause);
  const isTaken = !(cause instanceof DiskError) && /^Cannot (listen|use address)/.test(message);
  if (!isTaken) exit(message, EXIT_DATA);
  const port = message.match(/(:\d+): /)?.[1];
  const flags = Object.keys(addresses).filter((flag) => port && addresses[flag]?.endsWith(port));
  const remedy = flags.length === 0 ? "" : `. Pass another address to ${flags.join(" or ")}`;
  exit(message + remedy, EXIT_UNAVAILABLE);
}

function describe(cause: unknown): string {
  return cause instanceof Error ? cause.message : String(cause);
}

function exit(message: string, code: number): never {
  console.error(`pontoon: ${redactSecrets(message)}`);
  Deno.exit(code);
}
