// Entry point of the process that runs a user's workload module. A separate process resolves the
// module's imports with the user's own configuration, and can be ended if the module hangs.
//
// It reads one request per line of stdin. It must not import packages, because it runs without this
// repository's import map.

import { writeSync } from "node:fs";
import process from "node:process";
import { createInterface } from "node:readline";
import { checkWorkload, resolveWorkloadModel } from "../../../checker/workload.ts";
import { seededRandom } from "../../base/random.ts";
import type { Op, Workload, WorkloadContext } from "../../workload_module.ts";
import { describeError, performOperation } from "./perform.ts";
import { type HostApi, type HostResponse, RESPONSE_MARK } from "./protocol.ts";
import { SystemClients } from "./system_clients.ts";

/** Number of operations that are drawn in search of a read, or of a write. */
const DRAWS_MAX = 1000;

const url = Deno.args[0]!;
const clients = new SystemClients();
let workload: Workload;
let context: WorkloadContext;
let inputs: Iterator<Op> | undefined;

function isNames(names: unknown): boolean {
  return Array.isArray(names) && names.every((name) => typeof name === "string");
}

function checkInput(input: unknown): Op {
  if (typeof Object(input).f === "string") return input as Op;
  throw new Error(`an operation must be an object with the string f: got ${Deno.inspect(input)}`);
}

function checkInputs(inputs: unknown): Op[] {
  if (Array.isArray(inputs)) return inputs.map(checkInput);
  throw new Error(`it must return an array of operations: got ${Deno.inspect(inputs)}`);
}

/** Rejects the values that JSON would silently turn into something else. */
function checkJson(_key: string, value: unknown): unknown {
  if (!(value instanceof Map || value instanceof Set || value instanceof Promise)) return value;
  throw new Error(`operations and their outputs must be JSON: got a ${value.constructor.name}`);
}

const api: HostApi = {
  async import({ keys, seed }) {
    const loaded = await import(url);
    workload = loaded.default ?? loaded;
    context = { keys, random: seededRandom(seed) };
    for (const name of ["generate", "perform"] as const) {
      if (typeof workload[name] !== "function") {
        throw new Error(`its default export must have the function ${name}`);
      }
    }
    const { kinds, reads = [] } = workload;
    if (!isNames(kinds) || kinds.length === 0 || !isNames(reads)) {
      throw new Error('kinds and reads must list values of f, as in kinds: ["book", "look"]');
    }
    resolveWorkloadModel(workload);
    return { kinds, reads };
  },
  setup: async () => checkInputs(workload.setup ? await workload.setup(context) : []),
  async generate({ isRead }) {
    inputs ??= workload.generate(context);
    for (let draws = 1;; draws++) {
      const { done, value } = await inputs.next();
      if (done) throw new Error("it must yield operations without end");
      const input = checkInput(value);
      const matches = isRead === undefined || isRead === (workload.reads ?? []).includes(input.f);
      if (matches || draws === DRAWS_MAX) return input;
    }
  },
  async perform({ input, name, address, hasClient }) {
    if (!hasClient) return await performOperation(workload, input, { name, address });
    const client = await clients.connect(address).catch(describeError);
    if (typeof client === "string") {
      return { outcome: { type: "fail", error: `not-connected: ${client}` }, statements: [] };
    }
    const onClientError = () => clients.replace(address, client);
    return await performOperation(workload, input, { name, address, client, onClientError });
  },
  finalReads: async ({ history }) =>
    checkInputs(workload.finalReads ? await workload.finalReads(history) : []),
  finalWrites: async ({ history }) =>
    checkInputs(workload.finalWrites ? await workload.finalWrites(history) : []),
  check: ({ history, isComplete, timeoutMs }) =>
    checkWorkload(workload, history, isComplete, timeoutMs),
};

/** Returns the message of an error, with its place in the module if the stack has one. */
function locateError(cause: unknown): string {
  const frame = String(Object(cause).stack).split("\n").slice(1).find((line) => line.includes(url));
  const [, line] = /:(\d+):\d+\)?$/.exec(frame ?? "") ?? [];
  return `${describeError(cause)}${line === undefined ? "" : ` (line ${line})`}`;
}

function respond(response: HostResponse): void {
  // The module may have printed a part of a line.
  const bytes = new TextEncoder().encode(
    `\n${RESPONSE_MARK}${JSON.stringify(response, checkJson)}\n`,
  );
  for (let at = 0; at < bytes.length;) at += writeSync(1, bytes, at);
}

async function handle(line: string): Promise<void> {
  const { id, method, argument } = JSON.parse(line);
  try {
    respond({ id, result: await api[method as keyof HostApi](argument as never) });
  } catch (cause) {
    respond({ id, error: locateError(cause) });
  }
}

function onStrayError(event: Event, cause: unknown): void {
  event.preventDefault();
  // Client libraries often raise connection errors outside any call.
  const isModules = String(Object(cause).stack).includes(url);
  if (isModules || !clients.isUsed) respond({ error: locateError(cause) });
}

addEventListener("unhandledrejection", (event) => onStrayError(event, event.reason));
addEventListener("error", (event) => onStrayError(event, event.error));
// A module that loops would never let this thread see the end of stdin.
const watchdog =
  `setInterval(() => Deno.ppid === ${Deno.ppid} || Deno.kill(Deno.pid, "SIGKILL"), 500)`;
new Worker(`data:text/javascript,${encodeURIComponent(watchdog)}`, { type: "module" });
for await (const line of createInterface({ input: process.stdin })) void handle(line);
Deno.exit(0);
