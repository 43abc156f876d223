// A node that reports the size of the entries that it has logged. It sends that as a double for
// each byte that it reads from the Unix socket `DATA_DIRECTORY.probe`.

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
    await connection.write(new Uint8Array(Float64Array.of(loggedBytes).buffer));
  }
}

const path = `${Deno.args[Deno.args.indexOf("--data") + 1]}.probe`;
void respond(Deno.listen({ transport: "unix", path }));
await startNode(Deno.args);
