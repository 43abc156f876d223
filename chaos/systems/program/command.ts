// Implements `--system cmd:…`: a user's program as a system under test, defined by a command line
// with placeholders and by optional readiness and leader endpoints.

import { hideVariables } from "../../base/secrets.ts";
import { ContractError } from "../api_probe.ts";
import type { PartitionStatus } from "../../types.ts";
import type { SystemKind } from "../cluster.ts";
import type { Command } from "../node_process.ts";
import type { Layout, LinkShape, NodeLocation } from "../network_layout.ts";
import { programFile } from "./program_file.ts";
import { ReaperClient } from "./reaper_client.ts";
import { CommandLineError, type CommandWords, shellSplit } from "./shell_split.ts";
import { CAPABILITIES } from "../capabilities.ts";

/** A user's program, as given on the runner's command line. */
export interface ProgramOptions {
  /** Command line, with placeholders such as `{port}` and `{data}`. */
  readonly command: string;
  /**
   * HTTP path that returns 2xx when a node is ready. Default: any response from `/` means ready.
   */
  readonly ready?: string;
  /** HTTP path that reports the leader. */
  readonly leader?: string;
}

export const COMMAND_PREFIX = "cmd:";
const USUAL_LEADER_PATH = "/leader";
const ASK_TIMEOUT_MS = 1000;
const RESPONSE_CHARACTERS_MAX = 200;

/** Placeholders and the functions that expand them. */
const PLACEHOLDERS = {
  port: ({ http, ports }: NodeLocation, _: Layout, port?: string) =>
    port === undefined ? portOf(http) : String(ports![port]),
  host: ({ http }: NodeLocation) => http.slice(0, http.lastIndexOf(":")),
  "peer-port": ({ peerListen }: NodeLocation) => portOf(peerListen),
  name: ({ name }: NodeLocation) => name,
  id: ({ name }: NodeLocation) => name.slice(1),
  data: ({ dataDir }: NodeLocation) => dataDir,
  peers: (place: NodeLocation, layout: Layout, port?: string) =>
    peersOf(place, layout, port).map(([, at]) => at).join(","),
  "named-peers": (place: NodeLocation, layout: Layout, port?: string) =>
    peersOf(place, layout, port).map((pair) => pair.join("=")).join(","),
} as const;

/** Matches `{NAME}`, and `{NAME:PORT}` for the placeholders that can name an additional port. */
const PLACEHOLDER = /\{([a-z-]+)(?:(?<=\{(?:port|peers|named-peers)):([a-z][\w-]*))?\}/g;

function portOf(address: string): string {
  return address.slice(address.lastIndexOf(":") + 1);
}

/** Returns the other nodes with the addresses by which this node reaches them. */
function peersOf(
  { name }: NodeLocation,
  layout: Layout,
  port?: string,
): [name: string, address: string][] {
  return layout.locations.filter((other) => other.name !== name)
    .map((other) => [other.name, layout.dialAddress(name, other.name, port)]);
}

/** Returns the user's working directory, which `deno task` changes to the repository root. */
export function userFolder(): string {
  return Deno.env.get("INIT_CWD") ?? Deno.cwd();
}

/**
 * Splits and validates a program's command line, leaving the placeholders unexpanded.
 *
 * @throws CommandLineError if the command line is invalid
 */
export function parseProgramCommand(command: string, wantsPort: boolean): CommandWords {
  const parsed = shellSplit(command, (name) => Deno.env.get(name));
  const texts = [...parsed.words, ...Object.values(parsed.env)];
  const used = texts.flatMap((text) => [...text.matchAll(PLACEHOLDER)].map(([, name]) => name!));
  const unknown = used.find((name) => !(name in PLACEHOLDERS));
  if (unknown !== undefined) {
    const known = Object.keys(PLACEHOLDERS).map((name) => `{${name}}`).join(", ");
    throw new CommandLineError(`unknown placeholder {${unknown}}: use one of ${known}`);
  }
  if (wantsPort && !texts.some((text) => text.includes("{port}"))) {
    throw new CommandLineError(
      "it has no {port}: each node must listen on the port that the runner assigns",
    );
  }
  return parsed;
}

/** Returns the command of one node, with the placeholders expanded. */
function fillCommand(words: CommandWords, place: NodeLocation, layout: Layout): Command {
  const fill = (text: string) =>
    text.replace(
      PLACEHOLDER,
      (_, name, port) => PLACEHOLDERS[name as keyof typeof PLACEHOLDERS](place, layout, port),
    );
  const [program, ...args] = words.words.map(fill);
  return {
    program: program!,
    args,
    env: Object.fromEntries(Object.entries(words.env).map(([name, value]) => [name, fill(value)])),
    folder: userFolder(),
  };
}

/** Returns the command of a node on this machine. Throws if its program is missing. */
export function programCommand(words: CommandWords, place: NodeLocation, layout: Layout): Command {
  const command = fillCommand(words, place, layout);
  return { ...command, program: programFile(command.program, userFolder()) };
}

/** Returns the link shape: peers connect to the HTTP port unless the command uses `{peer-port}`. */
export function programLinks({ command }: ProgramOptions): LinkShape {
  const ports = [...command.matchAll(PLACEHOLDER)].flatMap(([, , port]) => port ?? []);
  return { peersByHttp: !command.includes("{peer-port}"), ports: [...new Set(ports)] };
}

/** @param isRemote true if the nodes run on hosts, which have the program and the data */
export function program(options: ProgramOptions, isRemote = false): SystemKind {
  const words = parseProgramCommand(options.command, true);
  const reaping = new ReaperClient();
  const leaders = new LeaderTracker(options.leader);
  return {
    name: hideVariables(COMMAND_PREFIX + options.command),
    features: CAPABILITIES.program.features,
    abilities: ["processes"],
    ...(options.ready === undefined
      ? { readyPath: "/", anyResponse: true }
      : { readyPath: options.ready }),
    command: (place, layout) => {
      if (isRemote) return fillCommand(words, place, layout);
      Deno.mkdirSync(place.dataDir, { recursive: true });
      return programCommand(words, place, layout);
    },
    process: (place, onOwnEnd) => reaping.process(place, onOwnEnd),
    status: (place, layout) => leaders.ask(place, layout),
    examine: (place, layout) => leaders.examine(place, layout),
    versions: () => Promise.resolve({}),
    close: () => reaping.close(),
  };
}

/**
 * Tracks the leader that the nodes report. If they report no terms, each new leader starts a term.
 */
export class LeaderTracker {
  #path: string | undefined;
  readonly #said = new Map<string, string | undefined>();
  #term = 0;
  #leader: string | undefined;

  constructor(path: string | undefined) {
    this.#path = path;
  }

  /** Checks the leader endpoint. Throws `ContractError` on a 404 or an unparsable response. */
  async examine(place: NodeLocation, layout: Layout): Promise<void> {
    if (this.#path === undefined) return await this.#discover(place, layout);
    const response = await fetch(`http://${place.http}${this.#path}`, {
      signal: AbortSignal.timeout(ASK_TIMEOUT_MS),
    });
    const text = await response.text();
    if (response.ok) parseLeaderResponse(text, place, layout);
    else if (response.status === 404) {
      throw new ContractError(
        `${place.name}, GET ${this.#path}`,
        "a response that names the leader",
        "404",
      );
    }
  }

  /** Adopts the usual path if the node reports a leader there. */
  async #discover(place: NodeLocation, layout: Layout): Promise<void> {
    try {
      const response = await fetch(`http://${place.http}${USUAL_LEADER_PATH}`, {
        signal: AbortSignal.timeout(ASK_TIMEOUT_MS),
      });
      const text = await response.text();
      if (!response.ok) return;
      // During the first election, only the name of the field shows that the route exists.
      const { leader } = parseLeaderResponse(text, place, layout);
      if (leader !== undefined || text.includes('"leader"')) this.#path = USUAL_LEADER_PATH;
    } catch {
      // The program has no such route.
    }
  }

  async ask(place: NodeLocation, layout: Layout): Promise<readonly PartitionStatus[] | undefined> {
    if (this.#path === undefined) return undefined;
    const response = await fetch(`http://${place.http}${this.#path}`, {
      signal: AbortSignal.timeout(ASK_TIMEOUT_MS),
    });
    const text = await response.text();
    if (!response.ok) return [this.#status(place.name, undefined, undefined)];
    const { leader, term } = parseLeaderResponse(text, place, layout);
    return [this.#status(place.name, leader, term)];
  }

  #status(node: string, leader: string | undefined, term: number | undefined): PartitionStatus {
    // Ignore a repeated report, because the node may not have learned of the new leader yet.
    const isUpdates = leader !== undefined && this.#said.get(node) !== leader;
    this.#said.set(node, leader);
    if (term !== undefined) return { partition: "1", term, leader };
    if (isUpdates && leader !== this.#leader) {
      this.#leader = leader;
      this.#term++;
    }
    return { partition: "1", term: this.#term, leader };
  }
}

/** Parsed response of the leader endpoint. */
export interface LeaderResponse {
  readonly leader: string | undefined;
  readonly term?: number;
}

/**
 * Parses a response of the leader endpoint: a node's name, ID or address, or a boolean for "this
 * node". The value may stand alone or be the `leader` field of a JSON object with an optional
 * `term`.
 *
 * @throws ContractError if the response has none of these forms
 */
export function parseLeaderResponse(
  text: string,
  place: NodeLocation,
  layout: Layout,
): LeaderResponse {
  let said: unknown = text.trim();
  try {
    said = JSON.parse(text);
  } catch {
    // Treat the response as plain text.
  }
  const fields = typeof said === "object" && said !== null ? said as Record<string, unknown> : {};
  const reported = "leader" in fields ? fields.leader : said;
  const term = typeof fields.term === "number" ? { term: fields.term } : {};
  if (reported === null || reported === "" || reported === false) {
    return { leader: undefined, ...term };
  }
  if (reported === true) return { leader: place.name, ...term };
  const name = nodeNamed(String(reported), layout);
  if (name !== undefined) return { leader: name, ...term };
  throw new ContractError(
    `${place.name}, leader endpoint`,
    'the name, number or address of a node, true or false, alone or as "leader" of a JSON object',
    text.slice(0, RESPONSE_CHARACTERS_MAX),
  );
}

function nodeNamed(text: string, layout: Layout): string | undefined {
  const address = text.replace(/^https?:\/\//, "").replace(/\/.*$/, "");
  const port = portOf(address);
  const listAddresses = ({ name, http, clientHttp, peer, peerListen }: NodeLocation) => [
    ...[http, clientHttp, peer, peerListen],
    ...layout.links.filter(({ to }) => to === name).map(({ listen }) => listen),
  ];
  const named = layout.locations.find((place) =>
    place.name === text || place.name.slice(1) === text || listAddresses(place).includes(address)
  );
  // Nodes with addresses of their own share their ports, so a port alone may name several.
  const byPort = layout.locations.filter((place) =>
    listAddresses(place).map(portOf).includes(port)
  );
  return (named ?? (byPort.length === 1 ? byPort[0] : undefined))?.name;
}
