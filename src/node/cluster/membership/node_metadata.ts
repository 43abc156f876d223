// The node's durable metadata: its ID, its start count and its cluster. The record is stored in the
// WAL, so it has the same durability and checksums as the Raft logs. Its property names are the
// stored format. A second record holds a cluster map that the node's meta replica does not have.

import { assert } from "../../../base/assert.ts";
import type { NodeId } from "../../../base/ids.ts";
import { utf8Bytes, utf8TextOrUndefined } from "../../../base/bytes.ts";
import { type ClusterMap, decodeMap, encodeMap } from "../../../partition/mod.ts";
import type { Recovered, Wal } from "../../../wal/mod.ts";

/** Type tags among the WAL's node records. Earlier releases keep a record of an unknown kind. */
const NODE_RECORD_KIND = 1;
const MAP_RECORD_KIND = 2;
const FORMAT_VERSION = 1;
/**
 * Amount by which the boot nonce jumps after data loss. It exceeds any plausible backward step of a
 * wall clock.
 */
const LOSS_LEAP_MS = 2 ** 40;

export interface NodeMetadata {
  readonly nodeId: NodeId;
  /** Number of times that the node has started. */
  readonly boots: number;
  /**
   * Incarnation number, with which peers drop messages from an earlier process (invariant:
   * newest-incarnation-wins). It increases with every start even if a damaged WAL lost the last
   * record, because it is at least the wall clock in milliseconds and jumps ahead with each loss.
   */
  readonly bootNonce: number;
  /** ID of the node's cluster, or "" if it has none. */
  readonly clusterId: string;
  /** The encoded genesis record. Only the initial nodes of a cluster have it. */
  readonly genesis?: string;
  /**
   * Whether all initial nodes have confirmed the genesis record, which allows elections (invariant:
   * single-genesis).
   */
  readonly genesisComplete?: boolean;
  /**
   * Whether this data directory has at some point held every replica assigned to it. Earlier
   * releases preserve this field when they rewrite the record.
   */
  readonly wasWhole?: boolean;
  /** Whether the node has joined, and is not yet proven. Earlier releases preserve this field. */
  readonly isNew?: boolean;
  /** The baseline of `time/clock_baseline.ts`, if the clocks have ever been set back. */
  readonly bootTimeMs?: number;
}

/** Reads and updates the node record in the WAL. */
export class NodeMetadataStore {
  readonly #wal: Pick<Wal, "putNodeRecord" | "flush">;
  #record: NodeMetadata;
  #storedMap: ClusterMap | undefined;
  #isStoringMap = false;

  private constructor(wal: Pick<Wal, "putNodeRecord" | "flush">, record: NodeMetadata) {
    this.#wal = wal;
    this.#record = record;
  }

  /** Loads the record and durably counts this start. `wallMs` is the current wall-clock time. */
  static async open(
    wal: Pick<Wal, "nodeId" | "putNodeRecord" | "flush">,
    { nodeRecords, losses }: Pick<Recovered, "nodeRecords" | "losses">,
    wallMs: number,
  ): Promise<NodeMetadataStore> {
    const bytes = nodeRecords.get(NODE_RECORD_KIND);
    const known = bytes === undefined ? undefined : decode(bytes);
    const metadata = new NodeMetadataStore(wal, {
      clusterId: "",
      ...known,
      nodeId: wal.nodeId,
      boots: (known?.boots ?? 0) + 1,
      bootNonce: Math.max((known?.bootNonce ?? 0) + 1, Math.floor(wallMs) + losses * LOSS_LEAP_MS),
    });
    const map = nodeRecords.get(MAP_RECORD_KIND);
    if (map !== undefined && map.length > 0) metadata.#storedMap = decodeMap(map);
    await metadata.save(metadata.#record);
    return metadata;
  }

  get record(): NodeMetadata {
    return this.#record;
  }

  get storedMap(): ClusterMap | undefined {
    return this.#storedMap;
  }

  /**
   * Replaces or deletes the stored map. Does nothing while the previous write is in flight, so that
   * maps do not pile up behind a stalled disk. The caller repeats the call periodically.
   */
  storeMap(map: ClusterMap | undefined): void {
    if (this.#isStoringMap || map?.epoch === this.#storedMap?.epoch) return;
    this.#isStoringMap = true;
    this.#storedMap = map;
    const bytes = map === undefined ? new Uint8Array() : encodeMap(map);
    this.#wal.putNodeRecord(MAP_RECORD_KIND, bytes, () => this.#isStoringMap = false);
    this.#wal.flush();
  }

  /** Replaces the record, and resolves once it is durable. */
  save(record: NodeMetadata): Promise<void> {
    assert(record.bootNonce >= this.#record.bootNonce, "the incarnation must never decrease");
    this.#record = record;
    return new Promise((resolve) => {
      const bytes = utf8Bytes(JSON.stringify({ formatVersion: FORMAT_VERSION, ...record }));
      this.#wal.putNodeRecord(NODE_RECORD_KIND, bytes, resolve);
      this.#wal.flush();
    });
  }
}

function decode(bytes: Uint8Array): Partial<NodeMetadata> {
  const { formatVersion, ...record } = JSON.parse(utf8TextOrUndefined(bytes) ?? "null");
  if (formatVersion !== FORMAT_VERSION) {
    throw new Error(
      `Cannot read the node's record: format ${formatVersion} is not supported by this version`,
    );
  }
  return record;
}
