// Tests that the WAL reaches a real disk only through `Deno.open` and `Deno.FsFile`.

import { assert, assertEquals } from "@std/assert";
import { DenoClock } from "../../src/platform/deno/clock.ts";
import { DenoDisk } from "../../src/platform/deno/mod.ts";
import { Wal } from "../../src/wal/mod.ts";
import { entriesFrom, WalRig } from "./rig.ts";

/** Records the calls on every file that `Deno.openSync` opens, and the bytes that they write. */
function recordFileCalls() {
  const { openSync } = Deno;
  const files = [];
  Deno.openSync = (path, options) => {
    const file = openSync(path, options);
    const { ino } = file.statSync();
    const record = files.find((one) => one.ino === ino) ??
      files[files.push({ ino, calls: [] }) - 1];
    for (const name of ["writeSync", "write", "syncData", "syncDataSync"]) {
      const method = file[name].bind(file);
      file[name] = (bytes) => {
        record.calls.push(bytes?.slice() ?? "sync");
        return method(bytes);
      };
    }
    return file;
  };
  return { files, [Symbol.dispose]: () => Deno.openSync = openSync };
}

Deno.test("the WAL opens, writes and syncs its segments through Deno.FsFile", async () => {
  const root = Deno.makeTempDirSync({ prefix: "pontoon-wal-" });
  try {
    using recorder = recordFileCalls();
    const options = new WalRig(1).options({ disk: new DenoDisk(root), clock: new DenoClock() });
    const { wal } = await Wal.open(options);
    wal.createGroup(1, 1, () => {});
    // These entries fill several segments.
    for (const entry of entriesFrom(1, 12, 1)) {
      const text = `entry ${entry.index}.`;
      const data = new TextEncoder().encode(text.padEnd(4000));
      await new Promise((resolve) => {
        wal.append({ group: 1, entries: [{ ...entry, data }] }, resolve);
        wal.flush();
      });
      const holdsEntry = (call) => call !== "sync" && new TextDecoder().decode(call).includes(text);
      const file = recorder.files.find(({ calls }) => calls.some(holdsEntry));
      assert(file !== undefined, `${text} was not written through Deno.FsFile`);
      const laterCalls = file.calls.slice(file.calls.findIndex(holdsEntry));
      assert(laterCalls.includes("sync"), `${text} was not synced through Deno.FsFile`);
    }
    await wal.close();
    const inodes = new Set(recorder.files.map(({ ino }) => ino));
    const names = [...Deno.readDirSync(`${root}/wal`)].map(({ name }) => name);
    assert(names.length > 3, `too few segments: ${names}`);
    assertEquals(names.filter((name) => !inodes.has(Deno.statSync(`${root}/wal/${name}`).ino)), []);
  } finally {
    Deno.removeSync(root, { recursive: true });
  }
});
