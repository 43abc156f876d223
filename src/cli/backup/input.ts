// Opens the backup that `kv restore` or `kv verify` names: a file, standard input or a repository.
// The last two are copied to a temporary file, because a backup is validated before it is used, and
// is read several times.

import type { Context } from "../context.ts";
import { errorMessage, Exit, usage } from "../exit.ts";
import { type Download, download, type DownloadOptions } from "../repository/download.ts";
import { isRepository, NEEDS_REPOSITORY, rejectFlags } from "../repository/location.ts";
import { PIPE } from "./file.ts";
import type { TargetState } from "./restore_point.ts";
import { openTargetState } from "./target_state.ts";

/**
 * Calls `use` with the validated backup, and with its origin if that is a repository.
 *
 * @param checksAll whether to check every generation of a repository
 */
export async function withBackup(
  context: Context,
  name: string,
  options: DownloadOptions,
  checksAll: boolean,
  use: (targetState: TargetState, origin?: Download) => Promise<void>,
): Promise<void> {
  const { io, interrupted } = context;
  const { at, unfinished = false, keyFile, from } = options;
  if (!isRepository(name)) {
    rejectFlags({ "--key-file": keyFile, "--from": from }, NEEDS_REPOSITORY);
    if (name !== PIPE) return await use(openTargetState(name, at, unfinished));
    if (io.stdinIsTerminal) throw usage("Cannot read a backup from a terminal: redirect the input");
  }
  context.onSignal(["SIGTERM"], () => context.interrupt());
  const folder = Deno.makeTempDirSync({ prefix: "kv-backup-" });
  const path = `${folder}/${name === PIPE ? "stdin" : "generation"}`;
  try {
    if (name === PIPE) {
      await Deno.writeFile(path, io.stdin(), { signal: interrupted });
      return await use(openTargetState(path, at, unfinished));
    }
    const origin = await download(context, name, path, options, checksAll);
    await use(openGeneration(path, origin), origin);
  } finally {
    Deno.removeSync(folder, { recursive: true });
  }
}

/** Validates a downloaded generation, which has no trailer while it is being recorded. */
function openGeneration(path: string, { at, name }: Download): TargetState {
  try {
    return openTargetState(path, at, true);
  } catch (error) {
    if (!(error instanceof Exit)) throw error;
    throw new Exit(error.code, errorMessage(error).replace(path, () => name));
  }
}
