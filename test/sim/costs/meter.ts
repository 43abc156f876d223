// Makes a cluster's delays constant, and counts what its nodes send, commit and sync.

import { FRAME_HEADER_BYTES, FrameType } from "../../../src/transport/frame.ts";
import { commitIndexes } from "../world/cluster_state.ts";
import type { SimNetwork } from "../world/network.ts";
import type { SimNode } from "../world/sim_node.ts";
import type { Cost } from "./table.ts";

/** Duration of every sync, and of every message in one direction. */
export const DELAY_MS = 1;
/** Frames that requests cause, as opposed to keepalives and gossip. */
const COUNTED_FRAMES: readonly number[] = [FrameType.Raft, FrameType.Request, FrameType.Response];
/** Size above which a datagram is a part of a snapshot. Gossip is smaller. */
const GOSSIP_BYTES_MAX = 8192;

export class Meter implements Disposable {
  readonly #network: SimNetwork;
  readonly #nodes: readonly SimNode[];
  readonly #undo = new DisposableStack();
  #messages = 0;
  #bytes = 0;

  /** Meters `nodes` until it is disposed. */
  constructor(network: SimNetwork, nodes: readonly SimNode[]) {
    this.#network = network;
    this.#nodes = nodes;
    const replace = <T extends object>(target: T, changes: Partial<T>) => {
      const before = Object.keys(changes).map((name) => [name, target[name as keyof T]]);
      this.#undo.defer(() => Object.assign(target, Object.fromEntries(before)));
      Object.assign(target, changes);
    };
    const delays = { delayMsMin: DELAY_MS, delayMsMean: 0, splitChance: 0, slowWriteChance: 0 };
    replace(network.options, delays);
    for (const { disk } of nodes) replace(disk, { syncDelay: () => DELAY_MS });
    const names = new Set(nodes.map(({ name }) => name));
    const { onSend } = network;
    replace(network, {
      onSend: (link, forward, bytes) => {
        if (names.has(link.from) && names.has(link.to)) this.#count(bytes);
        return onSend?.(link, forward, bytes);
      },
    });
  }

  #count(bytes: Uint8Array): void {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    for (let at = 0; at + FRAME_HEADER_BYTES <= bytes.length;) {
      const sizeBytes = FRAME_HEADER_BYTES + view.getUint32(at);
      if (COUNTED_FRAMES.includes(bytes[at + 4]) || sizeBytes > GOSSIP_BYTES_MAX) {
        this.#messages++;
        this.#bytes += sizeBytes;
      }
      at += sizeBytes;
    }
  }

  /** Returns the running totals. */
  read(): Cost {
    return {
      ms: this.#network.scheduler.nowMs,
      messages: this.#messages,
      kB: this.#bytes / 1000,
      entries: commitIndexes(this.#nodes).values().reduce((sum, index) => sum + index, 0),
      syncs: this.#nodes.reduce((sum, { disk }) => sum + disk.syncCount, 0),
    };
  }

  /** Returns the number of event-loop turns that the nodes' current processes have run. */
  countTurns(): number {
    return this.#nodes.reduce((sum, { process }) => sum + (process?.incarnation.turnCount ?? 0), 0);
  }

  [Symbol.dispose](): void {
    this.#undo.dispose();
  }
}
