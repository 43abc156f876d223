// Implements `kv watch`, which prints each change or runs a command for it.

import type { Command } from "commander";
import { Buffer } from "node:buffer";
import { rmSync, writeFileSync } from "node:fs";
import type { KvWatch, WatchEvent } from "../../client/mod.ts";
import type { ConsistencyOptions, Context, Run } from "../context.ts";
import { errorMessage, type EXIT, Exit, usage } from "../exit.ts";
import { entryDocument, keyText, preferText, valueText } from "../format.ts";
import { consistencyOption, parseCount } from "../options.ts";
import { NotRun, ProcessTree } from "../process_tree.ts";
import { encodeBase64Url } from "../../base/base64url.ts";

const VARIABLE_PREFIX = "PONTOON_WATCH_";
/** Largest value in a variable. Linux limits a variable to 128 KiB, and base64 adds a third. */
const VARIABLE_SIZE_BYTES = 64 * 1024;

type Change = Exclude<WatchEvent, { type: "progress" }>;

interface WatchCommandOptions extends Pick<ConsistencyOptions, "consistency"> {
  readonly prefix?: string;
  readonly after?: string;
  readonly limit?: number;
}

export function addWatchCommand(program: Command, run: Run): void {
  // Commander drops `--`, but without it a mistyped second key would run as a command.
  const countAfterDashes = () => {
    const { rawArgs } = program as Command & { rawArgs: string[] };
    return rawArgs.includes("--") ? rawArgs.length - 1 - rawArgs.indexOf("--") : 0;
  };
  program.command("watch").argument("[key]")
    .argument("[command...]", "command to run for each change, after --")
    .summary("stream changes to keys")
    .description("Prints changes to one key, or to all keys with a prefix, as they occur.")
    .option("--prefix <prefix>", "watch keys with this prefix; an empty prefix matches all keys")
    .option("--after <cursor>", "resume after this cursor without missing a change")
    .option("--limit <n>", "exit after n events", parseCount)
    .addOption(consistencyOption())
    .addHelpText(
      "after",
      `
The watch runs until Ctrl-C and survives restarts and leader changes without gaps or duplicates.
The last cursor is printed on exit (with -o json, in every event); pass it to --after to resume.

A command runs without a shell, for one change at a time. If it fails, the watch ends with its exit
code. Its environment has PONTOON_WATCH_TYPE (put, delete or expire), PONTOON_WATCH_KEY,
PONTOON_WATCH_REVISION, PONTOON_WATCH_CURSOR and, for a put of up to 64 KiB, PONTOON_WATCH_VALUE.
Binary data is in PONTOON_WATCH_KEY64 or PONTOON_WATCH_VALUE64 instead, as base64url.
PONTOON_WATCH_VALUE_FILE names a file with the exact value, of any size, until the command ends.

  kv watch --prefix user/
  kv watch -o json greeting | jq .value
  kv watch config/nginx -- nginx -s reload
  kv watch config/app -- sh -c 'cp "$PONTOON_WATCH_VALUE_FILE" app.json'`,
    )
    .action(run((context, args, options: WatchCommandOptions) => {
      const words = args.filter((word) => word !== undefined);
      const name = options.prefix === undefined ? words.shift() : undefined;
      if ((name ?? options.prefix) === undefined || words.length > countAfterDashes()) {
        throw usage("Give either a key or --prefix, and a command only after --");
      }
      return watch(context, name, words, options);
    }));
}

async function watch(
  context: Context,
  name: string | undefined,
  command: readonly string[],
  { prefix, after, consistency, limit = Infinity }: WatchCommandOptions,
): Promise<void> {
  const selector = name !== undefined
    ? { key: context.key(name) }
    : { prefix: prefix === "" ? "" : context.key(prefix!) };
  const kv = await context.kv();
  const events: KvWatch<unknown> = kv.watch(selector, {
    after,
    consistency,
    json: "text",
    progress: true,
    signal: context.interrupted,
  });
  await events.ready;
  if (context.io.err.isTerminal) context.note("watching; press Ctrl-C to stop");
  let running: ProcessTree | undefined;
  if (command.length > 0) {
    context.onSignal(["SIGTERM"], (signal) => {
      running?.signal(signal);
      context.interrupt();
    });
  }
  // A change whose command has failed comes again after this cursor.
  let handled = events.cursor;
  let [count, code] = [0, 0];
  for await (const event of events) {
    if (event.type !== "progress" && command.length > 0) {
      using file = saveValue(context, event);
      running = startCommand(command, event, file?.path);
      code = await awaitCommand(context, running);
      running = undefined;
      if (code !== 0) break;
    } else if (event.type !== "progress") printEvent(context, event);
    handled = event.cursor;
    if (event.type !== "progress" && ++count >= limit || context.io.out.isClosed) break;
  }
  if (handled !== undefined && context.form() === "table") {
    context.note(`resume with --after ${handled}`);
  }
  if (code !== 0) throw new Exit(code as typeof EXIT.error);
}

/** Returns the variable for a key or a value. An environment holds only text without NUL. */
function toVariable(name: string, data: unknown): Record<string, string> {
  if (typeof data !== "string" && !(data instanceof Uint8Array)) return {};
  if (Buffer.byteLength(data) > VARIABLE_SIZE_BYTES) return {};
  const text = preferText(data);
  return typeof text === "string" && !text.includes("\0")
    ? { [VARIABLE_PREFIX + name]: text }
    : { [`${VARIABLE_PREFIX}${name}64`]: encodeBase64Url(Buffer.from(data)) };
}

/** Saves a put's value in a file that only this user can read. Warns of each variable it lacks. */
function saveValue(context: Context, event: Change): Disposable & { path: string } | undefined {
  if (event.type !== "put") return undefined;
  const { key, value } = event;
  const warn = (name: string, reason: string) =>
    context.note(`kv: ${VARIABLE_PREFIX}${name} is unset for ${keyText(key)}: ${reason}`);
  if (typeof value !== "string" && !(value instanceof Uint8Array)) {
    return void warn("VALUE", "read this large collection with kv get --items");
  }
  if (Buffer.byteLength(value) > VARIABLE_SIZE_BYTES) {
    warn("VALUE", `it exceeds 64 KiB; read the file ${VARIABLE_PREFIX}VALUE_FILE`);
  }
  let path: string | undefined;
  // The command may have moved the file.
  const remove = () => void (path && rmSync(path, { force: true }));
  try {
    path = Deno.makeTempFileSync({ prefix: "kv-watch-" });
    writeFileSync(path, value);
    return { path, [Symbol.dispose]: remove };
  } catch (error) {
    // Most commands need no file, and must still run on a read-only file system.
    remove();
    return void warn("VALUE_FILE", `${errorMessage(error)}; set TMPDIR to a writable directory`);
  }
}

function startCommand(
  [program, ...args]: readonly string[],
  event: Change,
  valuePath: string | undefined,
): ProcessTree {
  const inherited = Object.entries(Deno.env.toObject())
    .filter(([name]) => !name.startsWith(VARIABLE_PREFIX));
  const env = {
    ...Object.fromEntries(inherited),
    ...toVariable("TYPE", event.type),
    ...toVariable("KEY", event.key),
    ...toVariable("VALUE", event.type === "put" ? event.value : undefined),
    ...toVariable("VALUE_FILE", valuePath),
    ...toVariable("REVISION", String(event.revision)),
    ...toVariable("CURSOR", event.cursor),
  };
  return new ProcessTree(program, args, { env, isApart: false });
}

/** Returns the command's exit code, or a shell's if it could not be started. */
async function awaitCommand(context: Context, tree: ProcessTree): Promise<number> {
  try {
    return await tree.ended();
  } catch (error) {
    if (!(error instanceof NotRun)) throw error;
    context.note(`kv: ${error.message}`);
    return error.code;
  }
}

function printEvent(context: Context, event: Change): void {
  const { type, key, revision, partition, cursor } = event;
  const value = event.type === "put" ? event.value : undefined;
  switch (context.form()) {
    case "json": {
      const { contentType, ttlMs } = event.type === "put" ? event : {};
      const entry = entryDocument({ key, value, contentType, ttlMs, revision });
      return context.printJson({ type, ...entry, partition, cursor });
    }
    case "raw":
      return context.print(event.type === "put" ? valueText(value) : "");
    case "table": {
      const position = `${partition}:${revision}`.padEnd(10);
      const text = value === undefined ? "" : `  ${valueText(value)}`;
      return context.print(`${type.padEnd(6)} ${position} ${keyText(key)}${text}`);
    }
  }
}
