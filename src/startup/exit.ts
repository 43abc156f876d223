// How a node or an edge proxy exits when it cannot start. The codes are those of sysexits.h.

import { DiskError } from "../platform/ports.ts";

const EXIT_USAGE = 64;
const EXIT_UNAVAILABLE = 69;
const EXIT_DATA = 73;

/** Returns the result of parsing the flags, or exits. */
export function parseOrExit<T>(parse: () => T): T {
  try {
    return parse();
  } catch (cause) {
    return exit(`${describe(cause)} (--help)`, EXIT_USAGE);
  }
}

/** Returns the result of opening the files that the flags name, or exits. */
export function openOrExit<T>(open: () => T): T {
  try {
    return open();
  } catch (cause) {
    return exit(describe(cause), cause instanceof DiskError ? EXIT_DATA : EXIT_USAGE);
  }
}

/**
 * Exits after a failure to read the data directory or to listen.
 *
 * @param listenFlags the address that each flag has the process listen on
 */
export function exitAtStart(
  cause: unknown,
  listenFlags: Readonly<Record<string, string | undefined>>,
): never {
  const message = describe(cause);
  const isTaken = !(cause instanceof DiskError) && /^Cannot (listen|use address)/.test(message);
  if (!isTaken) exit(message, EXIT_DATA);
  const port = message.match(/(:\d+): /)?.[1];
  const flags = Object.keys(listenFlags).filter((flag) =>
    port && listenFlags[flag]?.endsWith(port)
  );
  const remedy = flags.length === 0 ? "" : `. Pass another address to ${flags.join(" or ")}`;
  exit(message + remedy, EXIT_UNAVAILABLE);
}

function describe(cause: unknown): string {
  return cause instanceof Error ? cause.message : String(cause);
}

function exit(message: string, code: number): never {
  console.error(`pontoon: ${message}`);
  Deno.exit(code);
}
