// Replays the WAL's entries into the replicas at startup, in pieces, so that memory does not grow
// with the length of the log. Each piece is applied before the next is read. The replicas must get
// no tick and no message meanwhile, because their logs are incomplete.

import type { PartitionId } from "../../base/ids.ts";
import { WAL_REPLAY_PIECE_BYTES } from "../../base/limits.ts";
import { sleep } from "../../base/sleep.ts";
import type { Clock } from "../../platform/ports.ts";
import type { Entry } from "../../raft/mod.ts";
import type { Replica } from "../../replica/replica.ts";
import type { Recovered } from "../../wal/mod.ts";

/** Interval between checks of whether a piece has been applied. */
const POLL_MS = 1;

type Recovering = Pick<Replica, "recover" | "dropAppliedEntries" | "isApplying">;

/** Replays all entries. `find` returns undefined for a replica that is damaged or stopped. */
export async function replayTail(
  wal: Pick<Recovered, "groups" | "replay">,
  clock: Clock,
  find: (group: PartitionId) => Recovering | undefined,
): Promise<void> {
  const piece = new Map<PartitionId, Entry[]>();
  let pieceBytes = 0;
  let window: ArrayBufferLike | undefined;

  const visit = (group: PartitionId, entry: Entry) => {
    // An entry retains the entire read window that contains it.
    const { buffer } = entry.data;
    if (buffer !== window) pieceBytes += buffer.byteLength;
    window = buffer;
    let entries = piece.get(group);
    if (entries === undefined) piece.set(group, entries = []);
    const outlivesPiece = entry.index > wal.groups.get(group)!.hardState.commit;
    entries.push(outlivesPiece ? { ...entry, data: entry.data.slice() } : entry);
  };
  const deliver = async () => {
    for (const [group, entries] of piece) find(group)?.recover(entries);
    while (piece.keys().some((group) => find(group)?.isApplying)) {
      await sleep(clock, POLL_MS);
    }
  };
  const applyPiece = async () => {
    await deliver();
    for (const group of piece.keys()) find(group)?.dropAppliedEntries();
    piece.clear();
    pieceBytes = 0;
  };

  await wal.replay(visit, () => pieceBytes > WAL_REPLAY_PIECE_BYTES ? applyPiece() : undefined);
  // The disk's ledger would take the rest of the replay for new data.
  await deliver();
}
