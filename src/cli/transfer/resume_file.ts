// JSON checkpoint files that let long-running commands resume after an interruption.

import { dirname } from "node:path";
import { choosePrivateMode } from "../../platform/private_files.ts";
import { EXIT, Exit } from "../exit.ts";
import { outputTo } from "../io.ts";

export function readState<T>(file: string): T | undefined {
  try {
    return JSON.parse(Deno.readTextFileSync(file)) as T;
  } catch (cause) {
    if (cause instanceof Deno.errors.NotFound) return undefined;
    throw cause;
  }
}

/** Reads the checkpoint of an earlier run. Throws `Exit` if there is none. */
export function stateToResume<T>(file: string): T {
  const state = readState<T>(file);
  if (state !== undefined) return state;
  throw new Exit(EXIT.error, `Cannot resume: ${file} does not exist`);
}

/** Replaces the checkpoint durably. A crash or power loss leaves the old or the new state. */
export function writeState(file: string, state: unknown): void {
  {
    const mode = choosePrivateMode(file);
    using written = Deno.openSync(`${file}.tmp`, {
      write: true,
      create: true,
      truncate: true,
      mode,
    });
    outputTo(written).write(JSON.stringify(state));
    written.syncSync();
  }
  Deno.renameSync(`${file}.tmp`, file);
  syncDirectoryOf(file);
}

/** Makes a creation, rename or removal of `file` durable. Windows cannot sync a directory. */
export function syncDirectoryOf(file: string): void {
  if (Deno.build.os === "windows") return;
  using directory = Deno.openSync(dirname(file));
  directory.syncSync();
}

export function removeState(file: string): void {
  try {
    Deno.removeSync(file);
    syncDirectoryOf(file);
  } catch (cause) {
    if (!(cause instanceof Deno.errors.NotFound)) throw cause;
  }
}
