// etcd as a system under test. Clients use its JSON gateway. Each member advertises one peer
// address, so the proxy identifies the dialling member by the `X-PeerURLs` request header.

import type { PartitionStatus } from "../../types.ts";
import type { NodeLocation } from "../network_layout.ts";
import { FILLER_KEY } from "../snapshots.ts";
import { callEtcd, ETCD_FAULTS, listMembers } from "./etcd_faults.ts";
import { type ExternalSystem, findProgram } from "./external_system.ts";

const CLUSTER_TOKEN = "chaos";
const ASK_TIMEOUT_MS = 2000;
const SNAPSHOT_COUNT = 100;
/** Number of entries that etcd keeps before a snapshot. Version 3.4 has no flag for it. */
const CATCH_UP_ENTRIES = 5000;

/** Names by member ID. A member that replaces another has its name, but a new ID. */
type MemberNames = Map<string, string>;

async function status(
  { http }: NodeLocation,
  memberNames: MemberNames,
): Promise<readonly PartitionStatus[]> {
  const { leader, raftTerm } = await callEtcd<{ leader?: string; raftTerm?: string }>(
    http,
    "maintenance/status",
    {},
    ASK_TIMEOUT_MS,
  );
  if (leader !== undefined && !memberNames.has(leader)) {
    for (const { ID, name } of await listMembers(http, ASK_TIMEOUT_MS)) {
      if (name !== undefined) memberNames.set(ID, name);
    }
  }
  return [{ partition: "1", term: Number(raftTerm ?? 0), leader: memberNames.get(leader ?? "") }];
}

export const etcd: ExternalSystem = {
  name: "etcd",
  features: ["kv", "conditions", "txn", "ttl", "watch"],
  // etcd TTLs are in seconds and at least 1.5 election timeouts.
  leases: { ttlMs: [2000, 3000], lateMs: 5000, isRenewedByElections: true },
  obstacle: () =>
    findProgram(["etcd"]) === undefined ? "needs etcd (apt-get install etcd-server)" : undefined,
  suffers: ["space"],
  links: { dialler: { header: "x-peerurls", valueOf: (peer) => `http://${peer}` } },
  faults: ETCD_FAULTS,
  snapshots: {
    flags: [`--snapshot-count=${SNAPSHOT_COUNT}`],
    writes: CATCH_UP_ENTRIES + 2 * SNAPSHOT_COUNT,
    write: ({ http }) => callEtcd(http, "kv/put", { key: btoa(FILLER_KEY) }).then(() => true),
    async countReceived({ http }) {
      const signal = AbortSignal.timeout(ASK_TIMEOUT_MS);
      const metrics = await (await fetch(`http://${http}/metrics`, { signal })).text();
      return [...metrics.matchAll(/^etcd_network_snapshot_receive_success\S* (\d+)/gm)]
        .reduce((sum, [, count]) => sum + Number(count), 0);
    },
  },
  async transfer({ http }, successor) {
    const member = (await listMembers(http)).find(({ name }) => name === successor.name);
    await callEtcd(http, "maintenance/transfer-leadership", { targetID: member?.ID });
  },
  nodes: (_, { settings = {} }) => {
    const memberNames: MemberNames = new Map();
    return {
      store: "etcd",
      command: ({ name, http, peer, peerListen, dataDir }, { locations }) => ({
        program: "etcd",
        args: [
          ...["--name", name, "--data-dir", dataDir, "--initial-cluster-token", CLUSTER_TOKEN],
          ...[
            "--listen-client-urls",
            `http://${http}`,
            "--advertise-client-urls",
            `http://${http}`,
          ],
          ...["--listen-peer-urls", `http://${peerListen}`],
          ...["--initial-advertise-peer-urls", `http://${peer}`],
          "--initial-cluster",
          locations.map((place) => `${place.name}=http://${place.peer}`).join(","),
          ...["--logger", "zap", "--log-level", "warn", "--log-outputs", "stderr"],
          ...Object.entries(settings).map(([name, value]) => `--${name}=${value}`),
        ],
      }),
      status: (place) => status(place, memberNames),
      async versions(run) {
        const said = await run({ program: "etcd", args: ["--version"] });
        return {
          etcd: /etcd Version: (\S+)/.exec(said)?.[1] ?? "unknown",
          deno: Deno.version.deno,
        };
      },
    };
  },
};
