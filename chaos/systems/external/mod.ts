// Registry of the built-in external systems.

import { etcd } from "./etcd.ts";
import type { Foreign } from "./external_system.ts";
import { postgres } from "./postgres.ts";
import { redisCluster } from "./redis_cluster.ts";
import { redisSentinel } from "./redis_sentinel.ts";

export const FOREIGN: readonly Foreign[] = [
  etcd,
  postgres(false),
  postgres(true),
  redisSentinel(false),
  redisSentinel(true),
  redisCluster(false),
  redisCluster(true),
];
