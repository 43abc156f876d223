"""Serves the arrivals of python_part.ts with redis-py at its defaults, on a pool of threads.

Each line of the input is the number of an arrival. Each line of the output is [number, error].
"""

import json
import random
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import redis

client = redis.Redis("127.0.0.1", int(sys.argv[1]))
output = threading.Lock()


def show_feed(choices: random.Random) -> None:
    """Reads many posts in one pipeline, and then stores one in a transaction."""
    reads = client.pipeline(transaction=False)
    for _ in range(50):
        reads.get(f"post:{choices.randrange(200)}")
    reads.execute()
    writes = client.pipeline()
    writes.set(f"post:{choices.randrange(200)}", choices.randbytes(500).hex(), ex=600)
    writes.hincrby(f"author:{choices.randrange(1000)}", "posts")
    writes.execute()


def serve(number: int) -> None:
    error = None
    try:
        show_feed(random.Random(number))
    except Exception as cause:
        error = repr(cause)
    with output:
        print(json.dumps([number, error]), flush=True)


with ThreadPoolExecutor(8) as pool:
    for line in sys.stdin:
        pool.submit(serve, int(line))
