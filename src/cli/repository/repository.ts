// A backup repository: generations of immutable, checksummed objects in an object store.
//
// A generation is one backup file, split at block boundaries. Its manifest is the only object that
// changes, always by compare-and-swap. It is created first, counts only objects that are stored,
// and is deleted last. A delayed request or a second process therefore cannot make a manifest
// promise data that is gone.

import { fileURLToPath } from "node:url";
import { CodecError } from "../../base/codec.ts";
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
import { type Bytes, type ObjectStore, StoreError, type Version } from "./store.ts";

/** Time for which a request is retried, unless `--timeout` sets another. */
const RETRY_MS_DEFAULT = 60_000;
const PAUSE_MS_MIN = 100;
const PAUSE_MS_MAX = 3000;
/** Number of manifests that are read, or objects that are deleted, at the same time. */
const CONCURRENCY = 8;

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
  readonly keyFile?: string | undefined;
  /** Signal that cancels requests. By default it is the user's interrupt. */
  readonly signal?: AbortSignal;
  /** Time for which a request is retried. */
  readonly retryMs?: number;
}

/** Maps `items` in groups of `CONCURRENCY`. A failure is thrown once its group has ended. */
async function mapInGroups<T, R>(items: readonly T[], map: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = [];
  for (let at = 0; at < items.length; at += CONCURRENCY) {
    const group = items.slice(at, at + CONCURRENCY).map(map);
    await Promise.allSettled(group);
    results.push(...await Promise.all(group));
  }
  return results;
}

export class Repository implements Disposable {
  /** The location as the user gave it, without a trailing slash. */
  readonly url: string;
  /** Number of requests that have failed, including those that were retried. */
  failureCount = 0;
  readonly #context: Context;
  readonly #store: ObjectStore;
  readonly #key: RepositoryKey | undefined;
  readonly #signal: AbortSignal;
  readonly #retryMs: number;

  private constructor(
    context: Context,
    url: string,
    key: RepositoryKey | undefined,
    { signal = context.interrupted, retryMs }: RepositoryOptions,
  ) {
    this.url = url.replace(/(?<=[^/])\/+$/, "");
    this.#context = context;
    this.#key = key;
    this.#signal = signal;
    this.#retryMs = retryMs ?? (context.options.timeout ? context.timeoutMs : RETRY_MS_DEFAULT);
    this.#store = url.startsWith("s3://")
      ? new S3Store(url, context.io.env, signal)
      : new DirectoryStore(url.startsWith("file://") ? fileURLToPath(url) : url, MANIFEST);
  }

  /** Checks the location and the key file, without sending a request. Throws `Exit`. */
  static async open(
    context: Context,
    url: string,
    options: RepositoryOptions,
  ): Promise<Repository> {
    const { keyFile } = options;
    const key = keyFile === undefined ? undefined : await RepositoryKey.load(keyFile);
    return new Repository(context, url, key, options);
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

  /** Returns the matching entries of a folder in order. Each page is retried by itself. */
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
    const found = (await mapInGroups(ids, (id) => this.readManifest(id))).filter((listed) =>
      !!listed
    );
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
    let version = await read();
    if (version === undefined) {
      // An upload that was delayed past the deletion can leave a later object behind.
      const [first] = await this.#list(formatFolder(id), OBJECT_NAME);
      if (Number(first?.[1]) !== 1) return undefined;
      // The generation may have been created since the first read.
      version = await read();
      if (version === undefined) return fail("is missing");
    }
    try {
      return { ...decodeManifest(id, version.bytes), version };
    } catch (error) {
      if (!(error instanceof CodecError)) throw error;
      return fail(error.message);
    }
  }

  /** Creates a manifest, or replaces `previous`. Throws a conflict if that has changed. */
  async writeManifest(
    manifest: Manifest,
    previous?: Version,
    policy?: RetryPolicy,
  ): Promise<Version> {
    const bytes = await encodeManifest(manifest, this.#key);
    const name = formatFolder(manifest) + MANIFEST;
    return await this.#retry((store) => store.write(name, bytes, previous), policy);
  }

  /** Stores a data object, and returns its stored size. It frees the buffer of `plain`. */
  async writeObject(
    id: GenerationId,
    number: number,
    plain: Bytes,
    policy?: RetryPolicy,
  ): Promise<number> {
    const folder = formatFolder(id);
    const bytes = await this.#key?.encrypt(folder, formatObjectNumber(number), plain) ?? plain;
    const name = folder + formatObjectName(id, number, bytes);
    await this.#retry((store) => store.write(name, bytes), policy);
    const sizeBytes = bytes.length;
    // A buffer that has lived through an upload would otherwise wait for a full garbage collection.
    for (const { buffer } of new Set([plain, bytes])) buffer.transfer(0);
    return sizeBytes;
  }

  /** Throws `Exit` unless the generation was written with this key, or both have no key. */
  async checkKey(generation: Generation): Promise<void> {
    const where = this.describe(generation.manifest);
    if (this.#key === undefined) {
      if (generation.tag !== undefined) throw usage(`${where} is encrypted: pass its --key-file`);
    } else if (generation.tag === undefined) {
      // Otherwise anybody who can write to the store could substitute data.
      throw new Exit(EXIT.error, `${where} is not encrypted. If you trust it, omit --key-file`);
    } else if (!await isAuthentic(generation, this.#key)) {
      throw new Exit(
        EXIT.error,
        `Wrong key for ${where}: it was written with another key, or its manifest is forged`,
      );
    }
  }

  /**
   * Yields the verified content of each object. Throws `ObjectError`, or `Exit` for a wrong key.
   */
  async *readObjects(generation: Generation): AsyncGenerator<Bytes, void> {
    await this.checkKey(generation);
    const { manifest } = generation;
    const folder = formatFolder(manifest);
    const names = Map.groupBy(await this.#list(folder, OBJECT_NAME), ([, number]) => number);
    for (let number = 1; number <= manifest.objects; number++) {
      const digits = formatObjectNumber(number);
      let problem = `${this.describe(manifest, `${digits}-*.kvb`)} is missing`;
      let plain: Bytes | undefined;
      // A stray object with the same number must not hide the right one.
      for (const [name] of names.get(digits) ?? []) {
        const { bytes } = await this.#retry((store) => store.read(folder + name)) ?? {};
        if (bytes === undefined) continue;
        const isIntact = formatObjectName(manifest, number, bytes) === name;
        if (isIntact) plain = this.#key ? await this.#key.decrypt(folder, digits, bytes) : bytes;
        if (plain !== undefined) break;
        problem = `${this.describe(manifest, name)} ${
          isIntact
            ? "is forged: its authentication failed"
            : "is damaged or was swapped: its checksum does not match"
        }`;
      }
      if (plain === undefined) throw new ObjectError(problem);
      this.#signal.throwIfAborted();
      yield plain;
    }
  }

  /** Deletes a generation. Throws a conflict if its manifest is no longer `version`. */
  async delete({ manifest, version }: Generation): Promise<void> {
    if (manifest.state !== "expired") {
      await this.writeManifest({ ...manifest, state: "expired", restorable: [] }, version);
    }
    const folder = formatFolder(manifest);
    await mapInGroups(await this.#list(folder, OBJECT_NAME), ([name]) => {
      this.#signal.throwIfAborted();
      return this.#retry((store) => store.remove(folder + name));
    });
    await this.#retry((store) => store.remove(folder + MANIFEST));
  }

  [Symbol.dispose](): void {
    this.#store[Symbol.dispose]();
  }
}
