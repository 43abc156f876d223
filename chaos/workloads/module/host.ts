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
import { importUserModule } from "../../base/user_import.ts";
import { rerouteConnections, rerouteRequest } from "../../links/reroute.ts";
import type {
  Completion,
  GeneratorContext,
  Op,
  Workload,
  WorkloadContext,
} from "../../workload_module.ts";
import { UNPOOLED_CLIENT } from "../session.ts";
import { ClientStreams } from "./client_streams.ts";
import { DirectCalls } from "./direct_calls.ts";
import {
  describeError,
  isLibraryError,
  isRaisedIn,
  LIBRARY_ERROR,
  MistakeError,
} from "./errors.ts";
import { InputStream } from "./input_stream.ts";
import { findOperation, noteIgnoredError } from "./operation_calls.ts";
import { avoidGateway } from "./node.ts";
import { OwnClients } from "./own_clients.ts";
import { type Performed, performOperation } from "./perform.ts";
import { type HostApi, type HostResponse, RESPONSE_MARK } from "./protocol.ts";
import { SystemClients } from "./system_clients.ts";

const url = Deno.args[0]!;
const clients = new SystemClients();
const directCalls = new DirectCalls();
let workload: Workload;
let context: WorkloadContext;
let inputs: InputStream | undefined;
let clientStreams: ClientStreams | undefined;
let ownClients: OwnClients | undefined;
let hasShownError = false;
let hasShownOpenCall = false;
/** The history that has been sent ahead of a request, by the request's ID. */
const histories = new Map<number, unknown[]>();
const readCounts = { blank: 0, found: 0 };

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
  const what = value instanceof Promise ? "Promise. Is an await missing?" : value.constructor.name;
  throw new Error(`operations and their outputs must be JSON: got a ${what}`);
}

function startGenerator(given: GeneratorContext): (previous?: Completion) => Promise<Op> {
  const generated = workload.generate(given);
  return async (previous) => {
    const { done, value } = await generated.next(previous!);
    if (done) throw new Error("it must yield operations without end");
    // A generator may change the object that it has yielded.
    return JSON.parse(JSON.stringify(checkInput(value), checkJson));
  };
}

const perform: HostApi["perform"] = async ({ input, owner, hasClient, ...target }) => {
  if (ownClients !== undefined) return await ownClients.perform(input, target, owner);
  if (!hasClient) return await performOperation(workload, input, target);
  const client = await clients.connect(target.gateway!).catch(describeError);
  if (typeof client === "string") {
    return { outcome: { type: "fail", error: `not-connected: ${client}` }, statements: [] };
  }
  const onClientError = () => clients.replace(target.gateway!, client);
  return await performOperation(workload, input, { ...target, client, onClientError });
};

function noteResult({ f }: Op, { outcome, isBlank }: Performed): void {
  if (outcome.type !== "ok") {
    // A wrong query would otherwise show only at the end of the run.
    if (hasShownError || !outcome.error.startsWith(LIBRARY_ERROR)) return;
    hasShownError = true;
    console.error(`  ${f} got the first ${outcome.error}`);
    return;
  }
  if (outcome.openCall !== undefined && !hasShownOpenCall) {
    hasShownOpenCall = true;
    console.error(`  ${outcome.openCall.message}. Is an await missing?`);
  }
  if (workload.reads?.includes(f)) {
    if (isBlank) readCounts.blank++;
    else if (outcome.output !== null) readCounts.found++;
  }
}

/** Throws if the reads return nothing. To a model, the system would have lost every write. */
function requireReadOutputs(): void {
  if (workload.model === undefined || readCounts.blank === 0 || readCounts.found > 0) return;
  throw new Error(
    `no read has returned a value, and ${readCounts.blank} returned undefined or NaN: ` +
      "perform must return what it has read, or null if there was nothing",
  );
}

const api: HostApi = {
  async importChecks() {
    workload = await importUserModule<Workload>(url);
  },
  async import({ keys, seed, routes, hasEdges }) {
    if (routes !== undefined || hasEdges) rerouteConnections(routes ?? {}, directCalls.noteDial);
    await api.importChecks(null);
    context = { keys, random: seededRandom(seed) };
    for (const name of ["generate", "perform"] as const) {
      if (typeof workload[name] !== "function") {
        throw new Error(`its default export must have the function ${name}`);
      }
    }
    const { kinds, reads = [], edgePrefixes = [] } = workload;
    if (!isNames(kinds) || kinds.length === 0 || !isNames(reads)) {
      throw new Error('kinds and reads must list values of f, as in kinds: ["book", "look"]');
    }
    if (!isNames(edgePrefixes)) {
      throw new Error('edgePrefixes must list key prefixes, as in edgePrefixes: ["prices/"]');
    }
    resolveWorkloadModel(workload);
    if (workload.openClient !== undefined) ownClients = new OwnClients(workload);
    const isPerClient = workload.perClient === true;
    if (isPerClient) {
      // A client's choices must not depend on the order in which the clients draw.
      clientStreams = new ClientStreams((client) =>
        startGenerator({ keys, client, random: seededRandom(seed + 1 + client) })
      );
    }
    return { kinds, reads, opensClients: ownClients !== undefined, isPerClient, edgePrefixes };
  },
  setup: async () => checkInputs(workload.setup ? await workload.setup(context) : []),
  generate: ({ isRead, owner }) =>
    clientStreams?.take(owner!) ??
      (inputs ??= new InputStream(workload, startGenerator(context))).take(isRead),
  async perform({ avoided = {}, ...request }) {
    const performed = await directCalls.watch(request.input.f, avoided, () => perform(request));
    noteResult(request.input, performed);
    if (request.owner !== undefined) clientStreams?.complete(request.owner, performed.outcome);
    return { ...performed, directCall: directCalls.first };
  },
  closeClient: async () => await ownClients?.closeAll(),
  async finalReads({ history }) {
    requireReadOutputs();
    return checkInputs(workload.finalReads ? await workload.finalReads(history) : []);
  },
  finalWrites: async ({ history }) =>
    checkInputs(workload.finalWrites ? await workload.finalWrites(history) : []),
  check: ({ history, isComplete, timeoutMs, faults }) =>
    checkWorkload(workload, history, isComplete, timeoutMs, faults),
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
  const { id, method, argument, entry } = JSON.parse(line);
  if (method === undefined) {
    if (!histories.has(id)) histories.set(id, []);
    return void histories.get(id)!.push(entry);
  }
  if (histories.has(id)) argument.history = histories.get(id);
  histories.delete(id);
  try {
    respond({ id, result: await api[method as keyof HostApi](argument as never) });
  } catch (cause) {
    respond({ id, error: locateError(cause) });
  }
}

function onStrayError(event: Event, cause: unknown): void {
  event.preventDefault();
  if (noteIgnoredError(cause)) return;
  // Client libraries often raise connection errors outside any call.
  const isModules = String(Object(cause).stack).includes(url);
  const isClients = clients.isUsed || isLibraryError(cause);
  if (isModules || !isClients || cause instanceof MistakeError) {
    respond({ error: locateError(cause) });
  }
}

const plainFetch = fetch;
/** Keeps `fetch` from sending a request twice, and counts the module's own as an operation's calls. */
globalThis.fetch = (resource: RequestInfo | URL, init?: RequestInit) => {
  const send = (to = resource) =>
    plainFetch(rerouteRequest(to), { client: UNPOOLED_CLIENT, ...init });
  const caller = {};
  Error.captureStackTrace(caller, fetch);
  const operation = isRaisedIn(caller, url) ? findOperation() : undefined;
  if (operation === undefined || !operation.isActive) return send();
  return operation.track("fetch", () => send(avoidGateway(resource, operation.target)), "library");
};

addEventListener("unhandledrejection", (event) => onStrayError(event, event.reason));
addEventListener("error", (event) => onStrayError(event, event.error));
// A module that loops would never let this thread see the end of stdin.
const watchdog =
  `setInterval(() => Deno.ppid === ${Deno.ppid} || Deno.kill(Deno.pid, "SIGKILL"), 500)`;
new Worker(`data:text/javascript,${encodeURIComponent(watchdog)}`, { type: "module" });
for await (const line of createInterface({ input: process.stdin })) void handle(line);
Deno.exit(0);
