// The CA file and the token file of a command, which an operator may replace while it runs. A file
// must be usable at first. If it is missing or invalid later, as during its replacement, the last
// content stays in force.

import { isValidToken } from "../client/authorization.ts";
import { usage } from "./exit.ts";
import { readTextFile } from "./input.ts";

function tryReadTextFile(path: string): string {
  try {
    // A pipe yields its content once, and another read may block.
    return Deno.statSync(path).isFile ? readTextFile(path) : "";
  } catch {
    return "";
  }
}

function hasCertificate(text: string): boolean {
  return text.includes("-----BEGIN CERTIFICATE-----");
}

/** An HTTP client that trusts the certificate authorities in a file. */
export class CaFile implements Disposable {
  readonly #path: string;
  #text: string;
  #client: Deno.HttpClient;

  /** Throws `Exit` if the file has no certificate, which Deno would ignore. */
  constructor(path: string) {
    this.#path = path;
    this.#text = readTextFile(path);
    if (!hasCertificate(this.#text)) {
      throw usage(`Cannot use the CA: ${path} contains no certificate in PEM format`);
    }
    this.#client = Deno.createHttpClient({ caCerts: [this.#text] });
  }

  /** Works like the global `fetch`, but reads the file again after a request without a response. */
  readonly fetch: typeof fetch = (input, init) =>
    fetch(input, { ...init, client: this.#client }).catch((error) => {
      if (!init?.signal?.aborted) this.#reload();
      throw error;
    });

  #reload(): void {
    const text = tryReadTextFile(this.#path);
    if (text === this.#text || !hasCertificate(text)) return;
    this.#text = text;
    const previous = this.#client;
    try {
      this.#client = Deno.createHttpClient({ caCerts: [text] });
    } catch {
      // The file is half written or invalid. Its next change is read again.
      return;
    }
    // Requests in flight keep their connections.
    previous.close();
  }

  [Symbol.dispose](): void {
    this.#client.close();
  }
}

/** Returns the token in `text`. Throws `Exit`, which names `source` and does not quote the text. */
export function requireToken(text: string, source: string): string {
  if (isValidToken(text)) return text.trim();
  throw usage(`Cannot use the token: ${source} must contain one token and nothing else`);
}

export class TokenFile {
  readonly #path: string;
  #last: string | undefined;

  constructor(path: string) {
    this.#path = path;
  }

  /** Reads the token. Only the first call can throw. */
  read(): string {
    const path = this.#path;
    if (this.#last === undefined) return this.#last = requireToken(readTextFile(path), path);
    const text = tryReadTextFile(path).trim();
    return this.#last = text !== "" && isValidToken(text) ? text : this.#last;
  }

  /** The result of the last `read`. */
  get last(): string {
    return this.#last ?? this.read();
  }
}
