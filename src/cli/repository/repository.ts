// A backup repository: generations of immutable, checksummed objects in an object store.
//
// A generation is one backup file, split at block boundaries. Its manifest is the only object that
// changes, always by compare-and-swap. It is created first, counts only objects that are stored,
// and is deleted last. A delayed request or a second process therefore cannot make a manifest
// promise data that is gone.

import { fileURLToPath } from "node:url";
import { CodecError } from "../../base/codec.ts";
import { REPOSITORY_CONCURRENCY } from "../../base/limits.ts";
import type { Context } from "../context.ts";
import { EXIT, Exit, usage } from "../exit.ts";
import { DirectoryStore } from "./directory_store.ts";
import { RepositoryKey } from "./encryption.ts";
import {
  CLUSTER_FOLDER,
  decodeManifest,
  encodeManifest,
  formatFolder,
  formatObjectName,
  formatObjectNumber,
  GENERATION_FOLDER,
  type GenerationId,
  isAuthentic,
  MANIFEST,
  type Manifest,
  type ManifestDocument,
  OBJECT_NAME,
} from "./manifest.ts";
import { S3Store } from "./s3_store.ts";
import {
  type Bytes,
  isSameVersion,
  isStoreError,
  type ObjectStore,
  StoreError,
  type Version,
} from "./store.ts";

/** Time for which a request is retried, unless `--timeout` sets another. */
const RETRY_MS_DEFAULT = 60_000;
const PAUSE_MS_MIN = 100;
const PAUSE_MS_MAX = 3000;

/** A generation whose manifest has been read. */
export interface Generation extends ManifestDocument {
  readonly version: Version;
}

/** A generation whose manifest cannot be used. */
export interface Unreadable extends GenerationId {
  readonly problem: string;
}

/** The generations of a repository, oldest first. */
export interface Catalog {
  readonly generations: readonly Generation[];
  readonly unreadable: readonly Unreadable[];
}

/** A data object is missing, or is not what was written. */
export class ObjectError extends Exit {
  constructor(message: string) {
    super(EXIT.error, message);
  }
}

/** Decides whether to repeat a request that has been failing for `elapsedMs`. */
export type RetryPolicy = (error: StoreError, elapsedMs: number) => boolean;

export interface RepositoryOptions {
  /** The keys to read with. The first one also encrypts. */
  readonly keyFile?: string | readonly string[] | undefined;
  /** Signal that cancels requests. By default it is the user's interrupt. */
  readonly signal?: AbortSignal;
  /** Time for which a request is retried. */
  readonly retryMs?: number;
}

/** Yields the results in order, while later items are being mapped. None outlives the iteration. */
async function* mapAhead<T, R>(
  items: readonly T[],
  map: (item: T) => Promise<R>,
): AsyncGenerator<R, void> {
  const running: Promise<R>[] = [];
  try {
    for (const item of items) {
      running.push(map(item));
      // The `await` that takes this result reports the error.
      running.at(-1)!.catch(() => {});
      if (running.length >= REPOSITORY_CONCURRENCY) yield await running.shift()!;
    }
    while (running.length > 0) yield await running.shift()!;
  } finally {
    await Promise.allSettled(running);
  }
}

/** Maps several items at a time. A failure is thrown once the running calls have settled. */
export function mapAll<T, R>(items: readonly T[], map: (item: T) => Promise<R>): Promise<R[]> {
  return Array.fromAsync(mapAhead(items, map));
}

export class Repository implements Disposable {
  /** The location as the user gave it, without a trailing slash. */
  readonly url: string;
  /** Number of failed requests, including retried requests. */
  failureCount = 0;
  /** Callback that deletes a cluster's old data if the store is full. Returns whether it did. */
  makeRoom: (clusterId: string) => Promise<boolean> = () => Promise.resolve(false);
  readonly #context: Context;
  readonly #store: ObjectStore;
  readonly #keys: readonly RepositoryKey[];
  readonly #signal: AbortSignal;
  readonly #retryMs: number;
  /** The generations for whose first object a failed request may still reach the store. */
  readonly #mayReappear = new Set<string>();

  /** Checks the location and the key files, without sending a request. Throws `Exit`. */
  constructor(context: Context, url: string, options: RepositoryOptions) {
    const { keyFile = [], signal = context.interrupted, retryMs } = options;
    this.url = url.replace(/(?<=[^/])\/+$/, "");
    this.#context = context;
    this.#keys = [keyFile].flat().map((path) => new RepositoryKey(path));
    this.#signal = signal;
    this.#retryMs = retryMs ?? (context.options.timeout ? context.timeoutMs : RETRY_MS_DEFAULT);
    this.#store = url.startsWith("s3://")
      ? new S3Store(url, context.io.env, signal)
      : new DirectoryStore(url.startsWith("file://") ? fileURLToPath(url) : url, MANIFEST);
  }

  /** Returns the full location of a generation, or of an object in it. */
  describe(id: GenerationId, name = ""): string {
    return `${this.url}/${formatFolder(id)}${name}`;
  }

  /**
   * Retries with jittered exponential backoff. By default, it retries transient failures for a
   * time.
   */
  async #retry<T>(
    attempt: (store: ObjectStore) => Promise<T>,
    mayRetry: RetryPolicy = ({ kind }, elapsedMs) =>
      kind === "transient" && elapsedMs < this.#retryMs,
  ): Promise<T> {
    const startedMs = performance.now();
    for (let failures = 1;; failures++) {
      try {
        return await attempt(this.#store);
      } catch (error) {
        if (!(error instanceof StoreError)) throw error;
        this.failureCount++;
        if (!mayRetry(error, performance.now() - startedMs) || this.#signal.aborted) throw error;
        if (Number.isInteger(Math.log2(failures))) {
          this.#context.note(`kv: ${error.message}; retrying`);
        }
        const pauseMs = Math.min(PAUSE_MS_MAX, PAUSE_MS_MIN * 2 ** failures);
        await this.#context.pause(pauseMs * (1 + Math.random()) / 2, this.#signal);
        if (this.#signal.aborted) throw error;
      }
    }
  }

  /** Returns the matching entries of a folder in order. Each page is retried separately. */
  async #list(folder: string, pattern: RegExp): Promise<RegExpExecArray[]> {
    const found = new Set<string>();
    let token: string | undefined;
    do {
      const { names, next } = await this.#retry((store) => store.list(folder, token));
      for (const name of names) if (pattern.test(name)) found.add(name);
      token = next;
    } while (token !== undefined);
    return [...found].sort().map((name) => pattern.exec(name)!);
  }

  /** Reads the manifests of all generations, or of those of one cluster. */
  async readCatalog(clusterId?: string): Promise<Catalog> {
    const clusterIds = clusterId === undefined
      ? (await this.#list("", CLUSTER_FOLDER)).map(([, id]) => id)
      : [clusterId];
    const ids: GenerationId[] = [];
    for (const clusterId of clusterIds) {
      const folders = await this.#list(`cluster-${clusterId}/`, GENERATION_FOLDER);
      for (const [, generation] of folders) ids.push({ clusterId, generation });
    }
    ids.sort((a, b) => a.generation < b.generation ? -1 : 1);
    const found = (await mapAll(ids, (id) => this.readManifest(id))).filter((listed) => !!listed);
    return {
      generations: found.filter((listed) => "manifest" in listed),
      unreadable: found.filter((listed) => "problem" in listed),
    };
  }

  /** Reads a manifest. Returns undefined if the generation has been deleted. */
  async readManifest(id: GenerationId): Promise<Generation | Unreadable | undefined> {
    const { clusterId, generation } = id;
    const read = () => this.#retry((store) => store.read(formatFolder(id) + MANIFEST));
    const fail = (what: string) => {
      return { clusterId, generation, problem: `${this.describe(id, MANIFEST)} ${what}` };
    };
    try {
      let version = await read();
      if (version === undefined) {
        // An upload that was delayed past the deletion can leave a later object behind.
        const [first] = await this.#list(formatFolder(id), OBJECT_NAME);
        if (Number(first?.[1]) !== 1) return undefined;
        // The generation may have been created since the first read.
        version = await read();
        if (version === undefined) return fail("is missing");
      }
      return { ...decodeManifest(id, version.bytes), version };
    } catch (error) {
      if (isStoreError(error, "oversized")) return fail("is damaged: it is too large");
      if (!(error instanceof CodecError)) throw error;
      return fail(error.message);
    }
  }

  /** Reports whether a generation has been deleted since its manifest was read, or is being. */
  async hasExpired(id: GenerationId): Promise<boolean> {
    const found = await this.readManifest(id);
    return found === undefined || "manifest" in found && found.manifest.state === "expired";
  }

  /** Returns the names of a generation's objects by number. A stray object can share a number. */
  async #listObjects(id: GenerationId): Promise<Map<number, RegExpExecArray[]>> {
    return Map.groupBy(await this.#list(formatFolder(id), OBJECT_NAME), ([, digits]) => +digits);
  }

  #describeMissing(id: GenerationId, number: number): string {
    return `${this.describe(id, `${formatObjectNumber(number)}-*.kvb`)} is missing`;
  }

  /** Names the first object that a restorable generation lacks. It reads no object. */
  async findMissing(manifest: Manifest): Promise<string | undefined> {
    if (manifest.restorable.length === 0) return undefined;
    const names = await this.#listObjects(manifest);
    let number = 1;
    while (names.has(number)) number++;
    return number > manifest.objects ? undefined : this.#describeMissing(manifest, number);
  }

  /** Writes an object. While the store is full, it calls `makeRoom` and tries again. */
  #write(
    id: GenerationId,
    name: string,
    { bytes, previous, policy }: { bytes: Bytes; previous?: Version; policy?: RetryPolicy },
  ): Promise<Version> {
    return this.#retry(async (store) => {
      for (;;) {
        try {
          return await store.write(formatFolder(id) + name, bytes, previous);
        } catch (error) {
          const isFirst = name.startsWith(formatObjectNumber(1));
          if (isFirst && isStoreError(error, "transient")) this.#mayReappear.add(id.generation);
          if (!isStoreError(error, "full") || !await this.makeRoom(id.clusterId)) throw error;
        }
      }
    }, policy);
  }

  /** Creates a manifest, or replaces `previous`. Throws a conflict if that has changed. */
  async writeManifest(
    manifest: Manifest,
    previous?: Version,
    policy?: RetryPolicy,
  ): Promise<Version> {
    const bytes = await encodeManifest(manifest, this.#keys.at(0));
    return await this.#write(manifest, MANIFEST, { bytes, previous, policy });
  }

  /** Stores a data object, and returns its stored size. It frees the buffer of `plain`. */
  async writeObject(
    id: GenerationId,
    number: number,
    plain: Bytes,
    policy?: RetryPolicy,
  ): Promise<number> {
    const folder = formatFolder(id);
    const key = this.#keys.at(0);
    const bytes = await key?.encrypt(folder, formatObjectNumber(number), plain) ?? plain;
    await this.#write(id, formatObjectName(id, number, bytes), { bytes, policy });
    const sizeBytes = bytes.length;
    // A buffer that has lived through an upload would otherwise wait for a full garbage collection.
    for (const { buffer } of new Set([plain, bytes])) buffer.transfer(0);
    return sizeBytes;
  }

  /**
   * Returns the key of a generation. Throws `Exit` unless it is one of this repository's keys, or
   * both have none.
   */
  async findKey(generation: Generation): Promise<RepositoryKey | undefined> {
    const where = this.describe(generation.manifest);
    if (this.#keys.length === 0) {
      if (generation.tag === undefined) return undefined;
      throw usage(`${where} is encrypted: pass its --key-file`);
    }
    if (generation.tag === undefined) {
      // Otherwise anybody who can write to the store could substitute data.
      throw new Exit(EXIT.error, `${where} is not encrypted. If you trust it, omit --key-file`);
    }
    for (const key of this.#keys) if (await isAuthentic(generation, key)) return key;
    throw new Exit(
      EXIT.error,
      `Wrong key for ${where}: it was written with another key, or its manifest is forged`,
    );
  }

  /**
   * Yields the verified content of each object. Throws `ObjectError`, or `Exit` for a wrong key.
   */
  async *readObjects(generation: Generation): AsyncGenerator<Bytes, void> {
    for await (const object of this.tryReadObjects(generation)) {
      if (object instanceof ObjectError) throw object;
      yield object;
    }
  }

  /** Works like `readObjects`, but yields the `ObjectError` of a damaged object and continues. */
  async *tryReadObjects(generation: Generation): AsyncGenerator<Bytes | ObjectError, void> {
    const key = await this.findKey(generation);
    const { manifest } = generation;
    const folder = formatFolder(manifest);
    const names = await this.#listObjects(manifest);
    const numbers = Array.from({ length: manifest.objects }, (_, i) => i + 1);
    yield* mapAhead(numbers, async (number) => {
      this.#signal.throwIfAborted();
      let problem = this.#describeMissing(manifest, number);
      for (const [name, digits] of names.get(number) ?? []) {
        const bytes = (await this.#retry((store) => store.read(folder + name)).catch((error) => {
          if (!isStoreError(error, "oversized")) throw error;
          problem = error.message;
        }))?.bytes;
        if (bytes === undefined) continue;
        const isIntact = formatObjectName(manifest, number, bytes) === name;
        const plain = isIntact && (key ? await key.decrypt(folder, digits, bytes) : bytes);
        if (plain) return plain;
        problem = `${this.describe(manifest, name)} ${
          isIntact
            ? "is forged: its authentication failed"
            : "is damaged or was swapped: its checksum does not match"
        }`;
      }
      return new ObjectError(problem);
    });
  }

  /**
   * Deletes a generation. Returns false if its manifest is no longer `version`, because its writer
   * has returned or another process is deleting it.
   */
  async delete({ manifest, version }: Generation): Promise<boolean> {
    const folder = formatFolder(manifest);
    // A first object without a manifest looks like damage, so a later retention removes that mark.
    let keepsMark = this.#mayReappear.delete(manifest.generation);
    const updatedMs = keepsMark ? Date.now() : manifest.updatedMs;
    const expired = { ...manifest, state: "expired", updatedMs, restorable: [] } as const;
    const bytes = await encodeManifest(expired, this.#keys.at(0));
    const mark = () => this.#retry((store) => store.write(folder + MANIFEST, bytes, version));
    try {
      if (manifest.state !== "expired") await mark();
    } catch (error) {
      if (isStoreError(error, "conflict")) return false;
      // The deletion must proceed even if the store is too full for the mark.
      if (!isStoreError(error, "full")) throw error;
      const found = await this.#retry((store) => store.read(folder + MANIFEST));
      if (!isSameVersion(found, version)) return false;
      keepsMark = false;
    }
    await mapAll(await this.#list(folder, OBJECT_NAME), async ([name]) => {
      this.#signal.throwIfAborted();
      await this.#retry((store) => store.remove(folder + name));
    });
    if (!keepsMark) await this.#retry((store) => store.remove(folder + MANIFEST));
    return true;
  }

  [Symbol.dispose](): void {
    this.#store[Symbol.dispose]();
  }
}
