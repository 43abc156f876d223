// The help text of a node. The configuration reference is generated from it.

import {
  COMPRESSION_THRESHOLD_BYTES,
  SNAPSHOT_LOG_BYTES,
  VALUE_SIZE_BYTES_MAX_DEFAULT,
} from "../base/limits.ts";
import { PONTOON_VERSION } from "../base/version.ts";

export const HELP = `pontoon node ${PONTOON_VERSION}: runs one node of a Pontoon cluster

Usage: deno task node --name NAME --data DIR [options]

Defaults are shown in brackets. A TIME is a duration such as 250ms, 30s, 5m, 1h30m or 2d, or a number
of seconds. Each such flag has a second name that takes a number of milliseconds too:
--dead-after-ms, --raise-level-after-ms, --slow-ms and --request-timeout-ms.

Identity and addresses
  --name NAME               unique node name: 1 to 64 characters of A-Z a-z 0-9 _ . -, starting
                            with a letter or digit
  --data DIR                data directory; each node needs its own
  --http HOST:PORT          listen address of the HTTP API [127.0.0.1:7001]
  --peer HOST:PORT          listen address for other nodes [127.0.0.1:8001]
  --advertise-http H:P      HTTP address advertised to clients and used in redirects [--http]
  --advertise-peer H:P      peer address advertised to other nodes [--peer]
  --redis HOST:PORT         listen address for Redis clients [disabled]
  --redis-cluster HOST:PORT listen address for Redis Cluster clients [--redis, port + 1000]
  --redis-pipelines MODE    ordered, or unordered: a pipeline on the --redis port then keeps its
                            order only within each partition, and MSET is not atomic [ordered]
  --advertise-redis H:P     address advertised to Redis Cluster clients [--redis-cluster]
  --advertise-sentinel H:P  address of the --redis listener advertised to Sentinel clients
                            [host of --advertise-redis, port of --redis]
  --host LABEL              machine name; with three or more, none gets a partition's majority
  --zone LABEL              failure domain; a partition's replicas are spread across zones. An
                            empty label means none
  --weight N                this node's share of replicas relative to other nodes [1]
  --role ROLE               voter, or read-replica: a member that has a copy of every partition for
                            stale reads, and never votes or leads; requires --join [voter]

Cluster
  --initial LIST            names and peer addresses of the initial members, identical on all of
                            them: n1=HOST:PORT,n2=HOST:PORT,… Without --initial or --join, the
                            node starts a single-node cluster
  --join HOST:PORT,…        join a running cluster through the peer addresses of any members. A node
                            that --initial lists creates a cluster only if none of them belongs to
                            one, so all nodes can share both flags
  --succeeds ID,…           IDs of the clusters that this one replaces, for example after a restore.
                            Their edge proxies then discard their copies, and load this cluster's
  --partitions N            number of data partitions of a new cluster [8]
  --replicas N              replication factor of a new cluster; change it with kv replicas [3]
  --dead-after TIME         replace the replicas of a node that takes no writes this long [5m]
  --raise-level-after TIME  delay between upgrading the last node and raising the feature level,
                            or "never"; nodes can be downgraded until it is raised [1h]
  --slow TIME               log requests that take at least this long; 0 disables [500ms]
  --secret-file FILE        shared secret that authenticates peer connections
  --second-secret-file FILE another valid secret, for a rotation; may be absent or empty. Both files
                            are reloaded on change

Security (see docs/reference/security.md; optional if the node listens only on loopback)
  --token-file FILE         bearer tokens that clients must present; reloaded on change
  --cert FILE --key FILE    TLS certificate and key for HTTP and Redis clients; reloaded on change
  --ca FILE                 CA to trust for mutual TLS between nodes; requires --cert
  --allow-host NAME         additional host name that clients may use for this node; repeatable
  --cors-origin ORIGIN      allow cross-origin browser requests from this origin; repeatable
  --insecure                allow non-loopback addresses without tokens, a peer secret or TLS

Limits and behaviour (sizes are in bytes, or like 512M or 1GiB in powers of 1,024)
  --value-size-max SIZE     maximum value size [${VALUE_SIZE_BYTES_MAX_DEFAULT}]
  --memory-max SIZE         memory use at which writes that store values fail with 503
                            memory-full; at least 128MiB. The process
                            may retain about 25% more as freed memory [70% of cgroup or RAM with
                            --allow-sys=systemMemoryInfo, otherwise unlimited]
  --tiering                 move the oldest values to disk as memory use nears --memory-max, so
                            that the node can hold more data than memory; keys stay in memory
  --compression KIND        value compression: zstd or off [zstd]
  --compression-threshold N compress values of at least N bytes [${COMPRESSION_THRESHOLD_BYTES}]
  --compression-level N     zstd level from 1 to 19; higher is smaller and slower [1]
  --snapshot-log-bytes N    least log growth between a partition's snapshots [${SNAPSHOT_LOG_BYTES}]
  --request-timeout TIME    default request timeout [5s]
  --log-level LEVEL         debug, info, warn or error [info]
  --lifeline stdin          stop when standard input closes
  --watchdog SOCKET         send systemd watchdog keep-alives to SOCKET; requires --unstable-net
  --dial-override LIST      connect to peers through other addresses, such as proxies:
                            n2=HOST:PORT,… Identify a peer by its name in --initial or by its
                            peer address
  --version                 print the version
  --help                    print this help

Exit codes
  0   stopped normally
  64  invalid options
  69  a listen address is in use or unavailable
  70  stopped because continuing was unsafe; restart the node
  73  the data directory is locked or unusable
  78  a restart will not help, for example because the node was removed from its cluster; see the log
`;
