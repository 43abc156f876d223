// Finds libfaketime, and prepares it for preloading into unmodified programs.

import { Buffer } from "node:buffer";
import { chmodSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";

/** Paths of libfaketime on Debian. */
const LIBRARIES = ["x86_64", "aarch64"].map((machine) =>
  `/usr/lib/${machine}-linux-gnu/faketime/libfaketimeMT.so.1`
);

/** Marker of the build information in every Go executable. */
const GO_MARKER = Buffer.from("\xff Go buildinf:", "latin1");

export function findFaketime(): string | undefined {
  return Deno.build.os === "linux" ? LIBRARIES.find((path) => existsSync(path)) : undefined;
}

/** Returns why libfaketime cannot skew the clock of the executable at `path`, if that is known. */
export function faketimeObstacle(path?: string): string | undefined {
  if (Deno.build.os !== "linux") return "libfaketime is used only on Linux";
  if (findFaketime() === undefined) return "libfaketime is not installed";
  try {
    if (path !== undefined && readFileSync(path).includes(GO_MARKER)) {
      return "libfaketime does not affect Go programs";
    }
  } catch {
    // An executable need not be readable.
  }
  return undefined;
}

/**
 * A temporary copy of libfaketime that does not intercept `clock_nanosleep`. Version 0.9.10 treats
 * absolute monotonic deadlines as wall-clock times there, so every `time.sleep` of Python 3.11
 * fails with EINVAL. The library has no setting for this, so the copy renames the symbol.
 */
export class FaketimeCopy {
  readonly path: string = Deno.makeTempFileSync({ prefix: "pontoon-faketime-", suffix: ".so" });

  constructor(library: string) {
    const bytes = readFileSync(library);
    // The dynamic symbol names precede all other strings. Only the first letter changes, because
    // `nanosleep` shares the end of this name.
    const at = bytes.indexOf("\0clock_nanosleep\0");
    if (at >= 0) bytes.write("_", at + 1);
    writeFileSync(this.path, bytes);
    // Nodes may run as another user.
    chmodSync(this.path, 0o644);
  }

  remove(): void {
    rmSync(this.path, { force: true });
  }
}
