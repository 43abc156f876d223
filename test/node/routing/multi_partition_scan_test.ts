// Tests of multi-partition scans: one request per node, and the same records despite leader
// changes, older nodes and locks.

import { assert, assertEquals } from "@std/assert";
import { PartitionLoad } from "../../../src/node/serving/partition_load.ts";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { ScanMerge } from "../../../src/http/scan/scan_merge.ts";
import { openRequest } from "../../../src/node/peer/peer_codec.ts";
import {
  encodeMultiPageResponse,
  encodePageResponse,
  readMultiPageRequest,
} from "../../../src/node/peer/page_codec.ts";
import {
  groupByLeader,
  type MultiPartitionScanDeps,
  readHere,
  scanPages,
} from "../../../src/node/routing/multi_partition_scan.ts";
import { INDEX_ONLY_QUERY, pageAfter, type PageQuery, txnLimits } from "../../../src/store/mod.ts";
import { ValueReadError } from "../../../src/values/mod.ts";
import { failure } from "../../../src/node/api/errors.ts";
import { scale } from "../../support/scale.ts";
import { NO_COLD_VALUES } from "../no_cold_values.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { Driver, put, testSeed } from "../../store/support.ts";
import { createStub, flush, LOST, OVERLOADED, peek, repeat, responded } from "../doubles.ts";

import type { HostedData } from "../../../src/node/hosting/hosted_replica.ts";
import type { RemainingRange } from "../../../src/node/service.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const OPTIONS = { forward: "forward", timeoutMs: 1000 } as const;
const ALL: PageQuery = {
  start: "",
  end: undefined,
  reverse: false,
  want: "records",
  limit: 1000,
  sizeBytesMax: 1e6,
};

/** A set of partitions and the nodes that lead them. Node 0 runs the scan. */
class Rig {
  readonly drivers: Driver[];
  /** The leader's node, by partition. */
  readonly leaders: number[];
  /** Stale entries in node 0's leader cache. */
  readonly believed = new Map<number, number>();
  /** The partitions of each request sent to another node. */
  readonly requests: (readonly number[])[] = [];
  /** Number of records received from other nodes. */
  received = 0;

  constructor(partitions: number, nodes: number) {
    this.drivers = Array.from({ length: partitions }, () => new Driver(NEWEST_LEVEL));
    this.leaders = this.drivers.map((_, i) => i % nodes);
  }

  #ledBy(node: number): (partition: number) => HostedData | undefined {
    return (partition) => {
      const { store, index, timeMs } = this.drivers[partition];
      const isLed = this.leaders[partition] === node;
      const reads = { confirmPage: (_query, _deadlineMs, done) => done(isLed), pacePage() {} };
      const replica = { serving: true };
      return {
        partition,
        replica,
        data: {
          store,
          appliedIndex: index,
          estimatedTimeMs: timeMs,
          load: new PartitionLoad(),
          reads,
        },
      } as unknown as HostedData;
    };
  }

  parts(): MultiPartitionScanDeps {
    return {
      clock: { monotonicMs: () => 0 } as MultiPartitionScanDeps["clock"],
      hosted: this.#ledBy(0),
      values: NO_COLD_VALUES,
      staleReads: { within: () => undefined },
      topology: { map: { members: [] } },
      leaders: {
        route: (partition) => {
          const leader = this.believed.get(partition) ?? this.leaders[partition];
          return leader === 0
            ? { kind: "local", partition: this.#ledBy(0)(partition)!.data }
            : { kind: "remote", nodeId: `n${leader}`, http: "x" };
        },
      },
      transport: {
        versionOf: () => NEWEST_LEVEL,
        request: async (nodeId, body) => {
          const { partitions, query } = readMultiPageRequest(openRequest(body).reader);
          this.requests.push(partitions);
          const page = await readHere(
            { hosted: this.#ledBy(Number(nodeId.slice(1))), values: NO_COLD_VALUES },
            partitions,
            query,
            0,
          );
          this.received += page?.records.length ?? 0;
          const response = page === undefined
            ? encodePageResponse({ ok: false, code: "not-leader", outcome: "none", detail: "" })
            : encodeMultiPageResponse(page);
          return { kind: "responded", body: response };
        },
      },
      router: {
        read: (_kind, partition, query) => {
          if (this.leaders[partition] !== 0) this.requests.push([partition]);
          const { store, index: appliedIndex, timeMs } = this.drivers[partition];
          // The router waits out locks, so it sees the page without them.
          const page = store.page(query, "pass");
          return Promise.resolve({ ok: true, partition, appliedIndex, timeMs, ...page });
        },
      },
    };
  }

  merge(query: PageQuery): ScanMerge {
    const partitions = this.drivers.map((_, partition) => partition);
    return new ScanMerge(
      partitions,
      query.reverse,
      ({ partitions: some, after }: RemainingRange) => {
        const rest = after === undefined ? query : pageAfter(query, after);
        return scanPages(this.parts(), some, () => rest, undefined, OPTIONS);
      },
    );
  }
}

function lockKey(driver: Driver, key: string): void {
  const then = [put(key) as never];
  driver.apply({
    kind: "prepare",
    attempt: { node: "a", boot: 1, number: 1 },
    participants: [1, 2],
    txn: { kind: "txn", compares: [], then, else: [], limits: txnLimits() },
  });
}

Deno.test("each node gets one request for all its partitions, and returns at most the page limit", async () => {
  for (const partitions of [8, 64, 300]) {
    const rig = new Rig(partitions, 3);
    for (let i = 0; i < 100; i++) rig.drivers[i % partitions].put(`k${10_000 + i}`);
    const merge = rig.merge({ ...ALL, limit: 10 });
    assertEquals(await merge.fill(), undefined);
    const taken = merge.take(10, 1e6).map(({ record }) => record.key);
    assertEquals(taken, Array.from({ length: 10 }, (_, i) => `k${10_000 + i}`));
    assertEquals([rig.requests.length, rig.received], [2, 20], `${partitions} partitions`);
    assertEquals(merge.applied.size, partitions);
  }
});

Deno.test("a scan returns every record once and in order despite leader changes, older nodes and locks", async () => {
  const seed = testSeed();
  const random = new SeededRandom(seed);
  for (let round = 0; round < scale(10, 60); round++) {
    const rig = new Rig(1 + random.int(12), 4);
    const values = new Map<string, string>();
    for (let i = random.int(200); i > 0; i--) {
      const key = `${random.int(500)}`;
      const driver = rig.drivers[Number(key) % rig.drivers.length];
      const isShort = random.int(8) === 0;
      driver.put(key, `v${i}`, isShort ? { ttlMs: 5 } : {});
      if (isShort) values.delete(key);
      else values.set(key, `v${i}`);
    }
    for (const [i, driver] of rig.drivers.entries()) {
      driver.advance(100 + i);
      if (random.int(3) === 0) lockKey(driver, `${random.int(500)}`);
    }
    const reverse = random.int(2) === 0;
    const want = random.int(3) === 0 ? "keys" : "records";
    const limit = 1 + random.int(20);
    const merge = rig.merge({ ...ALL, reverse, want, limit });
    const found: string[] = [];
    while (await merge.fill() === undefined && !merge.done) {
      for (const { record, timeMs } of merge.take(7, 1e6)) {
        found.push(record.key);
        assertEquals(record.value, want === "keys" ? "" : values.get(record.key));
        assertEquals(timeMs, 100 + Number(record.key) % rig.drivers.length);
      }
      // A leader changes, and node 0's cache may be stale.
      const moved = random.int(rig.drivers.length);
      if (random.int(2) === 0) rig.believed.set(moved, rig.leaders[moved]);
      else rig.believed.delete(moved);
      rig.leaders[moved] = random.int(4);
    }
    const sorted = [...values.keys()].sort();
    assertEquals(found, reverse ? sorted.reverse() : sorted, `seed ${seed}, round ${round}`);
  }
});

Deno.test("a partition whose leader changed or whose first key is locked is read individually", async () => {
  const rig = new Rig(9, 3);
  for (const [i, driver] of rig.drivers.entries()) driver.put(`k${i}`);
  rig.believed.set(4, 1);
  rig.leaders[4] = 2;
  lockKey(rig.drivers[5], "a");
  const { pages, failures } = await scanPages(
    rig.parts(),
    rig.drivers.keys().toArray(),
    () => ALL,
    undefined,
    OPTIONS,
  );
  assertEquals(failures.size, 0);
  assertEquals(rig.requests, [[1, 4, 7], [2, 5, 8], [4], [5]]);
  const keys = pages.flatMap(({ records }) => records.map(({ key }) => key));
  assertEquals(keys.sort(), rig.drivers.map((_, i) => `k${i}`));
});

Deno.test("a count resumes after each page in the remaining partitions", async () => {
  const rig = new Rig(6, 2);
  for (let i = 0; i < 60; i++) rig.drivers[i % 6].put(`k${i}`);
  const query = { ...ALL, want: "count", limit: 7 } as const;
  let count = 0;
  let rounds = 0;
  let wanted: RemainingRange[] = [{ partitions: rig.drivers.keys().toArray() }];
  for (; wanted.length > 0; rounds++) {
    const responses = await Promise.all(wanted.map(({ partitions, after }) => {
      const rest = after === undefined ? query : pageAfter(query, after);
      return scanPages(rig.parts(), partitions, () => rest, undefined, OPTIONS);
    }));
    const pages = responses.flatMap(({ pages }) => pages);
    count += pages.reduce((sum, page) => sum + page.count, 0);
    wanted = pages.flatMap(({ rest }) => rest);
  }
  assertEquals(count, 60);
  assert(rounds > 1);
});

/** Creates local replicas of partitions 1 and 2, with one key each. */
function createReplicas() {
  const replicas = new Map([1, 2].map((partition) => {
    const driver = new Driver(NEWEST_LEVEL);
    driver.put(`k${partition}`);
    const reads = { pacePage() {}, confirmPage: (_query, _deadlineMs, done) => done(true) };
    const data = { store: driver.store, appliedIndex: 1, load: new PartitionLoad(), reads };
    const replica = { serving: true };
    return [partition, { partition, driver, replica, data }];
  }));
  return { replicas, hosted: (partition) => replicas.get(partition), values: NO_COLD_VALUES };
}

const listParts = (page) => page?.parts.map(({ partition }) => partition);

Deno.test("a local page omits partitions that are absent or do not serve, and counts its load", async () => {
  const deps = createReplicas();
  deps.hosted(2).replica.serving = false;
  assertEquals(listParts(await peek(readHere(deps, [3, 2, 1], ALL, 0))), [1]);
  await readHere(deps, [1], INDEX_ONLY_QUERY, 0);
  const { reads, readBytes } = deps.hosted(1).data.load.counts;
  assertEquals([reads, readBytes], [1, 3], "a probe of the applied index is no load");
});

Deno.test("a local page omits a state that went back during a fetch, and ends if that fails", async () => {
  const deps = createReplicas();
  deps.values = { read: (read) => (deps.hosted(1).data.appliedIndex--, Promise.resolve(read())) };
  assertEquals(listParts(await peek(readHere(deps, [1, 2], ALL, 0))), [2]);
  deps.values = { read: () => Promise.reject(new ValueReadError("timeout", "late")) };
  assertEquals(await peek(readHere(deps, [1, 2], ALL, 0)), undefined);
});

Deno.test("partitions are grouped only under a known leader with a link", () => {
  const remote = (nodeId, http?) => ({ kind: "remote", nodeId, http });
  const routes = [{ kind: "local" }, { kind: "unknown" }, remote("via"), remote("unlinked", "x")];
  routes.push(remote("b", "x"));
  const deps = {
    leaders: { route: (partition) => routes[partition >> 1] ?? remote("single", "x") },
    transport: { versionOf: (id) => id === "unlinked" ? undefined : NEWEST_LEVEL },
  };
  const expected = new Map([[undefined, [0, 1]], ["b", [8, 9]]]);
  assertEquals(groupByLeader(deps, repeat(11, (i) => i)), expected);
});

function startScan(local, partitions, query, boundsOf?) {
  const read = createStub((_, partition) => partition);
  const request = createStub((to) => to);
  const deps = {
    ...local,
    clock: new VirtualClock(),
    router: { read },
    transport: { request },
    leaders: { route: () => ({ kind: "unknown" }) },
    staleReads: { within: ({ partition }) => partition === 1 ? {} : undefined },
    topology: { map: { members: [{ nodeId: "b" }] } },
  };
  return { read, request, scanned: scanPages(deps, partitions, () => query, boundsOf, OPTIONS) };
}

Deno.test("a stale scan reads fresh replicas past their locks, and the rest at their leaders", async () => {
  const local = createReplicas();
  lockKey(local.hosted(1).driver, "k1");
  const { read, scanned } = startScan(local, [1, 2, 3], ALL, () => ({}));
  await flush();
  assertEquals(read.open(), [2, 3]);
  await read.answer(OVERLOADED, LOST);
  const { pages, failures } = await peek(scanned);
  assertEquals([pages.map(listParts), failures], [[[1]], new Map([[2, OVERLOADED], [3, LOST]])]);
});

Deno.test("views that their leaders lack are collected from this node and the members", async () => {
  const gone = failure("history-gone", "none", "gone");
  const local = createReplicas();
  const { data } = local.hosted(1);
  data.reads = {
    pacePage() {},
    pinnedView: () => ({ store: data.store, appliedIndex: 1, timeMs: 0 }),
  };
  const { read, request, scanned } = startScan(local, [1, 3, 4], { ...ALL, snapshotId: "s" });
  await read.answer(gone, gone, gone);
  const parts = [{ partition: 3, appliedIndex: 1, timeMs: 0 }];
  const page = { parts, records: [], positions: [], count: 0, rest: [] };
  await request.answer(responded(encodeMultiPageResponse(page)));
  const { pages, failures } = await peek(scanned);
  assertEquals([pages.map(listParts), failures], [[[1], [3]], new Map([[4, gone]])]);
});
