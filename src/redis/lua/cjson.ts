// The Lua `cjson` library and its JSON encoder, implemented from the cjson manual with Redis's
// errors and limits. The decoder is in `cjson_decoder.ts`.

import { REDIS_SCRIPT_MEMORY_BYTES_MAX } from "../../base/limits.ts";
import {
  type Interpreter,
  type LuaFunction,
  type LuaState,
  LuaType,
  UPVALUE,
} from "./interpreter.ts";
import { type JsonSettings, readJson } from "./cjson_decoder.ts";
import { LimitExceeded } from "./limits.ts";
import { formatGeneral, INT32_MAX, toInt32 } from "./numbers.ts";

/** Maximum number of `cjson.new()` instances per script. */
const LIBRARIES_MAX = 1000;

function defaults(): JsonSettings {
  return {
    sparse: { convert: false, ratio: 2, safe: 10 },
    encodeDepthMax: 1000,
    decodeDepthMax: 1000,
    encodeInvalidNumbers: "off",
    decodeInvalidNumbers: true,
    keepBuffer: true,
    precision: 14,
  };
}

export class JsonLibraries {
  readonly #lua: Interpreter;
  readonly #functions: ReadonlyMap<string, number>;
  /** Settings of each instance, indexed by the upvalue of its functions. */
  #settings: JsonSettings[] = [];

  constructor(lua: Interpreter) {
    this.#lua = lua;
    this.#functions = new Map(
      Object.entries(this.#library()).map(([name, run]) => [name, lua.add(run)]),
    );
  }

  /** Restores the default settings, so that one script's changes do not affect the next. */
  forget(): void {
    this.#settings = [defaults()];
  }

  /** Pushes a new `cjson` instance. */
  push(state: LuaState): void {
    const lua = this.#lua;
    lua.pushTable(state);
    for (const [name, index] of this.#functions) {
      lua.pushNumber(state, this.#settings.length);
      lua.pushFunction(state, index, 1);
      lua.setField(state, -2, name);
    }
    for (const [name, text] of Object.entries({ _NAME: "cjson", _VERSION: "2.1.0" })) {
      lua.pushString(state, text);
      lua.setField(state, -2, name);
    }
    lua.pushNull(state);
    lua.setField(state, -2, "null");
    this.#settings.push(defaults());
  }

  #library(): Record<string, LuaFunction> {
    const lua = this.#lua;
    const settingsOf = (state: LuaState) => this.#settings[lua.numberAt(state, UPVALUE)];
    const checkOne = (state: LuaState) => {
      if (lua.top(state) !== 1) lua.argumentError(state, 1, "expected 1 argument");
    };
    /**
     * Builds a configuration function, which applies its arguments and returns the resulting
     * values.
     */
    const setting =
      (count: number, set: (settings: JsonSettings, state: LuaState) => void): LuaFunction =>
      (state) => {
        if (lua.top(state) > count) {
          lua.argumentError(state, count + 1, "found too many arguments");
        }
        lua.setTop(state, count);
        set(settingsOf(state), state);
        return count;
      };
    const integer = (state: LuaState, at: number, now: number, least: number, most: number) => {
      let value = now;
      if (lua.typeAt(state, at) !== LuaType.Nil) {
        value = toInt32(lua.checkNumber(state, at));
        if (value < least || value > most) {
          lua.argumentError(state, 1, `expected integer between ${least} and ${most}`);
        }
      }
      lua.pushNumber(state, value);
      return value;
    };
    const choice = (state: LuaState, now: string, options: readonly string[]): string => {
      let value = now;
      const type = lua.typeAt(state, 1);
      if (type === LuaType.Boolean) value = lua.booleanAt(state, 1) ? "on" : "off";
      else if (type !== LuaType.Nil) {
        value = lua.checkString(state, 1);
        if (!options.includes(value)) {
          lua.argumentError(state, 1, `invalid option '${value}'`);
        }
      }
      if (value === "on" || value === "off") lua.pushBoolean(state, value === "on");
      else lua.pushString(state, value);
      return value;
    };
    const flag = (state: LuaState, now: boolean) =>
      choice(state, now ? "on" : "off", ["off", "on"]) === "on";
    return {
      encode: (state) => {
        checkOne(state);
        const output = new Output();
        encodeJson(lua, state, settingsOf(state), 0, output);
        lua.pushString(state, output.text());
        return 1;
      },
      decode: (state) => {
        checkOne(state);
        readJson(lua, state, lua.checkString(state, 1), settingsOf(state));
        return 1;
      },
      new: (state) => {
        if (this.#settings.length > LIBRARIES_MAX) {
          lua.fail(state, `Cannot create more than ${LIBRARIES_MAX} cjson instances in one script`);
        }
        this.push(state);
        return 1;
      },
      encode_sparse_array: setting(3, ({ sparse }, state) => {
        sparse.convert = flag(state, sparse.convert);
        sparse.ratio = integer(state, 2, sparse.ratio, 0, INT32_MAX);
        sparse.safe = integer(state, 3, sparse.safe, 0, INT32_MAX);
      }),
      encode_max_depth: setting(1, (settings, state) => {
        settings.encodeDepthMax = integer(state, 1, settings.encodeDepthMax, 1, INT32_MAX);
      }),
      decode_max_depth: setting(1, (settings, state) => {
        settings.decodeDepthMax = integer(state, 1, settings.decodeDepthMax, 1, INT32_MAX);
      }),
      encode_number_precision: setting(1, (settings, state) => {
        settings.precision = integer(state, 1, settings.precision, 1, 14);
      }),
      // This setting is accepted for compatibility and has no effect.
      encode_keep_buffer: setting(1, (settings, state) => {
        settings.keepBuffer = flag(state, settings.keepBuffer);
      }),
      encode_invalid_numbers: setting(1, (settings, state) => {
        const options = ["off", "on", "null"] as const;
        const value = choice(state, settings.encodeInvalidNumbers, options);
        settings.encodeInvalidNumbers = value as (typeof options)[number];
      }),
      decode_invalid_numbers: setting(1, (settings, state) => {
        settings.decodeInvalidNumbers = flag(state, settings.decodeInvalidNumbers);
      }),
    };
  }
}

// ---------------------------------------------------------------------------------------------
// writing

const TYPE_NAMES: Readonly<Record<number, string>> = {
  [LuaType.Boolean]: "boolean",
  [LuaType.Number]: "number",
  [LuaType.Table]: "table",
  [LuaType.Function]: "function",
};

/** Raises the "Cannot serialise" error for the value at `at`. */
function raiseEncodeError(lua: Interpreter, state: LuaState, at: number, reason: string): never {
  const type = TYPE_NAMES[lua.typeAt(state, at)] ?? "userdata";
  return lua.fail(state, `Cannot serialise ${type}: ${reason}`);
}

function numberText(
  lua: Interpreter,
  state: LuaState,
  at: number,
  { encodeInvalidNumbers, precision }: JsonSettings,
): string {
  const value = lua.numberAt(state, at);
  if (Number.isFinite(value) || encodeInvalidNumbers === "on") {
    return formatGeneral(value, precision);
  }
  return encodeInvalidNumbers === "null"
    ? "null"
    : raiseEncodeError(lua, state, at, "must not be NaN or Inf");
}

/** The number of parts that are joined at a time, and of characters that are escaped at a time. */
const BATCH_SIZE = 8192;

/** JSON output under construction, bounded by the script memory limit. */
class Output {
  #joined = "";
  #parts: string[] = [];
  #length = 0;

  write(part: string): void {
    if ((this.#length += part.length) > REDIS_SCRIPT_MEMORY_BYTES_MAX) {
      throw new LimitExceeded("memory");
    }
    if (this.#parts.push(part) < BATCH_SIZE) return;
    this.#joined = this.text();
    this.#parts = [];
  }

  text(): string {
    return this.#joined + this.#parts.join("");
  }
}

function encodeString(lua: Interpreter, text: string, output: Output): void {
  output.write('"');
  for (let at = 0; at < text.length; at += BATCH_SIZE) {
    const escaped = JSON.stringify(text.slice(at, at + BATCH_SIZE)).slice(1, -1)
      .replaceAll("/", "\\/").replaceAll("\x7f", "\\u007f");
    lua.charge(escaped.length, escaped.length);
    output.write(escaped);
  }
  output.write('"');
}

/** Writes the value at the top of the stack. */
function encodeJson(
  lua: Interpreter,
  state: LuaState,
  settings: JsonSettings,
  depth: number,
  output: Output,
): void {
  switch (lua.typeAt(state, -1)) {
    case LuaType.String:
      return encodeString(lua, lua.stringAt(state, -1), output);
    case LuaType.Number:
      return output.write(numberText(lua, state, -1, settings));
    case LuaType.Boolean:
      return output.write(String(lua.booleanAt(state, -1)));
    case LuaType.Nil:
    case LuaType.LightUserdata:
      return output.write("null");
    case LuaType.Table:
      return encodeTable(lua, state, settings, depth + 1, output);
    default:
      return raiseEncodeError(lua, state, -1, "type not supported");
  }
}

function encodeTable(
  lua: Interpreter,
  state: LuaState,
  settings: JsonSettings,
  depth: number,
  output: Output,
): void {
  if (depth > settings.encodeDepthMax || !lua.reserve(state, 4)) {
    lua.fail(state, `Cannot serialise, excessive nesting (${depth})`);
  }
  const length = listLength(lua, state, settings);
  output.write(length > 0 ? "[" : "{");
  if (length > 0) {
    for (let index = 1; index <= length; index++) {
      if (index > 1) output.write(",");
      lua.element(state, -1, index);
      encodeJson(lua, state, settings, depth, output);
      lua.setTop(state, -2);
    }
    return output.write("]");
  }
  lua.pushNil(state);
  for (let isFirst = true; lua.next(state, -2); isFirst = false) {
    if (!isFirst) output.write(",");
    const type = lua.typeAt(state, -2);
    if (type === LuaType.String) encodeString(lua, lua.stringAt(state, -2), output);
    else if (type === LuaType.Number) output.write(`"${numberText(lua, state, -2, settings)}"`);
    else raiseEncodeError(lua, state, -2, "table key must be a number or string");
    output.write(":");
    encodeJson(lua, state, settings, depth, output);
    lua.setTop(state, -2);
  }
  output.write("}");
}

/** Returns the array length of a table, or 0 if it is empty or must be encoded as an object. */
function listLength(lua: Interpreter, state: LuaState, { sparse }: JsonSettings): number {
  let count = 0;
  let highest = 0;
  lua.pushNil(state);
  while (lua.next(state, -2)) {
    lua.setTop(state, -2);
    const key = lua.typeAt(state, -1) === LuaType.Number ? lua.numberAt(state, -1) : 0;
    if (key < 1 || !Number.isInteger(key)) {
      lua.setTop(state, -2);
      return 0;
    }
    count++;
    highest = Math.max(highest, key);
  }
  const { convert, ratio, safe } = sparse;
  if (ratio === 0 || highest <= count * ratio || highest <= safe) return highest;
  return convert ? 0 : raiseEncodeError(lua, state, -1, "excessively sparse array");
}
