// Registry of the built-in external systems.

import { etcd } from "./etcd.ts";
import type { ExternalSystem } from "./external_system.ts";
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
