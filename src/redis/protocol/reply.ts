// The replies of commands, independent of the protocol version that encodes them
// (reply_encoder.ts). Text is latin1, one character per byte, as everywhere in the store.

/** Versions of the protocol that a client may choose. */
export type RespVersion = 2 | 3;

/** A status line: `+OK`. */
export class Status {
  constructor(readonly text: string) {}
}

/** An error line. Its first word is a code that clients go by. */
export class ErrorReply {
  constructor(readonly text: string) {}
}

/** Pairs. RESP2 has them in a flat list. */
export class MapReply {
  constructor(readonly pairs: readonly (readonly [key: Reply, value: Reply])[]) {}
}

/** Pairs that keep their order, each a list of two. RESP2 has them in a flat list. */
export class PairsReply {
  constructor(readonly pairs: readonly (readonly [Reply, Reply])[]) {}
}

/** What each of some keys has. RESP2 has it in a list of pairs. */
export class KeyedReply {
  constructor(readonly pairs: readonly (readonly [key: string, value: Reply])[]) {}
}

/** Members without an order. RESP2 has them in a list. */
export class SetReply {
  constructor(readonly members: readonly Reply[]) {}
}

/** A number with a fraction, as Redis writes it. RESP2 has it as a string. */
export class DoubleReply {
  constructor(readonly text: string) {}
}

/** Text for people. RESP2 has it as a string. */
export class TextReply {
  constructor(readonly text: string) {}
}

/** What comes without being asked for. RESP2 has it as a list. */
export class PushReply {
  constructor(readonly items: readonly Reply[]) {}
}

/** As another node has written it, for the same version of the protocol. */
export class WrittenReply {
  /** `isNothing`: what it says is that there is nothing. */
  constructor(readonly text: string, readonly isNothing: boolean) {}
}

/** A string that is produced only when it is encoded, such as a value that is stored compressed. */
export class DeferredString {
  constructor(readonly length: number, readonly read: () => string) {}
}

/** A missing list, as of an EXEC that was called off; RESP2 tells it from a missing string. */
export const NO_LIST = Symbol("no list");

/** Strings are of bytes, numbers whole; null is a missing string. */
export type Reply =
  | string
  | number
  | bigint
  | null
  | typeof NO_LIST
  | typeof NOTHING
  | readonly Reply[]
  | Status
  | ErrorReply
  | MapReply
  | PairsReply
  | KeyedReply
  | SetReply
  | DoubleReply
  | TextReply
  | PushReply
  | DeferredString
  | WrittenReply;

/** Is not written: the answer was pushed already. */
export const NOTHING = Symbol("nothing");
export const OK = new Status("OK");
export const QUEUED = new Status("QUEUED");
