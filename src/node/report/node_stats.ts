// Samples the gauges of a node's metrics from its components.

import type { Platform } from "../../platform/ports.ts";
import type { Wal } from "../../wal/mod.ts";
import type { MemberHealth } from "../cluster/health/member_health.ts";
import { PONTOON_VERSION } from "../config.ts";
import type { MemoryGuard } from "../pressure/memory_guard.ts";
import type { NodeStats } from "../metrics.ts";
import type { AdmissionGate } from "../admission/gate.ts";
import type { NodeDeps } from "../routing/node_deps.ts";
import type { Router } from "../routing/router.ts";
import { measureDiskFill } from "./room.ts";
import { sampleTiering } from "./tiering_stats.ts";

export interface StatsDeps extends NodeDeps {
  readonly platform: Platform;
  readonly wal: Wal;
  readonly memory: MemoryGuard;
  readonly router: Router;
  readonly memberHealth: MemberHealth;
  readonly admission: AdmissionGate;
}

export function sampleStats(deps: StatsDeps): NodeStats {
  const { hosting, memory, platform, router, topology, transport, wal } = deps;
  return {
    load: hosting.load.counts,
    requestsInFlight: router.inFlight,
    requestsWaiting: deps.admission.waitingCount,
    logBytes: wal.sizeBytes + wal.retainedBytes,
    diskFreeBytes: platform.disk.freeBytes(),
    diskFill: measureDiskFill(hosting, wal),
    diskLow: wal.diskLow,
    version: PONTOON_VERSION,
    damagedReplicas: [...hosting.all()]
      .filter(({ kind }) => kind === "damaged").length,
    memoryBytes: platform.process.memoryBytes?.(),
    memory: memory.state,
    memoryUse: memory.describeUse(),
    tiering: sampleTiering(hosting),
    heapBytes: platform.process.heapBytes?.(),
    cpuSeconds: platform.process.cpuSeconds?.(),
    certificateEndsMs: platform.http.tls?.endsMs,
    isCertificateRejected: platform.http.tls?.isRejected,
    partitions: [...hosting.all()].flatMap((hosted) =>
      hosted.kind !== "data" ? [] : [{
        partition: hosted.partition,
        ...hosted.data.store.stats(),
        load: hosted.data.load.counts,
        dataBytes: hosted.data.store.dataBytes,
        ...hosted.data.store.expiryCounts,
        evictedKeys: hosted.data.store.evictedKeys,
        wallOffsetMs: hosted.data.store.wallOffsetMs,
        lockedMs: hosted.replica.isLeader ? hosted.data.lockedMs : 0,
        proposals: hosted.replica.pendingProposals,
        reads: hosted.replica.pendingReads,
      }]
    ),
    links: transport.status().filter(({ nodeId }) => !deps.memberHealth.isReplaced(nodeId)).map((
      link,
    ) => ({
      ...link,
      to: topology.member(link.nodeId)?.name ?? link.nodeId,
      up: link.outboundUp,
    })),
  };
}
