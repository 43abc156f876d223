// Executes the gets of a batch in memory-bounded windows.
//
// The window halves when its records exceed the size limit and doubles after each success. Within a
// window, each partition gets one multi-get, which reads local records in place without copying
// them.

import type { PartitionId } from "../../base/ids.ts";
import { listOverdueKeys } from "../../node/api/errors.ts";
import type { Failure, NodeService, ReadResponse, RequestOptions } from "../../node/service.ts";
import type { Key } from "../../store/types.ts";
import { contentLength } from "../../store/mod.ts";

/** Failures that a read of fewer keys may avoid. */
const SPLIT_CODES: ReadonlySet<string> = new Set([
  "read-too-large",
  "value-damaged",
]);

/** Returns the uncompressed size of the values that were found. */
export function measureResults(responses: readonly (ReadResponse | Failure)[]): number {
  let plainBytes = 0;
  for (const response of responses) {
    if (response.ok && response.record !== undefined) {
      plainBytes += contentLength(response.record);
    }
  }
  return plainBytes;
}

export class BatchReads {
  readonly #service: NodeService;
  readonly #options: RequestOptions;
  readonly #keys: readonly Key[];
  readonly #onFault: (error: unknown) => Failure;
  #read = 0;
  #count: number;
  #releases: (() => void)[] = [];
  #isOver = false;

  /**
   * `onFault` converts an unexpected exception from a read to the failure returned to the client.
   */
  constructor(
    service: NodeService,
    options: RequestOptions,
    keys: readonly Key[],
    onFault: (error: unknown) => Failure,
  ) {
    this.#onFault = onFault;
    this.#service = service;
    this.#options = options;
    this.#keys = keys;
    this.#count = keys.length;
  }

  /** Reads all keys together. Returns undefined if the results exceed `sizeBytesMax`. */
  async readAll(sizeBytesMax: number): Promise<(ReadResponse | Failure)[] | undefined> {
    if (this.#keys.length === 0) return [];
    const responses = await this.#readMany(this.#keys, sizeBytesMax);
    // The partitions count stored bytes, and a compressed value may expand a thousandfold.
    // Reach: BATCH_READS_SIZE_BYTES
    if (measureResults(responses ?? []) <= sizeBytesMax) return responses;
    this.release();
    return undefined;
  }

  /**
   * Reads the next window in order: as many keys as fit `sizeBytesMax`, but at least one.
   * Invalidates the records returned by the previous call.
   */
  async next(sizeBytesMax: number): Promise<readonly (ReadResponse | Failure)[]> {
    this.release();
    for (;;) {
      const keys = this.#keys.slice(this.#read, this.#read + this.#count);
      const responses = keys.length === 1
        ? [await this.#service.read(keys[0], this.#options).catch(this.#onFault)]
        : await this.#readMany(keys, sizeBytesMax);
      if (responses !== undefined) {
        this.#read += keys.length;
        this.#count = 2 * keys.length;
        return responses;
      }
      this.#count = keys.length >> 1;
    }
  }

  /** Releases all records, including those of reads that are still in flight. */
  end(): void {
    this.#isOver = true;
    this.release();
  }

  /** Releases the records that have been read. */
  release(): void {
    for (const release of this.#releases.splice(0)) release();
  }

  async #readMany(
    keys: readonly Key[],
    sizeBytesMax: number,
  ): Promise<(ReadResponse | Failure)[] | undefined> {
    const positions = new Map<PartitionId, number[]>();
    for (const [position, key] of keys.entries()) {
      const partition = this.#service.partitionOf(key);
      const others = positions.get(partition);
      if (others === undefined) positions.set(partition, [position]);
      else others.push(position);
    }
    const share = Math.floor(sizeBytesMax / positions.size);
    const responses = new Array<ReadResponse | Failure>(keys.length);
    let fits = true;
    const readPart = async (partition: PartitionId, own: number[], options: RequestOptions) => {
      const query = {
        keys: own.map((position) => keys[position]),
        ranges: [],
        sizeBytesMax: share,
        inPlace: true,
      } as const;
      const found = await this.#service.readMany(partition, query, options).catch(this.#onFault);
      if (found.ok) {
        if (found.release !== undefined) this.#releases.push(found.release);
        const { appliedIndex, timeMs, records } = found;
        own.forEach((position, i) =>
          responses[position] = { ok: true, partition, appliedIndex, timeMs, record: records[i] }
        );
        return;
      }
      if (SPLIT_CODES.has(found.code)) return void (fits = false);
      for (const position of own) responses[position] = found;
      // An overdue key fails alone. The others have waited once, so they now wait for no key.
      const failed = new Set(options.failFastOnLock ? found.keys : listOverdueKeys(found));
      const rest = own.filter((position) => !failed.has(keys[position]));
      if (rest.length === 0 || rest.length === own.length) return;
      await readPart(partition, rest, { ...options, failFastOnLock: true });
    };
    await Promise.all([...positions].map(([part, own]) => readPart(part, own, this.#options)));
    if (!fits || this.#isOver) this.release();
    // Reach: BATCH_READS_SIZE_BYTES_LONG
    return fits ? responses : undefined;
  }
}
