# An RQ job that enqueues its successor, so that its queue keeps its length.
#
#   python3 rq_job.py QUEUE COUNT     enqueues COUNT jobs
#   rq worker QUEUE                   prints "done" for each job

import os
import sys

from redis import Redis
from rq import Queue, get_current_job


def chain(data):
    job = get_current_job()
    Queue(job.origin, connection=job.connection).enqueue("rq_job.chain", data)
    print("done", flush=True)


if __name__ == "__main__":
    queue = Queue(sys.argv[1], connection=Redis.from_url(os.environ["REDIS_URL"]))
    for left in range(int(sys.argv[2]), 0, -500):
        jobs = [Queue.prepare_data("rq_job.chain", ["v" * 128]) for _ in range(min(left, 500))]
        queue.enqueue_many(jobs)
