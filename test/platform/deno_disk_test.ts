// Tests `DenoDisk` and its files against a real temporary directory.

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { DenoDisk } from "../../src/platform/deno/mod.ts";
import { DiskError } from "../../src/platform/ports.ts";

function withDisk(
  body: (disk: DenoDisk, root: string) => Promise<void> | void,
): () => Promise<void> {
  return async () => {
    const root = Deno.makeTempDirSync({ prefix: "pontoon-disk-" });
    try {
      await body(new DenoDisk(root), root);
    } finally {
      Deno.removeSync(root, { recursive: true });
    }
  };
}

Deno.test(
  "DenoDisk reads back data written at an offset, synchronously and asynchronously",
  withDisk(async (disk) => {
    const file = disk.open("a", { create: true });
    file.writeSync(new Uint8Array([1, 2, 3]), 4);
    assertEquals(file.sizeSync(), 7);
    await file.write(new Uint8Array([9]), 0);
    const into = new Uint8Array(10);
    assertEquals(await file.read(into, 0), 7);
    assertEquals([...into.subarray(0, 7)], [9, 0, 0, 0, 1, 2, 3]);
    await file.sync();
    await disk.syncDirectory("");
    file.truncateSync(5);
    assertEquals(file.readSync(into, 0), 5);
    file.close();
    file.close();
  }),
);

Deno.test(
  "DenoDisk reports the cause of a failure as an error code",
  withDisk((disk) => {
    const code = (call: () => unknown) => assertThrows(call, DiskError).code;
    assertEquals(code(() => disk.open("absent")), "not-found");
    disk.open("there", { create: true }).close();
    assertEquals(code(() => disk.open("there", { create: true, exclusive: true })), "exists");
    assertEquals(code(() => disk.open("../outside", { create: true })), "other");
    assertEquals(disk.list("nowhere"), []);
    disk.remove("nowhere");
  }),
);

Deno.test(
  "DenoDisk.lock() fails if the directory is already locked",
  withDisk((disk, root) => {
    disk.lock();
    const error = assertThrows(() => new DenoDisk(root).lock(), DiskError);
    assertEquals(error.code, "locked");
  }),
);

Deno.test(
  "DenoDisk.lock() can lock a directory whose lock file cannot be written",
  withDisk((disk, root) => {
    // Permissions would not stop root.
    disk.mkdir("LOCK");
    assertEquals(assertThrows(() => disk.lock(), DiskError).code, "other");
    disk.lock({ mayBeReadOnly: true });
    const lockAgain = () => new DenoDisk(root).lock({ mayBeReadOnly: true });
    assertEquals(assertThrows(lockAgain, DiskError).code, "locked");
  }),
);

Deno.test(
  "DenoDisk.lock() succeeds after the process that held the lock is killed",
  withDisk(async (disk, root) => {
    const module = new URL("../../src/platform/deno/mod.ts", import.meta.url).href;
    const holder = new Deno.Command(Deno.execPath(), {
      args: [
        "eval",
        `import { DenoDisk } from ${JSON.stringify(module)};
         const disk = new DenoDisk(${JSON.stringify(root)});
         disk.lock();
         console.log("locked");
         setInterval(() => {}, 1000);`,
      ],
      stdout: "piped",
    }).spawn();
    const output = holder.stdout.getReader();
    await output.read();
    assertEquals(assertThrows(() => disk.lock(), DiskError).code, "locked");
    holder.kill("SIGKILL");
    await holder.status;
    await output.cancel();
    disk.lock();
  }),
);

Deno.test({
  name: "DenoDisk reports a full disk as no-space",
  ignore: Deno.build.os !== "linux",
  fn: async () => {
    const file = new DenoDisk("/dev").open("full");
    const blocking = assertThrows(() => file.writeSync(new Uint8Array(1), 0), DiskError);
    const bulk = await assertRejects(() => file.write(new Uint8Array(1), 0), DiskError);
    assertEquals([blocking.code, bulk.code], ["no-space", "no-space"]);
    file.close();
  },
});

Deno.test(
  "DenoFile writes at the right offset while a sync and a read are in flight",
  withDisk(async (disk) => {
    const file = disk.open("a", { create: true });
    file.writeSync(new Uint8Array([1, 1, 1, 1]), 0);
    const syncing = file.sync();
    const reading = file.read(new Uint8Array(2), 0);
    file.writeSync(new Uint8Array([2, 2]), 4);
    await Promise.all([syncing, reading]);
    const into = new Uint8Array(6);
    assertEquals(file.readSync(into, 0), 6);
    assertEquals([...into], [1, 1, 1, 1, 2, 2]);
    file.close();
  }),
);

Deno.test(
  "DenoDisk.rename() replaces its target, and list() returns sorted names",
  withDisk((disk) => {
    disk.mkdir("d/e");
    for (const name of ["d/b", "d/a"]) disk.open(name, { create: true }).close();
    disk.rename("d/b", "d/a");
    assertEquals(disk.list("d"), ["a", "e"]);
    assertEquals(disk.exists("d/b"), false);
    assertEquals(disk.freeBytes() > 0, true);
  }),
);

/** Runs `body` while `Deno.FsFile`'s method `name` is replaced by `wrap(original)`. */
async function withFileMethod(name, wrap, body) {
  const original = Deno.FsFile.prototype[name];
  Deno.FsFile.prototype[name] = wrap(original);
  try {
    await body();
  } finally {
    Deno.FsFile.prototype[name] = original;
  }
}

Deno.test(
  "DenoFile.write() leaves the bytes to the thread pool, and completes short writes",
  withDisk(async (disk, root) => {
    const file = disk.open("a", { create: true });
    const slowDisk = Promise.withResolvers();
    const slowly = (write) =>
      async function (bytes) {
        await slowDisk.promise;
        return write.call(this, bytes.subarray(0, 2));
      };
    await withFileMethod("write", slowly, async () => {
      const writes = [file.write(Uint8Array.of(1, 2, 3), 0), file.write(Uint8Array.of(5, 6, 7), 4)];
      assertEquals(file.sizeSync(), 0);
      file.writeSync(Uint8Array.of(4), 3);
      file.close();
      slowDisk.resolve();
      await Promise.all(writes);
    });
    assertEquals([...Deno.readFileSync(`${root}/a`)], [1, 2, 3, 4, 5, 6, 7]);
    await assertRejects(() => file.write(Uint8Array.of(9), 0), DiskError, "closed");
  }),
);

Deno.test(
  "DenoFile.write() follows a renamed file, and never writes to its successor",
  withDisk(async (disk, root) => {
    const file = disk.open("a", { create: true });
    disk.rename("a", "b");
    await file.write(Uint8Array.of(1), 0);
    assertEquals(disk.list(""), ["b"]);
    disk.open("a", { create: true }).close();
    await file.write(Uint8Array.of(2), 1);
    file.close();
    assertEquals(["a", "b"].map((name) => [...Deno.readFileSync(`${root}/${name}`)]), [[], [1, 2]]);
  }),
);

Deno.test(
  "DenoDisk tolerates a system without directory syncs, but no other sync failure",
  withDisk(async (disk, root) => {
    const failingWith = (error, body) => {
      const failing = () => () => {
        throw error;
      };
      return withFileMethod("sync", failing, () => withFileMethod("syncSync", failing, body));
    };
    const events = [];
    const windows = new DenoDisk(root, undefined, {
      log: (_, __, { event }) => events.push(event),
    });
    disk.syncDirectorySync("");
    await failingWith(new Deno.errors.PermissionDenied("Access is denied."), async () => {
      windows.syncDirectorySync("");
      await windows.syncDirectory("");
      assertThrows(() => disk.syncDirectorySync(""), DiskError);
      await assertRejects(() => disk.syncDirectory(""), DiskError);
    });
    assertEquals(events, ["disk.directory_sync_unsupported"]);
    await failingWith(Object.assign(new Error("I/O error"), { code: "EIO" }), async () => {
      assertThrows(() => new DenoDisk(root).syncDirectorySync(""), DiskError);
      await assertRejects(() => windows.syncDirectory(""), DiskError);
    });
  }),
);

Deno.test(
  "DenoFile keeps concurrent writes, reads and syncs apart, and finishes them after close()",
  withDisk(async (disk, root) => {
    const file = disk.open("a", { create: true });
    const block = (i) => new Uint8Array(4096).fill(i);
    file.writeSync(block(0xff), 0);
    const first = new Uint8Array(8192);
    const calls = [];
    for (let i = 32; i > 0; i--) {
      calls.push(file.write(block(i), i * 4096));
      if (i % 8 === 0) calls.push(file.sync(), file.read(first.subarray(0, 4096), 0));
    }
    file.close();
    const successor = disk.open("b", { create: true });
    await Promise.all(calls);
    assertEquals(first.subarray(0, 4096), block(0xff));
    const content = Deno.readFileSync(`${root}/a`);
    for (let i = 1; i <= 32; i++) assertEquals(content.slice(i * 4096, (i + 1) * 4096), block(i));
    assertEquals(successor.sizeSync(), 0);
    successor.close();
  }),
);

Deno.test(
  "a closed DenoFile never reaches the file that reuses its descriptor",
  withDisk(async (disk) => {
    const closed = disk.open("a", { create: true });
    closed.close();
    const successor = disk.open("b", { create: true });
    const bytes = Uint8Array.of(1);
    assertThrows(() => closed.writeSync(bytes, 0), DiskError, "closed");
    assertThrows(() => closed.readSync(bytes, 0), DiskError, "closed");
    assertThrows(() => closed.truncateSync(1), DiskError, "closed");
    await assertRejects(() => closed.read(bytes, 0), DiskError, "closed");
    await assertRejects(() => closed.sync(), DiskError, "closed");
    assertEquals(successor.sizeSync(), 0);
    successor.close();
  }),
);

Deno.test(
  "DenoFile continues at the right offsets after a failed write",
  withDisk(async (disk, root) => {
    const file = disk.open("a", { create: true });
    const failing = (write) =>
      function (bytes) {
        if (bytes[0] === 0) throw new Error("injected");
        return write.call(this, bytes.subarray(0, 1));
      };
    await withFileMethod("write", failing, async () => {
      const [failed, next] = [file.write(Uint8Array.of(0), 5), file.write(Uint8Array.of(4), 3)];
      await assertRejects(() => failed, DiskError, "injected");
      await next;
    });
    await withFileMethod("writeSync", failing, () => {
      assertThrows(() => file.writeSync(Uint8Array.of(9, 0), 0), DiskError, "injected");
      file.writeSync(Uint8Array.of(1, 2), 0);
      file.writeSync(Uint8Array.of(3), 2);
    });
    file.close();
    assertEquals([...Deno.readFileSync(`${root}/a`)], [1, 2, 3, 4]);
  }),
);

Deno.test(
  "a file that is opened with readOnly reads concurrently and rejects writes",
  withDisk(async (disk, root) => {
    Deno.writeFileSync(`${root}/a`, Uint8Array.of(1, 2, 3, 4));
    const file = disk.open("a", { readOnly: true });
    const [first, second, third] = [1, 2, 3].map(() => new Uint8Array(2));
    const reads = Promise.all([file.read(first, 0), file.read(second, 3)]);
    assertEquals([file.readSync(third, 1), file.sizeSync(), await reads], [2, 4, [2, 1]]);
    assertEquals([...first, ...second, ...third], [1, 2, 4, 0, 2, 3]);
    assertThrows(() => file.writeSync(first, 0), Error, "readOnly");
    file.close();
  }),
);

const LARGE_BYTES = 8 * 2 ** 20;

function createFile(disk: DenoDisk, path: string, sizeBytes: number) {
  const file = disk.open(path, { create: true });
  file.writeSync(Uint8Array.of(7), sizeBytes - 1);
  return file;
}

function listTrash(disk: DenoDisk): string[] {
  return disk.list("").filter((name) => name.endsWith(".deleted"));
}

async function waitForTrash(disk: DenoDisk, count: number): Promise<void> {
  for (let i = 0; i < 3000 && listTrash(disk).length > count; i++) {
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
  assertEquals(listTrash(disk).length, count);
}

Deno.test(
  "DenoDisk removes and replaces a large file at once, and frees it in the background",
  withDisk(async (disk) => {
    disk.mkdir("d");
    for (const path of ["d/removed", "d/replaced"]) createFile(disk, path, LARGE_BYTES).close();
    for (const path of ["d/small", "d/new"]) createFile(disk, path, 10).close();
    disk.remove("d/removed");
    disk.remove("d/small");
    disk.rename("d/new", "d/replaced");
    assertEquals([disk.list("d"), listTrash(disk).length], [["replaced"], 2]);
    await waitForTrash(disk, 0);
    assertEquals(disk.list(""), ["d"]);
  }),
);

Deno.test(
  "DenoDisk frees a large file only after its last reader has closed it",
  withDisk(async (disk) => {
    const [first, second] = [createFile(disk, "a", LARGE_BYTES), disk.open("a")];
    disk.remove("a");
    first.close();
    // Removals run in order, so this one shows that the other was not queued.
    createFile(disk, "b", LARGE_BYTES).close();
    disk.remove("b");
    await waitForTrash(disk, 1);
    const into = new Uint8Array(1);
    await second.read(into, LARGE_BYTES - 1);
    assertEquals([into[0], listTrash(disk).length], [7, 1]);
    second.close();
    await waitForTrash(disk, 0);
  }),
);

Deno.test(
  "DenoDisk keeps a large file whose replacement fails",
  withDisk(async (disk) => {
    createFile(disk, "a", LARGE_BYTES).close();
    assertThrows(() => disk.rename("missing", "a"), DiskError);
    await waitForTrash(disk, 0);
    const file = disk.open("a");
    assertEquals(file.sizeSync(), LARGE_BYTES);
    file.close();
  }),
);

Deno.test(
  "DenoDisk.lock() frees the files that an earlier process was deleting",
  withDisk(async (disk) => {
    for (const path of ["12.deleted", "notes.deleted"]) createFile(disk, path, 10).close();
    disk.lock();
    await waitForTrash(disk, 1);
    assertEquals(listTrash(disk), ["notes.deleted"]);
  }),
);
