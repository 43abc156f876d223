// The option names of each method, and the check that no option is silently ignored.
//
// A name that the method does not know is an error if it was evidently meant for the SDK: it is
// another store's name for an option, it is a misspelling, or it asks a write for a condition or an
// expiry that the write cannot honor. Unrelated names are allowed, because released versions let
// callers pass their own fields along.

/** The options of one method. */
export interface OptionNames {
  readonly known: ReadonlySet<string>;
  /** Options of other methods that would change the meaning of this one. */
  readonly unsupported: readonly string[];
}

function names(known: string, unsupported = ""): OptionNames {
  return { known: new Set(known.split(" ")), unsupported: unsupported.split(" ") };
}

const CALL = "timeoutMs signal";
const READ = `${CALL} json consistency maxStalenessMs`;
const BOUNDS = "initial min max beyond";
const WRITE_MODIFIERS = "ifRevision ttlMs lease";

export const OPTIONS = {
  connect: names(
    "timeoutMs attemptTimeoutMs maxInFlight maxWatches hedgeAfterMs token hooks fetch fetchMayResend",
  ),
  call: names(CALL),
  read: names(READ),
  list: names(`${READ} limit reverse keysOnly cursor pageSize snapshot moment`, "prefix start end"),
  items: names(`${CALL} json pageSize after snapshot moment`),
  set: names(`${CALL} ttlMs ifRevision contentType`, "lease keepTtl only"),
  delete: names(`${CALL} ifRevision`),
  touch: names(`${CALL} ifRevision`, "lease only"),
  increment: names(`${CALL} ifRevision ttlMs ${BOUNDS}`, "lease"),
  /** Options of a batch, a transaction or a commit as a whole. */
  group: names(`${CALL} json`, WRITE_MODIFIERS),
  clear: names(CALL, "ifRevision limit prefix start end"),
  atomicSet: names("ttlMs contentType lease", "ifRevision keepTtl only"),
  atomicDelete: names("", "ifRevision"),
  atomicIncrement: names(`ttlMs lease ${BOUNDS}`, "ifRevision"),
  transact: names(`${CALL} idempotencyKey idempotencyTtlMs`, WRITE_MODIFIERS),
  transactList: names("limit reverse", "prefix start end cursor keysOnly snapshot moment json"),
  transactSet: names("ttlMs contentType", "ifRevision lease keepTtl only"),
  transactIncrement: names(`ttlMs ${BOUNDS}`, "ifRevision lease"),
  watch: names("after signal progress json", "cursor"),
  changes: names(`${CALL} after json`, "cursor"),
  cache: names("intervalMs maxBytes keep signal"),
  lease: names(`${CALL} ttlMs`),
  queue: names("visibilityMs maxAttempts"),
  rateLimit: names(`${CALL} limit windowMs window cost`),
  selector: names("prefix start end"),
} as const;

/** Maps option names of other stores and of the HTTP API, in lower case, to the SDK's names. */
const SDK_OPTION_NAMES: Readonly<Record<string, string>> = {
  ttl: "ttlMs, in milliseconds",
  ttlseconds: "ttlMs, in milliseconds",
  ex: "ttlMs, in milliseconds",
  px: "ttlMs",
  expirein: "ttlMs",
  expiresin: "ttlMs, in milliseconds",
  expiration: "ttlMs, in milliseconds from now",
  expirationttl: "ttlMs, in milliseconds",
  nx: "ifRevision, with the value 0",
  ifnotexists: "ifRevision, with the value 0",
  ifnonematch: "ifRevision, with the value 0",
  timeout: "timeoutMs",
  abortsignal: "signal",
  maxstaleness: "maxStalenessMs",
  ifmatch: "ifRevision",
  ifversion: "ifRevision",
};

/** Throws `TypeError` for an option that was meant for the SDK, but that the method does not have. */
export function checkOptions(options: object, { known, unsupported }: OptionNames): void {
  for (const name in options) {
    if (known.has(name)) continue;
    if (unsupported.includes(name)) {
      if ((options as Record<string, unknown>)[name] === undefined) continue;
      const takes = [...known].join(", ") || "no options";
      throw new TypeError(`Unknown option "${name}": this method takes ${takes}`);
    }
    if (ALL_NAMES.has(name)) continue;
    const plain = name.toLowerCase().replace(/[_-]/g, "");
    const meant = Object.hasOwn(SDK_OPTION_NAMES, plain)
      ? SDK_OPTION_NAMES[plain]
      : [...known].find((other) => isMisspelling(plain, other.toLowerCase()));
    if (meant !== undefined) throw new TypeError(`Unknown option "${name}": it is called ${meant}`);
  }
}

/** Names that are not misspellings, so that one options object can be passed to several methods. */
const ALL_NAMES: ReadonlySet<string> = new Set(
  Object.values(OPTIONS).flatMap(({ known }) => [...known]),
);

/** Returns whether `given` is `name` without its unit, or with one edit or transposition. */
function isMisspelling(given: string, name: string): boolean {
  if (given === name || `${given}ms` === name) return true;
  // Many ordinary words are one edit away from a short name.
  if (name.length < 5) return false;
  let at = 0;
  while (given[at] === name[at]) at++;
  const [a, b] = [given.slice(at), name.slice(at)];
  return a.slice(1) === b.slice(1) || a.slice(1) === b || a === b.slice(1) ||
    a === b[1] + b[0] + b.slice(2);
}
