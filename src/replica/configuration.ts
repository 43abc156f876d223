// A replica's applied Raft configuration, with the log index and map epoch used for epoch fencing
// (`partition/reconcile.ts`). It is stored in the WAL and in snapshots.
//
//   encoding: ConfState (raft/conf_state_codec.ts) | confIndex f64 | confEpoch f64

import { BytesReader, BytesWriter } from "../base/codec.ts";
import type { LogIndex, ReplicaId } from "../base/ids.ts";
import type { ConfState } from "../raft/mod.ts";
import { readConfState, writeConfState } from "../raft/conf_state_codec.ts";

export interface AppliedConfiguration {
  readonly confState: ConfState;
  /** Index of the entry that created the configuration, or 1 for genesis. */
  readonly confIndex: LogIndex;
  /** Epoch of the map that requested the configuration, or 1 for genesis. */
  readonly confEpoch: LogIndex;
}

/** Returns true if replica `id` is a voter or learner in the configuration. */
export function isMember(
  { voters, votersOutgoing, learners, learnersNext }: ConfState,
  id: ReplicaId,
): boolean {
  return [voters, votersOutgoing, learners, learnersNext].some((ids) => ids.includes(id));
}

export function encodeConfiguration(configuration: AppliedConfiguration): Uint8Array<ArrayBuffer> {
  const writer = new BytesWriter(128);
  writeConfState(writer, configuration.confState);
  return writer.f64(configuration.confIndex).f64(configuration.confEpoch).take();
}

/** Decodes a configuration. Throws `CodecError` if it is malformed. */
export function decodeConfiguration(bytes: Uint8Array): AppliedConfiguration {
  const reader = new BytesReader(bytes);
  const confState = readConfState(reader);
  const configuration = { confState, confIndex: reader.integer(), confEpoch: reader.integer() };
  reader.end();
  return configuration;
}
