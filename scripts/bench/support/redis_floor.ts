// The floor of `bench redis`: the least that a replicated Redis port with three leaders must do on
// Deno. It keeps a Map and knows only GET and SET. A SET waits for a majority's sync, and a GET for
// a majority's confirmation. The commands of a pipeline are not ordered across leaders.
//
//   deno run -A redis_floor.ts PORT DIR PEER_PORT EARLIER_PEER_PORT…

import { Buffer } from "node:buffer";
import { BaselineNode, readAll, writeAll } from "./baseline_node.ts";

const LEADERS = 3;
const CARRIAGE_RETURN = 13;
const DIGIT_ZERO = 48;

interface Command {
  readonly words: readonly string[];
  readonly text: string;
}

/** The reply to a GET, by key. Keys and replies are bytes in Latin-1 strings. */
const replies = new Map<string, string>();

/** Returns the complete commands at the start of `text`, and the position after them. */
function parseCommands(text: string): { commands: Command[]; end: number } {
  const commands: Command[] = [];
  let position = 0;
  const readLength = (): number => {
    let length = 0;
    while (++position < text.length && text.charCodeAt(position) !== CARRIAGE_RETURN) {
      length = 10 * length + text.charCodeAt(position) - DIGIT_ZERO;
    }
    position += 2;
    return length;
  };
  for (;;) {
    const end = position;
    const words: string[] = [];
    for (let left = readLength(); left > 0 && position <= text.length; left--) {
      const length = readLength();
      words.push(text.slice(position, position + length));
      position += length + 2;
    }
    if (position > text.length) return { commands, end };
    commands.push({ words, text: text.slice(end, position) });
  }
}

function execute({ words: [name, key, value] }: Command): string {
  if (name === "GET") return replies.get(key) ?? "$-1\r\n";
  if (name !== "SET") return "-ERR unknown command\r\n";
  replies.set(key, `$${value.length}\r\n${value}\r\n`);
  return "+OK\r\n";
}

function findLeader({ words: [, key = ""] }: Command): number {
  let hash = 0;
  for (let i = 0; i < key.length; i++) hash += key.charCodeAt(i);
  return hash % LEADERS;
}

/** Executes forwarded commands, and encodes their replies as the words of one command. */
function executeForwarded(request: string): string {
  const own = parseCommands(request).commands.map(execute);
  return `*${own.length}\r\n${own.map((reply) => `$${reply.length}\r\n${reply}\r\n`).join("")}`;
}

async function executeAt(leader: number, commands: readonly Command[]): Promise<readonly string[]> {
  const isWrite = commands.some(({ words }) => words[0] === "SET");
  const request = commands.map(({ text }) => text).join("");
  if (leader !== node.index) {
    return parseCommands(await node.forward(leader, request, isWrite)).commands[0].words;
  }
  await node.commit(isWrite ? request : "");
  return commands.map(execute);
}

async function executePipeline(commands: readonly Command[]): Promise<readonly string[]> {
  const leaders = commands.map(findLeader);
  const pending = Array.from({ length: LEADERS }, (_, leader) => {
    const own = commands.filter((_, i) => leaders[i] === leader);
    return own.length === 0 ? [] : executeAt(leader, own);
  });
  const iterators = (await Promise.all(pending)).map((own) => own.values());
  return leaders.map((leader) => iterators[leader].next().value!);
}

const [port, ...rest] = Deno.args;
const node: BaselineNode = await BaselineNode.start(rest, executeForwarded);
for await (const connection of Deno.listen({ hostname: "127.0.0.1", port: Number(port) })) {
  readAll(connection, async (input) => {
    const { commands, end } = parseCommands(input.toString("latin1"));
    if (end === 0) return 0;
    const all = commands.length === 1
      ? await executeAt(findLeader(commands[0]), commands)
      : await executePipeline(commands);
    await writeAll(connection, Buffer.from(all.join(""), "latin1"));
    return end;
  }).catch(() => {}).finally(() => connection.close());
}
