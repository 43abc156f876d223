// The Deno implementation of every port, as one Platform. Permissions it needs: --allow-read and
// --allow-write for the data directory, --allow-net for the two addresses and the peers, and
// --allow-sys=statfs for the free space of the disk.

import process from "node:process";
import type { LogLevel, Platform } from "../ports.ts";
import { DenoClock } from "./clock.ts";
import { DenoDisk } from "./disk.ts";
import { DenoHttpServer } from "./http_server.ts";
import { DenoLog } from "./log.ts";
import { DenoNetwork } from "./network.ts";
import { DenoRandom, NodeDigest } from "./random.ts";
import { SpareFiles } from "./spare_files.ts";
import type { TlsSource } from "./tls_material.ts";
import { TlsNetwork } from "./tls_network.ts";
import { trimMemory } from "./trim_memory.ts";

export { parseAddress } from "./network.ts";
export {
  hostsMissing,
  isForServersOnly,
  oneAtATime,
  type TlsMaterial,
  type TlsSource,
  usableTls,
} from "./tls_material.ts";
export { TlsNetwork } from "./tls_network.ts";
export { tellSupervisor } from "./watchdog.ts";
export { watchFiles } from "./watched_file.ts";
export { DenoClock, DenoDisk, DenoHttpServer, DenoLog, DenoNetwork, DenoRandom, NodeDigest };

/** Exit code of a node that ended itself because going on would have been unsafe. */
const EXIT_FATAL = 70;
/** The same, and starting it again does not help before its operator has done what the log says. */
const EXIT_FINAL = 78;

/** What Redis itself tells a client beyond its limit. */
const REDIS_REJECTION = new TextEncoder().encode("-ERR max number of clients reached\r\n");

interface DenoPlatformOptions {
  readonly dataDir: string;
  readonly logLevel: LogLevel;
  readonly name: string;
  /** With it the API speaks TLS; with a CA in it the peer links do too, and ask for a certificate. */
  readonly tls?: TlsSource;
}

/** The machine as a {@linkcode Platform}; throws DiskError if `dataDir` can't be created. */
export function createDenoPlatform(options: DenoPlatformOptions): Platform {
  const log = new DenoLog(options.logLevel, { node: options.name });
  const { tls, dataDir } = options;
  const spare = new SpareFiles(dataDir);
  const peers = { admits: () => spare.admitsPeer() };
  const clients = { admits: () => spare.admitsClient(), rejection: REDIS_REJECTION };
  return {
    clock: new DenoClock(),
    random: new DenoRandom(),
    disk: new DenoDisk(dataDir, spare),
    network: tls?.current.ca === undefined
      ? new DenoNetwork(peers)
      : new TlsNetwork(tls, log, "peers", peers),
    clients: tls === undefined
      ? new DenoNetwork(clients)
      : new TlsNetwork(tls, log, "clients", clients),
    http: new DenoHttpServer(tls, log, spare),
    log,
    digest: new NodeDigest(),
    process: {
      fatal: (reason, cause, isFinal = false) => {
        const error = cause instanceof Error ? cause.stack ?? cause.message : cause;
        log.log("error", `fatal: ${reason}`, error === undefined ? undefined : { error });
        Deno.exit(isFinal ? EXIT_FINAL : EXIT_FATAL);
      },
      memoryBytes: () => Deno.memoryUsage().rss,
      allocatedBytes: () => {
        const { heapTotal, external } = Deno.memoryUsage();
        return heapTotal + external;
      },
      machineMemoryBytes: () => {
        const { state } = Deno.permissions.querySync({ name: "sys", kind: "systemMemoryInfo" });
        return state === "granted" ? Deno.systemMemoryInfo().total : undefined;
      },
      heapBytes: () => Deno.memoryUsage().heapUsed,
      cpuSeconds: () => {
        const { user, system } = process.cpuUsage();
        return (user + system) / 1e6;
      },
      trimMemory,
      // There with --v8-flags=--expose-gc only, which `deno task node` gives.
      releaseMemory: () =>
        (globalThis as { gc?: (options: object) => void }).gc?.({
          type: "major",
          flavor: "last-resort",
        }),
    },
  };
}
