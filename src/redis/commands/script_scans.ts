// SCAN and KEYS inside a script. The script is suspended while the partitions are read, so it is
// always a long request.
//
// The listing is not part of the script's read set. Like a SCAN outside a script, it includes every
// key that exists throughout, and may or may not include keys that others create or delete
// meanwhile. It does reflect the keys that the script itself has created and deleted.

import { CommandError } from "../../redis_data/command_error.ts";
import { prefixOfDatabase } from "../../redis_data/databases.ts";
import { ErrorReply, type Reply } from "../../redis_data/resp/reply.ts";
import type { Key } from "../../store/types.ts";
import { SpeculationError } from "../execution/speculation_error.ts";
import type { SpeculativeTxn } from "../execution/speculative_txn.ts";
import type { Call, Command } from "./command.ts";
import { listKeys, listMatching, scan } from "./keyspace.ts";

export function listsKeys({ name }: Command): boolean {
  return name === "scan" || name === "keys";
}

/** Executes SCAN or KEYS for a script. Throws `SpeculationError`, or rejects with it. */
export function listKeysInScript(call: Call, dryRun: SpeculativeTxn): Promise<Reply> {
  const isScan = call.words[0] === "scan";
  const read = async () => isScan ? await scan(call) : ["0", await listKeys(call)] as const;
  return dryRun.slices.wait(read).then(([cursor, found]) =>
    dryRun.slices.run((): Reply => {
      const prefix = prefixOfDatabase(call.database);
      const names = new Set<Key>(found.filter((name) => !dryRun.isDeleted(prefix + name)));
      // The last page has the keys that no partition stores yet.
      if (cursor === "0") {
        for (const name of listMatching(call, dryRun.createdRecords())) names.add(name);
      }
      return isScan ? [cursor, [...names]] : [...names];
    }), toScriptReply);
}

/** Passes a mistake to the script. A failed read aborts the script, so that nothing is applied. */
function toScriptReply(error: unknown): Reply {
  if (!(error instanceof CommandError)) throw error;
  const reply = new ErrorReply(error.message);
  if (!reply.text.startsWith("ERR ")) throw new SpeculationError(reply);
  return reply;
}
