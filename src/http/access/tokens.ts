// Parses the token file and authenticates bearer tokens against it.
//
// The file stores SHA-256 hashes. A presented token is compared with every hash in constant time.
// Valid `Authorization` headers are cached verbatim, in memory only.

import { type Principal, type Role, ROLES } from "../../auth/mod.ts";
import { latin1FromBytes, utf8Bytes } from "../../base/bytes.ts";
import { TOKEN_HEADERS_CACHED_MAX, TOKENS_MAX } from "../../base/limits.ts";
import { namedObjectPrefixes } from "../../base/lock_keys.ts";
import type { Digest } from "../../platform/ports.ts";

/** The token file is invalid. */
export class TokenFileError extends Error {
  override name = "TokenFileError";
}

/**
 * Valid token names, in any script. Spaces and control characters would break logs and listings.
 */
const NAME = /^[\p{L}\p{M}\p{N}\p{P}\p{S}]{1,64}$/u;
const HASH = /^[0-9a-f]{64}$/;
const ENTRY_FIELDS = [
  "name",
  "owner",
  "sha256",
  "roles",
  "prefixes",
  "readPrefixes",
  "requestsPerSecond",
  "concurrency",
];
/** Bearer credentials (RFC 6750 §2.1), limited to a length that is ample but cheap to hash. */
const BEARER = /^Bearer +([A-Za-z0-9\-._~+/]{1,256}=*)$/i;

interface Entry {
  readonly hash: Uint8Array;
  readonly principal: Principal;
}

/** The tokens of one version of the token file. A reload creates a new table. */
export class TokenTable {
  readonly #entries: readonly Entry[];
  /**
   * Cache keyed by the complete header. A lookup does not leak tokens through timing: `Map`
   * compares only strings with equal hashes, and the engine seeds its hash per process, so a client
   * cannot construct a collision.
   */
  readonly #remembered = new Map<string, Principal>();

  private constructor(entries: readonly Entry[]) {
    this.#entries = entries;
  }

  get size(): number {
    return this.#entries.length;
  }

  /**
   * Parses a token file: `{"tokens": [{"name", "owner"?, "sha256", "roles", "prefixes"?,
   * "readPrefixes"?, "requestsPerSecond"?, "concurrency"?}]}`.
   *
   * @throws TokenFileError naming the invalid entry and the reason.
   */
  static parse(text: string): TokenTable {
    let document: unknown;
    try {
      document = JSON.parse(text);
    } catch (cause) {
      throw new TokenFileError(
        `the file is not JSON: ${cause instanceof Error ? cause.message : cause}`,
      );
    }
    const tokens = isObject(document) ? document.tokens : undefined;
    if (!Array.isArray(tokens)) throw new TokenFileError('the file has no "tokens" array');
    if (tokens.length > TOKENS_MAX) {
      throw new TokenFileError(`the file has ${tokens.length} tokens; the limit is ${TOKENS_MAX}`);
    }
    const entries = tokens.map((token, i) => parseEntry(token, i));
    const names = new Set(entries.map(({ principal }) => principal.name));
    if (names.size < entries.length) throw new TokenFileError("two tokens have the same name");
    return new TokenTable(entries);
  }

  /** Returns the principal for an `Authorization` header, or undefined if the token is unknown. */
  find(authorization: string, digest: Digest): Principal | undefined {
    const remembered = this.#remembered.get(authorization);
    if (remembered !== undefined) return remembered;
    const presented = BEARER.exec(authorization)?.[1];
    if (presented === undefined) return undefined;
    const hash = digest.sha256(utf8Bytes(presented));
    let found: Principal | undefined;
    // Keep comparing after a match, so that timing does not reveal which entry matched.
    for (const entry of this.#entries) {
      if (digest.equal(entry.hash, hash)) found = entry.principal;
    }
    if (found !== undefined) {
      if (this.#remembered.size >= TOKEN_HEADERS_CACHED_MAX) this.#remembered.clear();
      this.#remembered.set(authorization, found);
    }
    return found;
  }
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function parseEntry(token: unknown, i: number): Entry {
  const fail = (what: string): never => {
    throw new TokenFileError(`token ${i + 1}: ${what}`);
  };
  if (!isObject(token)) return fail("must be an object");
  const unknown = Object.keys(token).find((field) => !ENTRY_FIELDS.includes(field));
  if (unknown !== undefined) fail(`unknown field "${unknown}"`);
  const { name, owner, sha256, roles, prefixes, readPrefixes, requestsPerSecond, concurrency } =
    token;
  if (typeof name !== "string" || !NAME.test(name)) {
    return fail("name: must be 1 to 64 letters, digits or symbols, without spaces");
  }
  if (owner !== undefined && (typeof owner !== "string" || !NAME.test(owner))) {
    return fail("owner: must be 1 to 64 letters, digits or symbols, without spaces");
  }
  if (typeof sha256 !== "string" || !HASH.test(sha256)) {
    return fail("sha256: must be 64 lower-case hex digits");
  }
  const isRole = (role: unknown): role is Role => ROLES.includes(role as Role);
  if (!Array.isArray(roles) || roles.length === 0 || !roles.every(isRole)) {
    return fail(`roles: must be one or more of ${ROLES.join(", ")}`);
  }
  if (prefixes !== undefined && !isNonEmptyStrings(prefixes)) {
    return fail("prefixes: must be a non-empty array of non-empty strings");
  }
  if (readPrefixes !== undefined) {
    if (!isNonEmptyStrings(readPrefixes)) {
      return fail("readPrefixes: must be a non-empty array of non-empty strings");
    }
    if (prefixes === undefined) {
      return fail('readPrefixes: needs "prefixes", or every key is writable');
    }
    if (!roles.includes("read")) fail("readPrefixes: needs the role read");
    // Its author would take such a prefix for an exception to the writable one.
    const writable = readPrefixes.find((read) => prefixes.some((own) => read.startsWith(own)));
    if (writable !== undefined) {
      fail(`readPrefixes: ${JSON.stringify(writable)} lies within a prefix that is writable`);
    }
  }
  for (const [field, value] of Object.entries({ requestsPerSecond, concurrency })) {
    if (value !== undefined && !(typeof value === "number" && value > 0)) {
      fail(`${field}: must be a number above 0`);
    }
  }
  return {
    hash: Uint8Array.from(
      { length: 32 },
      (_, at) => parseInt(sha256.slice(2 * at, 2 * at + 2), 16),
    ),
    principal: {
      // Accented letters have more than one Unicode representation.
      name: name.normalize(),
      owner: owner?.normalize(),
      roles: new Set(roles),
      // A prefix also covers the locks, elections, queues and rate limits whose names start with
      // it. A read-only prefix covers only keys.
      prefixes: prefixes && [...prefixes, ...prefixes.flatMap(namedObjectPrefixes)].map(toKey),
      ...readPrefixes && { readPrefixes: readPrefixes.map(toKey) },
      requestsPerSecond: requestsPerSecond as number | undefined,
      concurrency: concurrency as number | undefined,
    },
  };
}

function toKey(text: string): string {
  return latin1FromBytes(utf8Bytes(text));
}

function isNonEmptyStrings(value: unknown): value is string[] {
  return Array.isArray(value) && value.length > 0 &&
    value.every((text) => typeof text === "string" && text !== "");
}
