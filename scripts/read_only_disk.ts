// Read-only `Disk` implementation for inspection tools. It needs no write permission, and a bug in
// the tool cannot damage the data.

import { type Disk, DiskError, type DiskFile } from "../src/platform/ports.ts";

function throwReadOnly(): never {
  throw new DiskError("other", "Cannot modify a directory that was opened read-only");
}

function openReadOnly(path: string): DiskFile {
  let file: Deno.FsFile;
  try {
    file = Deno.openSync(path, { read: true });
  } catch (cause) {
    const code = cause instanceof Deno.errors.NotFound ? "not-found" : "other";
    throw new DiskError(code, `Cannot open ${path}: ${cause}`, { cause });
  }
  const readSync = (into: Uint8Array, offset: number): number => {
    file.seekSync(offset, Deno.SeekMode.Start);
    let filled = 0;
    while (filled < into.length) {
      const read = file.readSync(into.subarray(filled));
      if (read === null || read === 0) break;
      filled += read;
    }
    return filled;
  };
  return {
    path,
    readSync,
    read: (into, offset) => Promise.resolve(readSync(into, offset)),
    sizeSync: () => file.statSync().size,
    close: () => file.close(),
    writeSync: throwReadOnly,
    write: throwReadOnly,
    sync: throwReadOnly,
    syncSync: throwReadOnly,
    truncateSync: throwReadOnly,
  };
}

/** Returns a read-only disk for the existing folder `root`. */
export function readOnlyDisk(root: string): Disk {
  const resolve = (path: string) => path === "" ? root : `${root}/${path}`;
  return {
    open: (path) => openReadOnly(resolve(path)),
    list(path) {
      try {
        return Array.from(Deno.readDirSync(resolve(path)), ({ name }) => name).sort();
      } catch (cause) {
        if (cause instanceof Deno.errors.NotFound) return [];
        throw cause;
      }
    },
    exists(path) {
      try {
        Deno.lstatSync(resolve(path));
        return true;
      } catch (cause) {
        if (cause instanceof Deno.errors.NotFound) return false;
        throw cause;
      }
    },
    mkdir: throwReadOnly,
    rename: throwReadOnly,
    remove: throwReadOnly,
    syncDirectory: throwReadOnly,
    syncDirectorySync: throwReadOnly,
    lock: throwReadOnly,
    freeBytes: throwReadOnly,
  };
}
