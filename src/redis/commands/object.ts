// OBJECT and MEMORY USAGE. The OBJECT subcommands emulate Redis's replies for inspection tools, and
// do not describe how Pontoon stores the value.

import { isCollectionMarker } from "../../store/mod.ts";
import type { RecordView } from "../../store/types.ts";
import { syntaxError } from "../errors.ts";
import type { Reply } from "../../redis_data/resp/reply.ts";
import { decodeRecord } from "../collections/accessor.ts";
import { kindOf } from "../../redis_data/codec.ts";
import { readString } from "../values.ts";
import { parseIntegerAtLeast, tryParseInt64 } from "./arguments.ts";
import { type Command, family, type PlanCall } from "./command.ts";
import { CommandError } from "../../redis_data/command_error.ts";
import { readMetadata, readOne } from "./read_helpers.ts";

/** Maximum length of a string that Redis stores with the `embstr` encoding. */
const EMBEDDED_LENGTH_MAX = 44;
function encodingOf(context: PlanCall["context"], record: RecordView | undefined): Reply {
  const { encodings } = context;
  const kind = record && kindOf(record.contentType);
  if (kind !== undefined) {
    return isCollectionMarker(record!.value)
      ? encodings.forLargeCollection(kind)
      : encodings.forCollection(kind, decodeRecord(record, kind, context.meterHeadroom())!);
  }
  const value = readString(record);
  if (value === null) return null;
  if (value.length <= 20 && tryParseInt64(value) !== undefined) return "int";
  return value.length <= EMBEDDED_LENGTH_MAX ? "embstr" : "raw";
}

const BASE = {
  group: "generic",
  arity: 3,
  flags: ["readonly"],
  since: "2.2.3",
  keys: { first: 1, last: 1, step: 1 },
} as const;

export const OBJECT_COMMANDS: readonly Command[] = family(BASE, [
  {
    name: "memory|usage",
    arity: -3,
    since: "4.0.0",
    summary: "Returns the stored size of a key and its value in bytes, after compression.",
    collection: ({ words: [, key, ...options] }) => {
      if (options.length > 0) {
        if (options.length !== 2 || options[0].toLowerCase() !== "samples") throw syntaxError();
        parseIntegerAtLeast(options[1], 0, "value is out of range, must be positive");
      }
      return { keys: [key], run: (collections) => collections.sizeBytes(key) ?? null };
    },
  },
  {
    name: "object|encoding",
    summary: "Returns the encoding that Redis would use for the value.",
    operations: ({ context, words }) => readOne(words[1], (record) => encodingOf(context, record)),
  },
  {
    name: "object|refcount",
    summary: "Returns 1 for every existing key.",
    operations: ({ words }) => readMetadata(words[1], (record) => record === undefined ? null : 1),
  },
  {
    name: "object|idletime",
    summary: "Returns 0 for every existing key: access times are not tracked.",
    operations: ({ words }) => readMetadata(words[1], (record) => record === undefined ? null : 0),
  },
  {
    name: "object|freq",
    since: "4.0.0",
    summary: "Fails for every existing key: access frequency is not tracked.",
    operations: ({ words }) =>
      readOne(words[1], (record) => {
        if (record === undefined) return null;
        throw new CommandError(
          "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that " +
            "when switching between policies at runtime LRU and LFU data will take some time to adjust.",
        );
      }),
  },
]);
