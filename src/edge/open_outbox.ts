// Opens a proxy's outbox. The data directory remembers that there is one, so that a forgotten flag,
// a mistyped path or a missing mount does not strand its pending entries.

import { utf8Bytes } from "../base/bytes.ts";
import type { Disk } from "../platform/ports.ts";
import type { EdgeConfig, EdgePlatform } from "./config.ts";
import { attemptOnDisk, readExactly } from "./copy/journal.ts";
import type { OutboxHandlers } from "./http/outbox_routes.ts";
import type { Outbox, OutboxDeps } from "./outbox/outbox.ts";

/** The file in the data directory that has the path of the outbox. */
const MARKER = "OUTBOX";

export interface OpenOutbox {
  readonly outbox: Outbox;
  readonly handlers: OutboxHandlers;
}

/** Returns undefined if the proxy has no outbox. Throws if it had one that is not there now. */
export async function openOutbox(
  config: EdgeConfig,
  platform: EdgePlatform,
  deps: Pick<OutboxDeps, "upstream" | "forwarder" | "stopping" | "onChange">,
): Promise<OpenOutbox | undefined> {
  if (config.outbox === undefined) return void requireNoMarker(platform.disk);
  const { Outbox, OutboxRoutes, SEGMENT_FILE } = await import("./outbox/mod.ts");
  const { directory, sizeBytesMax } = config.outbox;
  const disk = platform.openDisk(directory);
  disk.lock({ mayBeReadOnly: true });
  if (!disk.list("").some((name) => SEGMENT_FILE.test(name))) requireNoMarker(platform.disk);
  const outbox = new Outbox({ ...deps, name: config.name, sizeBytesMax, disk, platform });
  attemptOnDisk(() => writeMarker(platform.disk, directory));
  return { outbox, handlers: new OutboxRoutes(outbox, config, platform) };
}

function requireNoMarker(disk: Disk): void {
  if (!disk.exists(MARKER)) return;
  const file = disk.open(MARKER, { readOnly: true });
  const directory = new TextDecoder().decode(readExactly(file, 0, file.sizeSync()));
  file.close();
  throw new Error(
    `Cannot start without the outbox that was in ${directory}, which may have pending entries: ` +
      `pass it to --outbox, or give it up by deleting the file ${MARKER} in --data`,
  );
}

function writeMarker(disk: Disk, directory: string): void {
  const file = disk.open(MARKER, { create: true, truncate: true });
  try {
    file.writeSync(utf8Bytes(directory), 0);
    file.syncSync();
  } finally {
    file.close();
  }
  disk.syncDirectorySync("");
}
