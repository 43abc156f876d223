// etcd as a system under test. Clients use its JSON gateway. Each member advertises one peer
// address, so the proxy identifies the dialling member by the `X-PeerURLs` request header.

import type { PartitionStatus } from "../../types.ts";
import type { NodeLocation } from "../network_layout.ts";
import { callEtcd, ETCD_FAULTS, listMembers } from "./etcd_faults.ts";
import { type ExternalSystem, findProgram } from "./external_system.ts";

const CLUSTER_TOKEN = "chaos";
const ASK_TIMEOUT_MS = 2000;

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
