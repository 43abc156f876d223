// Drives a connection's pipeline on a fake node, with a virtual clock and no sockets.

import { COMMAND_TABLE } from "../../../src/redis/commands/table.ts";
import { Pipeline } from "../../../src/redis/pipeline/pipeline.ts";
import { ErrorReply, type Reply } from "../../../src/redis_data/resp/reply.ts";
import { measureReply, replyText } from "../../../src/redis_data/resp/reply_encoder.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { asyncSpy, createClient, spy } from "../doubles.ts";
import { TestRedisServer } from "../harness.ts";

/** Opens a command context that also knows these handlers, by command name. */
export async function openContext(handlers = {}, options = {}) {
  const clock = new VirtualClock({ runsDeferred: true, skipsUpToMs: 1 });
  const { door: context, node, logged, server, network } = await TestRedisServer.open({
    clock,
    ...options,
  });
  const named = (name: string) =>
    name in handlers
      ? { name, flags: [], group: "string", ...handlers[name] }
      : COMMAND_TABLE.named(name);
  const find = (words) =>
    words[0] in handlers ? { command: named(words[0]), words } : COMMAND_TABLE.find(words);
  context.commands = { named, find, peek: COMMAND_TABLE.peek };
  /** Resolves space-separated commands as MULTI queues them. */
  const toQueued = (...lines: string[]) =>
    lines.map((line) => ({ ...find(line.split(" ")), database: 0 }));
  return { context, node, clock, logged, server, network, toQueued };
}

/** Returns a reply in RESP2 with spaces for line ends, an error's code, or a long reply's size. */
export function showReply(reply: Reply): string {
  if (reply instanceof ErrorReply) return reply.text.split(" ")[0];
  const sizeBytes = measureReply(reply, 2);
  return sizeBytes > 200
    ? `${sizeBytes} bytes`
    : replyText(reply, 2).replaceAll("\r\n", " ").trim();
}

export async function openPipeline(handlers = {}, options = {}) {
  const opened = await openContext(handlers, options);
  const { client } = createClient();
  const output = {
    expect: spy(),
    respond: spy(),
    unsentBytes: () => 0,
    waitForDrain: asyncSpy(true),
  };
  const pipeline = new Pipeline(opened.context, client, output);
  /** Runs space-separated commands as one pipeline, and returns the replies. */
  const run = async (...lines: string[]) => {
    const { length } = output.respond.calls;
    await pipeline.run(lines.map((line) => ({ words: line.split(" "), tooLong: false })));
    return output.respond.calls.slice(length).map(([reply]) => showReply(reply));
  };
  return { ...opened, client, output, pipeline, run };
}

/** Replaces a method by a spy that returns the `results` in turn, and then calls the original. */
export function intercept(target, name: string, ...results: unknown[]): unknown[][] {
  target[name] = asyncSpy(...results, target[name].bind(target));
  return target[name].calls;
}
