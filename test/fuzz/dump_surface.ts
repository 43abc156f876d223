// Fuzzes the decoders behind RESTORE and FCALL. An input is tried as a payload, and also, because a
// mutation rarely keeps a checksum, as lines that become the documents of a well-formed payload.

import { assertEquals } from "@std/assert";
import { bytesFromLatin1, latin1FromBytes } from "../../src/base/bytes.ts";
import { decodeDump } from "../../src/redis/commands/dump.ts";
import { PayloadWriter } from "../../src/redis/dump_payload.ts";
import { decodeLibraries } from "../../src/redis_data/libraries.ts";
import { CONTENT_TYPES, countMembers, openLargeCollection } from "../../src/redis_data/codec.ts";
import { CommandError } from "../../src/redis_data/command_error.ts";
import { copyInto } from "../../src/redis_data/conversion.ts";
import { joinDocuments, splitIntoDocuments } from "../../src/redis_data/partial_documents.ts";
import { finish } from "../../src/redis_data/steps.ts";
import { CollectionEditBuilder } from "../../src/store/mod.ts";
import type { Surface } from "./surface.ts";

const COUNTERS = '"last":"9-0","added":9,"deleted":"0-0"';
const group = (id) =>
  `{"entries":[],"fields":[],${COUNTERS},"groups":{"g":{"last":"2-0","read":2,` +
  `"consumers":{"c":{"seen":5,"pending":[["${id}",5,1]]}}}}}`;
const entry = (id) => `{"entries":[["${id}",0,"v"]],"fields":[["f"]],${COUNTERS},"groups":{}}`;

/** A kind of collection, and its documents. */
const SAMPLES = [
  'list\n["a","\\udcff"]\n["a"]',
  'set\n["a","b"]\n["c"]',
  'hash\n{"a":"1","2":""}\n{"b":"x"}',
  'zset\n[["a",-1e999],["b",1.5]]\n[["c",0]]',
  ["stream", entry("1-0"), entry("2-0"), group("1-0"), group("2-0")].join("\n"),
];
const LIBRARIES =
  '{"libraries":[{"name":"l","code":"","functions":[{"name":"f","description":null,"flags":["x"]}]}]}';

function toPayload(text: string): string {
  const [kind, ...documents] = text.split("\n");
  const contentType = Object.hasOwn(CONTENT_TYPES, kind) ? CONTENT_TYPES[kind] : CONTENT_TYPES.list;
  const writer = new PayloadWriter("value");
  for (const value of documents) writer.add({ contentType, value });
  return writer.finish();
}

/** Checks that an accepted collection can be stored as a large one, and then dumped again. */
function restore(payload: string): void {
  let decoded;
  try {
    decoded = finish(decodeDump(payload));
  } catch (error) {
    if (error instanceof CommandError) return;
    throw error;
  }
  if (typeof decoded === "string") return;
  const { kind, collection } = decoded;
  const builder = new CollectionEditBuilder();
  finish(copyInto(builder, collection));
  const again = finish(joinDocuments(kind, splitIntoDocuments(openLargeCollection(kind, builder))));
  assertEquals(countMembers(again), countMembers(collection));
}

export function dumpSurface(): Surface {
  return {
    name: "redisdumps",
    corpus: [...SAMPLES, ...SAMPLES.map(toPayload), LIBRARIES].map((text) => bytesFromLatin1(text)),
    take: (input) => {
      const text = latin1FromBytes(input);
      restore(text);
      restore(toPayload(text));
      decodeLibraries(text);
    },
  };
}
