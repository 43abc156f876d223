// The JSON document in which function libraries are stored.
//
//   {"libraries": [{"name": "…", "code": "#!lua name=…\n…",
//                   "functions": [{"name": "…", "description": null, "flags": ["no-writes"]}, …]}, …]}

import {
  expectArray,
  expectBytes,
  expectObject,
  measureQuoted,
  parseByteJson,
  type Quote,
  writeByteJson,
} from "../base/binary_safe_json.ts";

export interface LibraryFunction {
  readonly name: string;
  readonly description: string | null;
  readonly flags: readonly string[];
}

export interface Library {
  readonly name: string;
  /** The source as it was loaded, with its first line. */
  readonly code: string;
  readonly functions: readonly LibraryFunction[];
}

function encodeLibrary({ name, code, functions }: Library, quote: Quote): string {
  const encodeFunction = ({ name, description, flags }: LibraryFunction) =>
    `{"name":${quote(name)},"description":${description === null ? null : quote(description)},` +
    `"flags":[${flags.map((flag) => quote(flag)).join()}]}`;
  return `{"name":${quote(name)},"code":${quote(code)},` +
    `"functions":[${functions.map(encodeFunction).join()}]}`;
}

/** Encodes libraries as JSON in a latin1 string. */
export function encodeLibraries(libraries: readonly Library[]): string {
  return writeByteJson((quote) =>
    `{"libraries":[${libraries.map((library) => encodeLibrary(library, quote)).join()}]}`
  );
}

const encodedSizesBytes = new WeakMap<Library, number>();

function measureLibrary(library: Library): number {
  let quotedBytes = 0;
  const frame = encodeLibrary(library, (text) => {
    quotedBytes += measureQuoted(text);
    return "";
  });
  return frame.length + quotedBytes;
}

/** Returns the size of the libraries' document, without building the document. */
export function measureDocument(libraries: readonly Library[]): number {
  let sizeBytes = encodeLibraries([]).length + Math.max(0, libraries.length - 1);
  for (const library of libraries) {
    if (!encodedSizesBytes.has(library)) encodedSizesBytes.set(library, measureLibrary(library));
    sizeBytes += encodedSizesBytes.get(library)!;
  }
  return sizeBytes;
}

/** Decodes a document. Returns undefined if it is invalid, because any frontend can write it. */
export function decodeLibraries(document: string): Library[] | undefined {
  try {
    const { value, bytesOf } = parseByteJson(document);
    const text = (given: unknown) => expectBytes(given, bytesOf);
    return expectArray(expectObject(value).libraries).map(expectObject).map((library) => ({
      name: text(library.name),
      code: text(library.code),
      functions: expectArray(library.functions).map(expectObject).map((own) => ({
        name: text(own.name),
        description: own.description === null ? null : text(own.description),
        flags: expectArray(own.flags).map(text),
      })),
    }));
  } catch {
    return undefined;
  }
}
