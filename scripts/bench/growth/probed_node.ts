// A node that reports what it has spent. For each byte that it reads from the Unix socket
// `DATA_DIRECTORY.probe`, it sends two doubles: the CPU time of its main thread in microseconds,
// and the size of the entries that it has logged.

import process from "node:process";
import { startNode } from "../../../src/main.ts";
import { SharedGroupLog } from "../../../src/replica/group_storage.ts";

let loggedBytes = 0;
const { append } = SharedGroupLog.prototype;
SharedGroupLog.prototype.append = function (record, done) {
  for (const { data } of record.entries) loggedBytes += data.length;
  return append.call(this, record, done);
};

async function respond(listener: Deno.UnixListener): Promise<void> {
  using connection = await listener.accept();
  while (await connection.read(new Uint8Array(1)) !== null) {
    const { user, system } = process.threadCpuUsage();
    await connection.write(new Uint8Array(Float64Array.of(user + system, loggedBytes).buffer));
  }
}

const path = `${Deno.args[Deno.args.indexOf("--data") + 1]}.probe`;
void respond(Deno.listen({ transport: "unix", path }));
await startNode(Deno.args);
