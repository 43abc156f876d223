// Interns the positions of a node's watches. Idle watches are at the same position in a partition,
// so one object can serve thousands of them.

import type { PartitionId } from "../../base/ids.ts";
import type { WatchPosition } from "../../store/mod.ts";
import type { PartitionPosition } from "../cursor_codec.ts";

export class SharedPositions {
  readonly #latest = new Map<PartitionId, PartitionPosition>();

  /** Returns the pair, which is the partition's previous result if the position is the same. */
  intern(partition: PartitionId, position: WatchPosition): PartitionPosition {
    const latest = this.#latest.get(partition);
    const { revision, subIndex } = position;
    if (latest?.position.revision === revision && latest.position.subIndex === subIndex) {
      return latest;
    }
    const pair = { partition, position };
    this.#latest.set(partition, pair);
    return pair;
  }
}
