"""A redis-py client in Sentinel mode, which sentinel_long_test.ts drives.

The arguments are the ports of the nodes. For each line of input, the client adds that line to a
set, and prints the size of the set and the port of the node that answered.
"""

import sys

from redis.backoff import ConstantBackoff
from redis.exceptions import ConnectionError, TimeoutError
from redis.retry import Retry
from redis.sentinel import Sentinel

nodes = [("127.0.0.1", int(port)) for port in sys.argv[1:]]
sentinel = Sentinel(nodes, min_other_sentinels=2, socket_timeout=2)
client = sentinel.master_for(
    "mymaster",
    retry=Retry(ConstantBackoff(0.1), 300),
    retry_on_error=[ConnectionError, TimeoutError],
)
for line in sys.stdin:
    client.sadd("python", line)
    print(client.scard("python"), client.info("server")["tcp_port"], flush=True)
