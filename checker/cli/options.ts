// Parses the command-line arguments of `check`. Performs no I/O.

import { parseArgs } from "node:util";
import type { FailMeaning, Json, NilMeaning } from "../history/types.ts";
import { type Format, FORMATS } from "../history/parse.ts";
import {
  CONSISTENCY_MODELS,
  consistencyNamed,
  TRANSACTION_MODELS,
  type TransactionOptions,
  VERSION_ORDERS,
} from "../transactions/mod.ts";
import {
  MODEL_NAMES,
  type ModelReference,
  parseLooseJson,
  parseModelReference,
} from "../models/registry.ts";

export const USAGE = `Usage: check HISTORY… --model MODEL [options]

Checks whether each history is linearizable, or whether its transactions satisfy a consistency model.
HISTORY is a file (optionally gzip or UTF-16), a folder that contains one, or - for standard input.
The folder of a chaos run needs no --model.

  --model M           ${MODEL_NAMES.join(", ")};
                      with an initial value: 'cas-register(init=0)';
                      for transactions: ${TRANSACTION_MODELS.join(", ")}
  --workload FILE     the module of a chaos run's own workload; join several with +
  --init JSON         initial value
  --format F          ${FORMATS.join(", ")} (default: detected)
  --fail MEANING      meaning of a failed operation: did-not-happen, or not-equal (a failed cas
                      without an error shows that the value differed)
  --nil MEANING       meaning of a read of null: unknown (matches any value; default for edn and
                      jepsen-txt), or absent (the value was null; default for other formats)
  --timeout 60s       time limit per history, excluding parsing (ms, s, m, h)
  --memory 2GB        memory limit of the search (MB, GB)
  --jobs N            worker threads for hard keys (default: 1)
  --minimize          minimize the counterexample without a step limit
  --html FILE         write an HTML report of the history and the verdict
  --json              print the verdict as JSON, one line per history
  --help

For transactions only:

  --consistency C     strict-serializable (default), serializable, snapshot-isolation, repeatable-read,
                      read-committed, …
  --version-order O   version orders to assume for rw-register, in addition to those that C implies:
                      ${VERSION_ORDERS.join(", ")};
                      separate several with commas
  --init null         every rw-register starts as null, so reading an unwritten value is an anomaly

Exit code: 0 linearizable or legal, 1 illegal, 2 unknown, 64 usage or bad input, 70 internal error.
`;

export interface CliOptions {
  readonly files: readonly string[];
  readonly model: ModelReference;
  /** Paths of the modules that check the histories of a chaos run's own workloads. */
  readonly workloads?: readonly string[];
  readonly format?: Format;
  readonly fail?: FailMeaning;
  readonly nil?: NilMeaning;
  readonly timeoutMs?: number;
  readonly memoryBytes?: number;
  readonly jobs: number;
  readonly minimize: boolean;
  readonly html?: string;
  readonly json: boolean;
  /** Options for the transaction checker. Set if and only if `model` is a transactional model. */
  readonly transactions?: TransactionOptions;
}

/** Error for invalid arguments. Its message is shown to the user. */
export class UsageError extends Error {
  override name = "UsageError";
}

const OPTIONS: Readonly<Record<string, { type: "string" | "boolean" }>> = {
  "model": { type: "string" },
  "workload": { type: "string" },
  "init": { type: "string" },
  "format": { type: "string" },
  "fail": { type: "string" },
  "nil": { type: "string" },
  "timeout": { type: "string" },
  "memory": { type: "string" },
  "jobs": { type: "string" },
  "html": { type: "string" },
  "consistency": { type: "string" },
  "version-order": { type: "string" },
  "minimize": { type: "boolean" },
  "json": { type: "boolean" },
  "help": { type: "boolean" },
};

/**
 * Parses the arguments, or returns "help" if the user asked for help.
 *
 * @throws UsageError if the arguments are invalid.
 */
export function parseArguments(args: readonly string[]): CliOptions | "help" {
  const files: string[] = [];
  const named = new Map<string, string>();
  // An argument with a single dash is a file name or a value, so it is hidden from `parseArgs`,
  // which would split it into short options. Strict mode would reject values such as `--init -1`.
  const masked = args.map((argument) => /^-[^-]/.test(argument) ? "-" : argument);
  const { tokens } = parseArgs({ args: masked, options: OPTIONS, strict: false, tokens: true });
  let isTerminated = false;
  for (const token of tokens) {
    if (token.kind === "option-terminator") {
      isTerminated = true;
    } else if (token.kind === "positional") {
      if (args[token.index] === "-h" && !isTerminated) return "help";
      files.push(args[token.index]!);
    } else {
      const { name, value, inlineValue, index } = token;
      if (!Object.hasOwn(OPTIONS, name)) throw new UsageError(`unknown option --${name}`);
      const isFlag = OPTIONS[name]!.type === "boolean";
      if (isFlag && value !== undefined) throw new UsageError(`--${name} takes no value`);
      if (!isFlag && value === undefined) throw new UsageError(`--${name} needs a value`);
      named.set(name, inlineValue === false ? args[index + 1]! : value ?? "");
    }
  }
  if (named.has("help")) return "help";
  return build(files, named);
}

function build(files: readonly string[], named: ReadonlyMap<string, string>): CliOptions {
  if (files.length === 0) throw new UsageError("missing argument: specify a history to check");
  const html = named.get("html");
  if (html !== undefined && files.length > 1) {
    throw new UsageError("--html requires exactly one history");
  }
  const format = named.get("format");
  if (format !== undefined && !(FORMATS as readonly string[]).includes(format)) {
    throw new UsageError(`--format must be one of ${FORMATS.join(", ")}: got ${format}`);
  }
  const fail = named.get("fail");
  if (fail !== undefined && fail !== "did-not-happen" && fail !== "not-equal") {
    throw new UsageError(`--fail must be did-not-happen or not-equal: got ${fail}`);
  }
  const nil = named.get("nil");
  if (nil !== undefined && nil !== "unknown" && nil !== "absent") {
    throw new UsageError(`--nil must be unknown or absent: got ${nil}`);
  }
  const timeout = named.get("timeout");
  const memory = named.get("memory");
  const transactions = transactionsFrom(named);
  return {
    files,
    model: transactions === undefined
      ? modelFrom(named.get("model"), named.get("init"))
      : { name: transactions.model },
    ...(transactions === undefined ? {} : { transactions }),
    ...(named.has("workload") ? { workloads: named.get("workload")!.split("+") } : {}),
    ...(format === undefined ? {} : { format: format as Format }),
    ...(fail === undefined ? {} : { fail }),
    ...(nil === undefined ? {} : { nil }),
    ...(timeout === undefined ? {} : { timeoutMs: durationMs(timeout) }),
    ...(memory === undefined ? {} : { memoryBytes: sizeBytes(memory) }),
    jobs: jobsFrom(named.get("jobs")),
    minimize: named.has("minimize"),
    ...(html === undefined ? {} : { html }),
    json: named.has("json"),
  };
}

/**
 * Parses the options of the transaction checker. Returns undefined for a non-transactional model.
 */
function transactionsFrom(named: ReadonlyMap<string, string>): TransactionOptions | undefined {
  const model = TRANSACTION_MODELS.find((name) => name === named.get("model"));
  if (model === undefined) {
    for (const name of ["consistency", "version-order"]) {
      if (!named.has(name)) continue;
      throw new UsageError(
        `--${name} applies only to the models ${TRANSACTION_MODELS.join(" and ")}`,
      );
    }
    return undefined;
  }
  if (named.has("nil")) {
    throw new UsageError(
      `--nil does not apply to ${model}, where null always means that the key has not been written`,
    );
  }
  const name = named.get("consistency") ?? "strict-serializable";
  const consistency = consistencyNamed(name);
  if (consistency === undefined) {
    throw new UsageError(
      `--consistency must be one of ${CONSISTENCY_MODELS.join(", ")}: got ${name}`,
    );
  }
  const versionOrders = (named.get("version-order")?.split(",") ?? []).map((order) => {
    const found = VERSION_ORDERS.find((each) => each === order.trim());
    if (found !== undefined) return found;
    throw new UsageError(
      `--version-order must be one or more of ${VERSION_ORDERS.join(", ")}: got ${order.trim()}`,
    );
  });
  const init = named.get("init");
  if (init !== undefined && !/^(null|nil)$/.test(init.trim())) {
    throw new UsageError(`--init of ${model} can only be null: got ${init}`);
  }
  const timeout = named.get("timeout");
  return {
    model,
    consistency,
    versionOrders,
    startsEmpty: init !== undefined,
    ...(timeout === undefined ? {} : { timeoutMs: durationMs(timeout), exactStepsMax: Infinity }),
  };
}

function modelFrom(text: string | undefined, init: string | undefined): ModelReference {
  if (text === undefined) throw new UsageError("missing option: specify a model with --model");
  try {
    const reference = parseModelReference(text);
    if (!MODEL_NAMES.includes(reference.name)) {
      throw new TypeError(
        `unknown model "${reference.name}": choose one of ${MODEL_NAMES.join(", ")}`,
      );
    }
    const value: Json | undefined = init === undefined ? reference.init : parseLooseJson(init);
    return value === undefined ? { name: reference.name } : { name: reference.name, init: value };
  } catch (error) {
    throw new UsageError((error as Error).message);
  }
}

function jobsFrom(text: string | undefined): number {
  if (text === undefined) return 1;
  const jobs = Number(text);
  if (!Number.isInteger(jobs) || jobs < 1 || jobs > 256) {
    throw new UsageError(`--jobs must be 1 to 256: got ${text}`);
  }
  return jobs;
}

const DURATION_UNITS_MS: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
};
const SIZE_UNITS_BYTES: Readonly<Record<string, number>> = {
  KB: 1e3,
  MB: 1e6,
  GB: 1e9,
  KIB: 2 ** 10,
  MIB: 2 ** 20,
  GIB: 2 ** 30,
};

function durationMs(text: string): number {
  const match = /^(\d+(?:\.\d+)?)(ms|s|m|h)$/.exec(text);
  if (match === null) {
    throw new UsageError(`--timeout must be a duration such as 500ms, 60s or 5m: got ${text}`);
  }
  return Number(match[1]) * DURATION_UNITS_MS[match[2]!]!;
}

function sizeBytes(text: string): number {
  const match = /^(\d+(?:\.\d+)?)([KMG]i?B)$/i.exec(text);
  if (match === null) {
    throw new UsageError(`--memory must be a size such as 512MB or 2GB: got ${text}`);
  }
  return Number(match[1]) * SIZE_UNITS_BYTES[match[2]!.toUpperCase()]!;
}
