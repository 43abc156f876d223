// Converts between Lua values and Redis replies, as specified in
// https://redis.io/docs/latest/develop/programmability/lua-api/

import { assert } from "../../base/assert.ts";
import { REDIS_REPLY_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { OverBudget, REPLY_TOO_LARGE } from "../../redis_data/budget.ts";
import {
  DoubleReply,
  EncodedReply,
  ErrorReply,
  KeyedReply,
  MapReply,
  NOTHING,
  NULL_ARRAY,
  PairsReply,
  PushReply,
  type Reply,
  type RespVersion,
  SetReply,
  Status,
  VerbatimReply,
} from "../../redis_data/resp/reply.ts";
import type { Steps } from "../../redis_data/steps.ts";
import { type Interpreter, type LuaState, LuaType, SMALL_VALUE_BYTES } from "./interpreter.ts";
import { formatGeneral, toInt64 } from "./numbers.ts";

/** Number of significant digits that round-trips every double. */
const ARGUMENT_DIGITS = 17;
/** Stack slots needed per level of table nesting. */
const STEP = 4;

/**
 * Truncates a Lua number to an integer. As on x86-64, values outside 64 bits become the lowest
 * integer.
 */
function toInteger(value: number): number | bigint {
  const whole = Math.trunc(value);
  return Number.isSafeInteger(whole) ? whole + 0 : toInt64(whole);
}

/** Formats a number as a command argument. */
export function formatNumber(value: number): string {
  return formatGeneral(value, ARGUMENT_DIGITS);
}

/**
 * Pushes a command's reply as a Lua value, following the conversion rules of the given RESP
 * version.
 */
export function pushReply(
  lua: Interpreter,
  state: LuaState,
  reply: Reply,
  resp: RespVersion,
): void {
  if (!lua.reserve(state, STEP)) {
    throw new RangeError("the reply is nested too deeply for a script");
  }
  if (typeof reply === "string") lua.pushString(state, reply);
  else if (typeof reply === "number" || typeof reply === "bigint") {
    lua.pushNumber(state, Number(reply));
  } else if (reply === null || reply === NULL_ARRAY || reply === NOTHING) {
    if (resp === 3) lua.pushNil(state);
    else lua.pushBoolean(state, false);
  } else if (Array.isArray(reply)) pushArray(lua, state, reply, resp);
  else pushStructured(lua, state, reply, resp);
}

function pushArray(
  lua: Interpreter,
  state: LuaState,
  items: readonly Reply[],
  resp: RespVersion,
): void {
  lua.pushTable(state, items.length);
  for (let i = 0; i < items.length; i++) {
    pushReply(lua, state, items[i], resp);
    lua.setElement(state, -2, i + 1);
  }
}

/** Returns the items of a reply that becomes a Lua list of more than `lengthMin` elements. */
export function findLongList(
  reply: Reply,
  resp: RespVersion,
  lengthMin: number,
): readonly Reply[] | undefined {
  if (Array.isArray(reply)) return reply.length > lengthMin ? reply : undefined;
  if (resp === 3) return undefined;
  if (reply instanceof SetReply) return findLongList(reply.members, resp, lengthMin);
  const isPairs = reply instanceof MapReply || reply instanceof PairsReply;
  return isPairs && 2 * reply.pairs.length > lengthMin ? reply.pairs.flat() : undefined;
}

/** Pushes a list, and pauses whenever the script's time slice has ended. Returns 1. */
export function* pushListInSteps(
  lua: Interpreter,
  state: LuaState,
  items: readonly Reply[],
  resp: RespVersion,
): Steps<number> {
  lua.pushTable(state, items.length);
  for (let i = 0; i < items.length; i++) {
    if (lua.isRestDue) yield;
    pushReply(lua, state, items[i], resp);
    lua.setElement(state, -2, i + 1);
  }
  return 1;
}

/** Pushes any other reply. It is separate so that the common replies allocate no closures. */
function pushStructured(lua: Interpreter, state: LuaState, reply: Reply, resp: RespVersion): void {
  const push = (element: Reply) => pushReply(lua, state, element, resp);
  const pushWrapped = (name: string, pushValue: () => void) => {
    lua.pushTable(state);
    pushValue();
    lua.setField(state, -2, name);
  };
  const pushList = (items: readonly Reply[]) => pushArray(lua, state, items, resp);
  const pushPairs = (pairs: readonly (readonly [Reply, Reply])[]) => {
    lua.pushTable(state);
    for (const [key, value] of pairs) {
      push(key);
      push(value);
      lua.setPair(state, -3);
    }
  };
  if (reply instanceof Status) pushWrapped("ok", () => push(reply.text));
  else if (reply instanceof ErrorReply) pushWrapped("err", () => push(reply.text));
  else if (reply instanceof VerbatimReply) push(reply.text);
  else if (reply instanceof DoubleReply) {
    if (resp === 2) push(reply.text);
    else pushWrapped("double", () => lua.pushNumber(state, parseDouble(reply)));
  } else if (reply instanceof MapReply) {
    if (resp === 2) pushList(reply.pairs.flat());
    else pushWrapped("map", () => pushPairs(reply.pairs));
  } else if (reply instanceof KeyedReply) {
    if (resp === 2) pushList(reply.pairs);
    else pushWrapped("map", () => pushPairs(reply.pairs));
  } else if (reply instanceof SetReply) {
    if (resp === 2) pushList(reply.members);
    else {
      pushWrapped("set", () => {
        lua.pushTable(state);
        for (const member of reply.members) {
          push(member);
          lua.pushBoolean(state, true);
          lua.setPair(state, -3);
        }
      });
    }
  } else if (reply instanceof PairsReply) {
    pushList(resp === 2 ? reply.pairs.flat() : reply.pairs);
  } else if (reply instanceof PushReply) pushList(reply.items);
  else {
    assert(
      !(reply instanceof EncodedReply),
      "a script's commands are never forwarded individually",
    );
    pushList(reply as readonly Reply[]); // `executeCommand` has read deferred strings.
  }
}

function parseDouble({ text }: DoubleReply): number {
  return text === "inf" ? Infinity : text === "-inf" ? -Infinity : Number(text);
}

/** Field names that make a table convert to a reply type other than an array. */
const MARKS = ["err", "ok", "double", "map", "set", "verbatim_string", "big_number"] as const;

/** The number of characters that are searched for line breaks at a time. */
const SLICE_LENGTH = 8192;

/** Replaces line breaks by spaces, in slices, so that the time limit can interrupt it. */
function replaceBreaks(lua: Interpreter, text: string, breaks: RegExp): string {
  let line = "";
  for (let at = 0; at < text.length; at += SLICE_LENGTH) {
    const slice = text.slice(at, at + SLICE_LENGTH);
    lua.charge(slice.length);
    line += slice.split(breaks).join(" ");
  }
  return line;
}

/** Converts the text of an error that a script returned or raised. */
export function toErrorReply(lua: Interpreter, text: string): ErrorReply {
  return new ErrorReply(replaceBreaks(lua, text.replace(/^-/, ""), /[\r\n]+/g));
}

/** Minimum encoded size of a value, excluding its content. */
const VALUE_OVERHEAD_BYTES = 3;

/**
 * Converts what a script returned, at the top of the stack, to a reply. Throws OverBudget as soon
 * as the reply is too large: tables can refer to one string or table any number of times.
 */
export function replyAt(lua: Interpreter, state: LuaState): Reply {
  return new ReplyReader(lua, state).read();
}

class ReplyReader {
  readonly #lua: Interpreter;
  readonly #state: LuaState;
  #sizeBytes = 0;

  constructor(lua: Interpreter, state: LuaState) {
    this.#lua = lua;
    this.#state = state;
  }

  #count(sizeBytes: number): void {
    this.#sizeBytes += sizeBytes;
    if (this.#sizeBytes > REDIS_REPLY_SIZE_BYTES_MAX) throw new OverBudget(REPLY_TOO_LARGE);
  }

  #readString(): string {
    this.#count(this.#lua.lengthAt(this.#state, -1));
    return this.#lua.stringAt(this.#state, -1);
  }

  /** Converts the value at the top of the stack. */
  read(): Reply {
    const lua = this.#lua;
    const state = this.#state;
    this.#count(VALUE_OVERHEAD_BYTES);
    lua.takeHeadroom(SMALL_VALUE_BYTES, this.#sizeBytes);
    switch (lua.typeAt(state, -1)) {
      case LuaType.String:
        return this.#readString();
      case LuaType.Number:
        return toInteger(lua.numberAt(state, -1));
      case LuaType.Boolean:
        return lua.booleanAt(state, -1) ? 1 : null;
      case LuaType.Table:
        return this.#readTable();
      default:
        return null;
    }
  }

  #readTable(): Reply {
    const lua = this.#lua;
    const state = this.#state;
    if (!lua.reserve(state, STEP)) return new ErrorReply("ERR reached lua stack limit");
    for (const mark of MARKS) {
      lua.field(state, -1, mark);
      const marked = this.#readMarked(mark);
      lua.setTop(state, -2);
      if (marked !== undefined) return marked;
    }
    const items: Reply[] = [];
    for (let index = 1;; index++) {
      lua.element(state, -1, index);
      const isEnd = lua.typeAt(state, -1) === LuaType.Nil;
      if (!isEnd) items.push(this.read());
      lua.setTop(state, -2);
      if (isEnd) return items;
    }
  }

  /**
   * Converts the marker field at the top of the stack to its table's reply. Returns undefined if it
   * has the wrong type.
   */
  #readMarked(mark: (typeof MARKS)[number]): Reply | undefined {
    const lua = this.#lua;
    const state = this.#state;
    const type = lua.typeAt(state, -1);
    if (type === LuaType.String && mark === "err") {
      return toErrorReply(lua, this.#readString());
    }
    if (type === LuaType.String && mark === "ok") {
      return new Status(replaceBreaks(lua, this.#readString(), /[\r\n]/g));
    }
    if (type === LuaType.String && mark === "big_number") return this.#readString();
    if (type === LuaType.Number && mark === "double") {
      return new DoubleReply(formatNumber(lua.numberAt(state, -1)));
    }
    if (type !== LuaType.Table) return undefined;
    if (mark === "verbatim_string") {
      lua.field(state, -1, "string");
      const text = lua.typeAt(state, -1) === LuaType.String ? this.#readString() : undefined;
      lua.setTop(state, -2);
      return text === undefined ? undefined : new VerbatimReply(text);
    }
    if (mark !== "map" && mark !== "set") return undefined;
    const pairs: [Reply, Reply][] = [];
    lua.pushNil(state);
    while (lua.next(state, -2)) {
      const value = this.read();
      lua.setTop(state, -2);
      lua.pushCopy(state, -1);
      pairs.push([this.read(), value]);
      lua.setTop(state, -2);
    }
    return mark === "map" ? new MapReply(pairs) : new SetReply(pairs.map(([member]) => member));
  }
}
