// Reply types, independent of the RESP version that `reply_encoder.ts` encodes them in. Strings are
// latin1, one character per byte, as everywhere in the store.

/** Versions of the protocol that a client may choose. */
export type RespVersion = 2 | 3;

/** A status line: `+OK`. */
export class Status {
  constructor(readonly text: string) {}
}

/** An error line. Its first word is the error code. */
export class ErrorReply {
  constructor(readonly text: string) {}
}

/** A map. RESP2 encodes it as a flat array. */
export class MapReply {
  constructor(readonly pairs: readonly (readonly [key: Reply, value: Reply])[]) {}
}

/** An ordered array of two-element arrays. RESP2 encodes it as a flat array. */
export class PairsReply {
  constructor(readonly pairs: readonly (readonly [Reply, Reply])[]) {}
}

/** A map from key to value. RESP2 encodes it as an array of pairs. */
export class KeyedReply {
  constructor(readonly pairs: readonly (readonly [key: string, value: Reply])[]) {}
}

/** An unordered set. RESP2 encodes it as an array. */
export class SetReply {
  constructor(readonly members: readonly Reply[]) {}
}

/** A floating-point number in Redis's formatting. RESP2 encodes it as a bulk string. */
export class DoubleReply {
  constructor(readonly text: string) {}
}

/** A verbatim string for human readers. RESP2 encodes it as a bulk string. */
export class VerbatimReply {
  constructor(readonly text: string) {}
}

/** An out-of-band push message. RESP2 encodes it as an array. */
export class PushReply {
  constructor(readonly items: readonly Reply[]) {}
}

/** A reply that another node has already encoded in the client's RESP version. */
export class EncodedReply {
  /** `isNothing` is true if the encoded reply is nil. */
  constructor(readonly text: string, readonly isNothing: boolean) {}
}

/** A string that is produced only when it is encoded, such as a value that is stored compressed. */
export class DeferredString {
  constructor(readonly length: number, readonly read: () => string) {}
}

/**
 * The null array, as returned by an aborted EXEC. RESP2 distinguishes it from the null bulk string.
 */
export const NULL_ARRAY = Symbol("no list");

/** Any reply. Strings hold bytes, numbers are integers, and null is the null bulk string. */
export type Reply =
  | string
  | number
  | bigint
  | null
  | typeof NULL_ARRAY
  | typeof NOTHING
  | readonly Reply[]
  | Status
  | ErrorReply
  | MapReply
  | PairsReply
  | KeyedReply
  | SetReply
  | DoubleReply
  | VerbatimReply
  | PushReply
  | DeferredString
  | EncodedReply;

/**
 * Placeholder that encodes to nothing, for commands that have already sent their reply as a push.
 */
export const NOTHING = Symbol("nothing");
export const OK = new Status("OK");
export const QUEUED = new Status("QUEUED");
