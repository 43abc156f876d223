// `System` adapter for programs that speak the Maelstrom protocol. It owns the node processes, the
// simulated network and the services.
//
// The protocol defines no durable storage, so nodes are killed only if a process nemesis is named
// explicitly. The run is aborted if a node exits or prints a line that is not a message.

import { ContractError } from "../systems/api_probe.ts";
import { seededRandom } from "../base/random.ts";
import { ManagedNode } from "../systems/managed_node.ts";
import type { NodeLocation } from "../systems/network_layout.ts";
import { parseProgramCommand, programCommand } from "../systems/program/command.ts";
import { ReaperClient } from "../systems/program/reaper_client.ts";
import type { CommandWords } from "../systems/program/shell_split.ts";
import type {
  Ability,
  Feature,
  NodeExit,
  ReportContext,
  SendRpc,
  Statistic,
  System,
  SystemNode,
} from "../types.ts";
import { number } from "../base/numbers.ts";
import { sleep } from "../base/sleep.ts";
import { asObject, type Fields, parseJson } from "./json.ts";
import { MessageLog } from "./message_log.ts";
import { Network } from "./network.ts";
import { MessageProcess } from "./node.ts";
import type { MaelstromOptions } from "./options.ts";
import { hideVariables } from "../base/secrets.ts";
import { Clients } from "./rpc.ts";
import { allServices } from "./services.ts";
import { CAPABILITIES } from "../systems/capabilities.ts";

export const MAELSTROM_PREFIX = "maelstrom:";
/** Timeout for `init_ok`. It is generous because runtimes such as the JVM start slowly. */
const INIT_TIMEOUT_MS = 40_000;
/** Time after which an unterminated line that has stopped growing is a protocol error. */
const LINE_END_MS = 2000;
const LINE_POLL_MS = 250;
/** Maximum length of a line quoted in an error. */
const SHOWN_CHARACTERS_MAX = 200;
const TYPES_SHOWN_MAX = 3;

class MessageNode extends ManagedNode<MessageProcess> {
  /** Incarnation counter, incremented whenever the process is started or stopped. */
  incarnation = 0;
}

/** Builds the `NodeLocation` of a node. Nodes are addressed by name, so every address is the name. */
function buildLocation(name: string, dir: string): NodeLocation {
  return {
    name,
    http: name,
    peer: name,
    peerListen: name,
    clientHttp: name,
    dataDir: `${dir}/${name}`,
    logFile: `${dir}/${name}.log`,
  };
}

function protocolError(place: string, expected: string, got: string): ContractError {
  return new ContractError(
    place,
    expected,
    got,
    "the node does not conform to the Maelstrom protocol",
  );
}

/** Resolves when `isOver` returns true. Rejects if the node stalls in the middle of a line. */
async function watchForPartialLine(
  name: string,
  process: MessageProcess,
  isOver: () => boolean,
): Promise<void> {
  let [before, sinceMs] = [0, 0];
  while (!isOver()) {
    await sleep(LINE_POLL_MS);
    const bytes = process.unendedBytes;
    sinceMs = bytes === before ? sinceMs + LINE_POLL_MS : 0;
    before = bytes;
    if (bytes === 0 || sinceMs < LINE_END_MS) continue;
    throw protocolError(name, "one message per line", `${bytes} bytes without a newline`);
  }
}

export class MaelstromSystem implements System {
  readonly name: string;
  readonly features: ReadonlySet<Feature> = new Set(CAPABILITIES.maelstrom.features);
  readonly abilities: ReadonlySet<Ability>;
  readonly links: Network;
  readonly machines = undefined;
  readonly membership = undefined;
  readonly ends: NodeExit[] = [];
  readonly nodes: readonly MessageNode[];
  readonly clients: Clients;
  readonly #clientOf = new Map<number, string>();
  readonly #words: CommandWords;
  readonly #reaping = new ReaperClient();
  readonly #messageLog: MessageLog;
  /** ID of the client that sends the `init` messages. */
  readonly #initClient: string;

  /**
   * @param command the node's command line
   * @param mayKill whether nodes can be killed and started again
   */
  constructor(
    command: string,
    names: readonly string[],
    dir: string,
    seed: number,
    { latencyMs, latencyShape, showsLogs }: MaelstromOptions,
    mayKill: boolean,
  ) {
    this.name = hideVariables(MAELSTROM_PREFIX + command);
    this.abilities = new Set([
      ...CAPABILITIES.maelstrom.suffers,
      ...mayKill ? ["processes"] as const : [],
    ]);
    this.#words = parseProgramCommand(command, false);
    this.#messageLog = new MessageLog(names);
    const random = seededRandom(seed + 10);
    this.links = new Network(names, { latencyMs, latencyShape, random });
    this.clients = new Clients(this.links);
    this.#initClient = this.clients.open();
    this.nodes = names.map((name) => this.#makeNode(buildLocation(name, dir)));
    if (showsLogs) {
      for (const { process } of this.nodes) {
        process.onLog = (chunk) => void Deno.stderr.writeSync(chunk);
      }
    }
    for (const [id, service] of allServices(random)) {
      this.links.attach(id, ({ src, text }) => {
        const request = asObject(asObject(parseJson(text))?.body) ?? {};
        const response = service(src, request);
        this.#send(id, src, { ...response, in_reply_to: request.msg_id ?? null });
      });
    }
    this.links.onSend = (message) => this.#messageLog.sent(message);
    this.links.onArrive = (message) => this.#messageLog.arrived(message);
  }

  get clientLinks(): Network {
    return this.links;
  }

  /** Returns the RPC function of a logical process. Each process has a separate client ID. */
  askAs(process: number): SendRpc {
    const client = this.#clientOf.get(process) ?? this.clients.open();
    this.#clientOf.set(process, client);
    return (node, body, timeoutMs) => this.clients.ask(client, node, body, timeoutMs);
  }

  figures(calls: number): readonly Statistic[] {
    const { betweenNodes, withClients, lost, types } = this.links.traffic;
    const most = types.slice(0, TYPES_SHOWN_MAX).map(([type, count]) => `${number(count)} ${type}`);
    return [{
      label: "messages per operation",
      value: calls === 0 ? "–" : (betweenNodes / calls).toFixed(1),
      note: [
        `${number(betweenNodes)} between nodes`,
        ...most,
        `${number(withClients)} with clients`,
        `${number(lost)} lost`,
      ].join(" · "),
    }];
  }

  files(context: ReportContext): Readonly<Record<string, string>> {
    return {
      "messages.ndjson": this.#messageLog.lines(),
      "messages.svg": this.#messageLog.picture(context),
    };
  }

  #makeNode(place: NodeLocation): MessageNode {
    const { name } = place;
    const process = new MessageProcess(
      place.logFile,
      this.#reaping.createMark(name),
      (pid) => this.#reaping.watch(pid),
      (code) => this.#ended(name, process, code),
    );
    process.onLine = (line) => this.#takeLine(name, line);
    process.onFault = (text) =>
      this.clients.fail(protocolError(name, "one message per line", text));
    return new MessageNode(place, process);
  }

  #ended(node: string, process: MessageProcess, code: number): void {
    const reason = process.lastWords;
    this.ends.push({ node, atMs: performance.now(), code, reason });
    const how = code < 0 ? "on a signal" : `with exit code ${code}`;
    this.clients.fail(
      new Error(`${node} exited unexpectedly ${how}: ${reason || "its log is empty"}`),
    );
  }

  #send(src: string, dest: string, body: Fields): void {
    const text = JSON.stringify({ src, dest, body });
    this.links.send({ src, dest, type: String(body.type), text });
  }

  /** Validates a line from a node's stdout and sends it. `src` need not be the node's own ID. */
  #takeLine(node: string, line: string): void {
    if (line.trim() === "") return;
    let message: Fields | undefined;
    try {
      message = asObject(JSON.parse(line));
    } catch {
      message = undefined;
    }
    const body = asObject(message?.body);
    if (
      typeof message?.src !== "string" || typeof message.dest !== "string" || body === undefined
    ) {
      const got = line.length > SHOWN_CHARACTERS_MAX
        ? `${line.slice(0, SHOWN_CHARACTERS_MAX)}…`
        : line;
      this.clients.fail(protocolError(
        `${node}, standard output`,
        'only messages, {"src": …, "dest": …, "body": {…}}; write logs to standard error',
        got,
      ));
      return;
    }
    const { src, dest } = message;
    this.links.send({ src, dest, type: String(body.type), text: line.trim() });
  }

  async start(): Promise<void> {
    this.#messageLog.start();
    await Promise.all(this.nodes.map((node) => this.#startNode(node)));
  }

  /** Starts the node's process, sends `init` and waits for `init_ok`. */
  async #startNode(node: MessageNode): Promise<void> {
    const { name, place, process } = node;
    const layout = {
      locations: this.nodes.map(({ place }) => place),
      links: [],
      dialAddress: (_: string, to: string) => to,
    };
    Deno.mkdirSync(place.dataDir, { recursive: true });
    process.start(programCommand(this.#words, place, layout));
    node.down = false;
    const incarnation = ++node.incarnation;
    this.#messageLog.recordLifecycle("start", name);
    this.links.attach(name, ({ text }) => {
      process.send(text);
    });
    const ids = this.nodes.map(({ name }) => name);
    const body = { type: "init", node_id: name, node_ids: ids };
    let hasResponse = false;
    const requested = this.clients.ask(this.#initClient, name, body, INIT_TIMEOUT_MS)
      .finally(() => hasResponse = true);
    const isOver = () => hasResponse || node.incarnation !== incarnation;
    const response = await Promise.race([
      requested,
      watchForPartialLine(name, process, isOver).then(() => requested),
    ]);
    if (response?.type === "init_ok" || node.incarnation !== incarnation) return;
    const got = response === undefined
      ? `nothing within ${INIT_TIMEOUT_MS / 1000} s`
      : JSON.stringify(response);
    throw protocolError(`${name}, init`, '{"type": "init_ok", "in_reply_to": …}', got);
  }

  #own({ name }: SystemNode): MessageNode {
    return this.nodes.find((node) => node.name === name)!;
  }

  /** Restarts a node and waits for `init_ok`, the protocol's only readiness signal. */
  async restart(given: SystemNode): Promise<void> {
    const node = this.#own(given);
    if (!node.running) await this.#startNode(node);
  }

  /** Marks a node as down and detaches it from the network, so that messages to it are dropped. */
  #detach(given: SystemNode): MessageProcess {
    const node = this.#own(given);
    node.down = true;
    node.incarnation++;
    this.links.attach(node.name, undefined);
    this.#messageLog.recordLifecycle("end", node.name);
    return node.process;
  }

  async kill(given: SystemNode): Promise<void> {
    await this.#detach(given).kill();
  }

  terminate(given: SystemNode, timeoutMs: number): Promise<number> {
    return this.#detach(given).terminate(timeoutMs);
  }

  async pause(given: SystemNode): Promise<void> {
    const node = this.#own(given);
    node.down = true;
    await node.process.pause();
  }

  resume(given: SystemNode): void {
    const node = this.#own(given);
    node.process.resume();
    node.down = false;
  }

  /** Resolves immediately, because the protocol has no health check. */
  ready(): Promise<void> {
    return Promise.resolve();
  }

  status(): Promise<undefined> {
    return Promise.resolve(undefined);
  }

  leader(): Promise<undefined> {
    return Promise.resolve(undefined);
  }

  versions(): Promise<Readonly<Record<string, string>>> {
    return Promise.resolve({});
  }

  async stop(): Promise<void> {
    await this.links.close();
    const ends = await Promise.allSettled(this.nodes.map((node) => this.kill(node)));
    for (const { process } of this.nodes) process.close();
    await this.#reaping.close();
    for (const end of ends) if (end.status === "rejected") throw end.reason;
  }
}
