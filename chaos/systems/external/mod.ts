// Registry of the built-in external systems.

import { localPath } from "../deno_command.ts";
import { etcd } from "./etcd.ts";
import type { ExternalNodes, ExternalSystem } from "./external_system.ts";
import { findProgram } from "../../../scripts/support/find_program.ts";
import { postgres } from "./postgres.ts";
import { redisCluster } from "./redis_cluster.ts";
import { redisSentinel } from "./redis_sentinel.ts";

export const EXTERNAL_SYSTEMS: readonly ExternalSystem[] = [
  etcd,
  postgres(false),
  postgres(true),
  redisSentinel(false),
  redisSentinel(true),
  redisCluster(false),
  redisCluster(true),
];

/** An external system of one node that is written as a system module. */
export interface BuiltInModule
  extends Pick<ExternalSystem, "name" | "features" | "suffers" | "obstacle"> {
  readonly path: string;
  readonly versions: ExternalNodes["versions"];
}

export const BUILT_IN_MODULES: readonly BuiltInModule[] = [{
  name: "mariadb",
  path: localPath("./mariadb.ts", import.meta.url),
  features: ["kv", "steps", "sums"],
  suffers: [],
  obstacle: () =>
    findProgram("mariadbd") === undefined
      ? "needs MariaDB (apt-get install mariadb-server)"
      : undefined,
  async versions(run) {
    const text = await run({ program: "sh", args: ["-c", 'PATH="$PATH:/usr/sbin" mariadbd -V'] });
    return { mariadb: /Ver (\S+)/.exec(text)?.[1] ?? "unknown" };
  },
}];
