// Per-command context: global options, I/O streams, the interrupt signal and a lazily connected SDK
// client.

import {
  connect,
  type Hooks,
  type Key,
  type Kv,
  PontoonError,
  type ReadOptions,
} from "../client/mod.ts";
import { baseUrl, completeAddress } from "../client/calls/addresses.ts";
import { withoutResends } from "../client/calls/connect_errors.ts";
import { CaFile, requireToken, TokenFile } from "./credential_files.ts";
import { usage } from "./exit.ts";
import {
  decodeBase64,
  jsonLine,
  type OutputForm,
  parseDuration,
  printableLines,
} from "./format.ts";
import type { Io, Signal } from "./io.ts";
import { pause } from "./pause.ts";
import { describeFailure, describeNoCluster } from "./unreachable.ts";

/** The three nodes that `deno task cluster` starts. All are listed because any may be down. */
const ENDPOINTS_DEFAULT = [7001, 7002, 7003].map((port) => `http://127.0.0.1:${port}`).join();
const TIMEOUT_DEFAULT = "10s";

/** Options that every command accepts. */
export interface GlobalOptions {
  readonly endpoints?: string;
  readonly output?: OutputForm;
  readonly timeout?: string;
  readonly key64?: boolean;
  readonly verbose?: boolean;
  readonly tokenFile?: string;
  readonly ca?: string;
}

/** Options of the read commands. */
export interface ConsistencyOptions {
  readonly consistency?: "linearizable" | "stale";
  readonly maxStaleness?: string;
}

/** Converts consistency flags to SDK read options. */
export function readOptions({ consistency, maxStaleness }: ConsistencyOptions): ReadOptions {
  if (maxStaleness !== undefined && consistency !== "stale") {
    throw usage("--max-staleness needs --consistency stale");
  }
  const maxStalenessMs = maxStaleness === undefined ? undefined : parseDuration(maxStaleness);
  return { consistency, maxStalenessMs };
}

export class Context implements AsyncDisposable {
  readonly io: Io;
  readonly options: GlobalOptions;
  readonly timeoutMs: number;
  readonly #interrupt = new AbortController();
  readonly #listening: (() => void)[] = [];
  readonly #caFile: CaFile | undefined;
  readonly #tokenFile: TokenFile | undefined;
  readonly #parent: Context | undefined;
  #kv: Promise<Kv> | undefined;

  /** A context with a `parent` uses the parent's CA file and token file, and must end before it. */
  constructor(io: Io, options: GlobalOptions, parent?: Context) {
    this.io = io;
    this.options = options;
    this.timeoutMs = parseDuration(options.timeout ?? TIMEOUT_DEFAULT);
    const ca = options.ca ?? io.env("PONTOON_CA");
    const { tokenFile } = options;
    this.#parent = parent;
    if (parent !== undefined) [this.#caFile, this.#tokenFile] = [parent.#caFile, parent.#tokenFile];
    else {
      this.#caFile = ca ? new CaFile(ca) : undefined;
      this.#tokenFile = tokenFile === undefined ? undefined : new TokenFile(tokenFile);
    }
    this.onSignal(["SIGINT"], () => this.interrupt());
  }

  /** The `fetch` for all requests to nodes. */
  readonly fetch: typeof fetch = (input, init) => (this.#caFile?.fetch ?? fetch)(input, init);

  /** Handles the given signals until the command finishes. */
  onSignal(signals: readonly Signal[], callback: (signal: Signal) => void): void {
    this.#listening.push(this.io.onSignal(signals, callback));
  }

  /** Signal that is aborted when the user interrupts the command. */
  get interrupted(): AbortSignal {
    return this.#interrupt.signal;
  }

  /** Interrupts the command, as Ctrl-C does. */
  interrupt(): void {
    this.#interrupt.abort();
  }

  /** Whether the user specified endpoints. */
  get hasEndpoints(): boolean {
    return (this.options.endpoints ?? this.io.env("PONTOON_ENDPOINTS")) !== undefined;
  }

  /** The addresses of the nodes. Throws `TypeError` for a malformed one. */
  get endpoints(): string[] {
    const text = this.options.endpoints ?? this.io.env("PONTOON_ENDPOINTS") ?? ENDPOINTS_DEFAULT;
    const endpoints = text.split(",").map((part) => part.trim()).filter((part) => part !== "");
    if (endpoints.length === 0) throw usage("--endpoints must list at least one address");
    for (const address of endpoints) baseUrl(address);
    // Whoever names a CA expects TLS, and must not send a token in clear text by default.
    return this.#caFile
      ? endpoints.map((address) => completeAddress(address, "https:"))
      : endpoints;
  }

  /** The bearer token, or undefined if none is configured. Each use reads the token file again. */
  get token(): string | undefined {
    if (this.#tokenFile !== undefined) return this.#tokenFile.read();
    const token = this.io.env("PONTOON_TOKEN") || undefined;
    return token && requireToken(token, "PONTOON_TOKEN");
  }

  /** Returns the requested output format, or the command's default `suitable`. */
  form(suitable: OutputForm = "table"): OutputForm {
    return this.options.output ?? suitable;
  }

  /** Returns the client, connecting on first use. Rejects with `PontoonError` code `connection`. */
  kv(): Promise<Kv> {
    const hooks: Hooks = this.options.verbose
      ? {
        log: (level, message, details) =>
          this.note(`${level} ${message} ${JSON.stringify(details)}`),
        onAttempt: ({ method, route, url, attempt, status, code, durationMs }) =>
          this.note(
            `${method} ${route} at ${url}, attempt ${attempt}: ${code ?? status}, ${
              durationMs.toFixed(1)
            } ms`,
          ),
      }
      : {
        log: (level, message, { error }) => {
          if (level === "warn") this.note(`${message}: ${error}`);
        },
      };
    if (this.#kv !== undefined) return this.#kv;
    const { token } = this;
    const tokenFile = this.#tokenFile;
    return this.#kv = connect(this.endpoints, {
      timeoutMs: this.timeoutMs,
      // The SDK sends too many requests to read the file for each.
      token: tokenFile === undefined ? token : () => tokenFile.last,
      hooks,
      ...this.#caFile && { fetch: withoutResends(this.fetch), fetchMayResend: false },
    }).catch((cause) => {
      if (!(cause instanceof PontoonError) || cause.code !== "connection") throw cause;
      throw new PontoonError(describeNoCluster(this.endpoints, describeFailure(cause)), cause);
    });
  }

  /** Parses a key argument, which is base64url with `--key64`. Throws `TypeError`. */
  key(text: string): Key {
    return this.options.key64 ? decodeBase64(text) : text;
  }

  /** Prints a line to standard output. */
  print(line: string): void {
    this.io.out.write(`${line}\n`);
  }

  /** Prints a value as one line of JSON. */
  printJson(document: unknown): void {
    this.print(jsonLine(document));
  }

  /** Prints a result as `document`, `text` or `raw`, depending on the output format. */
  printResult(document: unknown, text: string, raw = text): void {
    const form = this.form();
    if (form === "json") this.printJson(document);
    else this.print(form === "raw" ? raw : text);
  }

  /** Sleeps for `durationMs`, or returns early when `signal` is aborted. */
  pause(durationMs: number, signal: AbortSignal = this.interrupted): Promise<void> {
    return pause(durationMs, signal);
  }

  /** Prints a diagnostic line to standard error. */
  note(line: string): void {
    this.io.err.write(`${printableLines(line)}\n`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const stop of this.#listening) stop();
    const kv = await this.#kv?.catch(() => undefined);
    await kv?.close();
    if (this.#parent === undefined) this.#caFile?.[Symbol.dispose]();
  }
}

/** A command's implementation, which receives the parsed arguments and options. */
export type Action = (
  context: Context,
  args: string[],
  // Each command declares its options and knows their types.
  // deno-lint-ignore no-explicit-any -- each command has options of its own
  options: any,
) => Promise<void>;

/** Adapts an {@linkcode Action} to a commander action handler. */
export type Run = (action: Action) => (...parameters: unknown[]) => Promise<void>;
