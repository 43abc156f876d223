// Entry point of the agent, which runs on each host for as long as the SSH session lasts. It is a
// dead man's switch: when its input ends or falls silent, it heals the host and stops the node.
//
// Usage: agent.js serve|clean FOLDER ID. The session's shell runs `clean` if `serve` fails or is
// killed, and then removes the folder.

import { TextLineStream } from "@std/streams";
import { ProcessTree } from "../systems/program/process_tree.ts";
import { HostOperations } from "./host_operations.ts";
import { HostTable } from "./host_table.ts";
import {
  type AgentMessage,
  HEARTBEAT_MS,
  LINE_PREFIX,
  MISSED_HEARTBEATS_MAX,
  type Request,
} from "./protocol.ts";

/** Serves the runner's requests until the runner is gone. */
async function serve(folder: string, id: string): Promise<void> {
  const gone = Promise.withResolvers<void>();
  const output = Deno.stdout.writable.getWriter();
  // A write is never awaited, because a dead connection would block it.
  const send = (message: AgentMessage) =>
    void output.write(new TextEncoder().encode(`${LINE_PREFIX}${JSON.stringify(message)}\n`))
      .catch(() => gone.resolve());
  const operations = new HostOperations(folder, id, send);
  const execute = async ({ id, operation, args }: Request) => {
    try {
      const result = await Reflect.apply(operations[operation], operations, args);
      send({ kind: "response", id, result });
    } catch (cause) {
      send({ kind: "response", id, error: (cause as Error).message });
    }
  };
  let missed = 0;
  let isOver = false;
  const read = async () => {
    const lines = Deno.stdin.readable.pipeThrough(new TextDecoderStream())
      .pipeThrough(new TextLineStream());
    for await (const line of lines) {
      missed = 0;
      if (line !== "" && !isOver) execute(JSON.parse(line));
    }
  };
  read().then(gone.resolve, gone.reject);
  setInterval(() => {
    if (++missed > MISSED_HEARTBEATS_MAX.agent) gone.resolve();
    else send({ kind: "heartbeat" });
  }, HEARTBEAT_MS);
  send({ kind: "heartbeat" });
  await gone.promise;
  isOver = true;
  await operations.finish();
}

/** Removes what an agent has left behind. */
async function clean(id: string): Promise<void> {
  const table = new HostTable(id);
  await Promise.allSettled([table.open().then(() => table.remove()), new ProcessTree(id).kill()]);
}

const [task, folder, id] = Deno.args as [string, string, string];
await (task === "serve" ? serve(folder, id) : clean(id));
Deno.exit(0);
