// The floor of `bench redis`: the least that a replicated Redis port on Deno must do. It keeps a Map
// and knows only GET and SET. A SET waits for a majority's sync, and a GET for a majority's reply to
// a message that was sent after it.
//
//   deno run -A redis_floor.ts PORT DIR FOLLOWER_PORT FOLLOWER_PORT

import { Buffer } from "node:buffer";
import { BaselineLog, readAll, writeAll } from "./baseline_log.ts";

const CARRIAGE_RETURN = 13;
const DIGIT_ZERO = 48;

/** The reply to a GET, by key. Keys and replies are bytes in Latin-1 strings. */
const replies = new Map<string, string>();

/** Returns the complete commands at the start of `text`, and the position after them. */
function parseCommands(text: string): { commands: string[][]; end: number } {
  const commands: string[][] = [];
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
    commands.push(words);
  }
}

function execute([name, key, value]: readonly string[]): string {
  if (name === "GET") return replies.get(key) ?? "$-1\r\n";
  if (name !== "SET") return "-ERR unknown command\r\n";
  replies.set(key, `$${value.length}\r\n${value}\r\n`);
  return "+OK\r\n";
}

const [port, dir, ...followerPorts] = Deno.args;
const log = await BaselineLog.open(dir, followerPorts);
for await (const connection of Deno.listen({ hostname: "127.0.0.1", port: Number(port) })) {
  readAll(connection, async (input) => {
    const { commands, end } = parseCommands(input.toString("latin1"));
    if (end === 0) return 0;
    const hasWrite = commands.some(([name]) => name === "SET");
    await log.commit(hasWrite ? input.subarray(0, end) : undefined);
    await writeAll(connection, Buffer.from(commands.map(execute).join(""), "latin1"));
    return end;
  }).catch(() => {}).finally(() => connection.close());
}
