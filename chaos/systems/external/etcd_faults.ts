// The faults that etcd declares: its maintenance operations. They rewrite the database file or the
// membership under load, and etcd's own robustness tests have found several bugs in them.

import { sleep, until } from "../../base/sleep.ts";
import { emptyFolder } from "../../disks/files.ts";
import type { DeclaredFault, NodeInfo } from "../../system_module.ts";

const REQUEST_TIMEOUT_MS = 10_000;
/** Time for which a membership change is retried. etcd rejects one for 5 s after any reconnection. */
const CHANGE_TIMEOUT_MS = 40_000;
/** Age of the revision to which the history is compacted, so that most watchers are past it. */
const COMPACTION_LAG_MS = 1000;
const JOIN_FLAGS = ["--initial-cluster-state", "existing"];

interface Member {
  readonly ID: string;
  readonly name?: string;
  readonly peerURLs: readonly string[];
}

/** Calls etcd's JSON API. Rejects with etcd's message. */
export async function callEtcd<Result>(
  address: string,
  path: string,
  body: object = {},
  timeoutMs = REQUEST_TIMEOUT_MS,
): Promise<Result> {
  const response = await fetch(`http://${address}/v3/${path}`, {
    method: "POST",
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(timeoutMs),
  });
  const result = await response.json();
  if (!response.ok) throw new Error(result.error ?? result.message ?? `status ${response.status}`);
  return result;
}

export async function listMembers(address: string, timeoutMs?: number): Promise<readonly Member[]> {
  return (await callEtcd<{ members: Member[] }>(address, "cluster/member/list", {}, timeoutMs))
    .members;
}

function readStatus({ host, port }: NodeInfo) {
  return callEtcd<{ header: { revision: string }; dbSize: string }>(
    `${host}:${port}`,
    "maintenance/status",
  );
}

/** Repeats `change` on the other members until it returns true. It must be safe to repeat. */
async function changeMembership(
  { name, members }: NodeInfo,
  what: string,
  change: (address: string) => Promise<boolean>,
): Promise<void> {
  const others = members.filter((member) => member.name !== name);
  let [attempts, lastError] = [0, ""];
  await until(
    what,
    CHANGE_TIMEOUT_MS,
    () =>
      change(others[attempts++ % others.length]!.address).catch((cause) => {
        lastError = cause.message;
        return false;
      }),
  ).catch((cause) => Promise.reject(new Error(`${cause.message} (${lastError})`)));
}

/** The member that each node was before its replacement, by the node's client address. */
const replaced = new Map<string, Member>();

export const ETCD_FAULTS: Readonly<Record<string, DeclaredFault>> = {
  compact: {
    async inject(node) {
      const { revision } = (await readStatus(node)).header;
      await sleep(COMPACTION_LAG_MS);
      await callEtcd(`${node.host}:${node.port}`, "kv/compaction", { revision, physical: true });
      return `compacted to revision ${revision}`;
    },
  },

  defragment: {
    async inject(node) {
      const before = await readStatus(node);
      await callEtcd(`${node.host}:${node.port}`, "maintenance/defragment");
      return `the database went from ${before.dbSize} to ${(await readStatus(node)).dbSize} bytes`;
    },
  },

  // The procedure of etcd's manual: remove the member, add its successor, and start that empty.
  "replace-member": {
    async inject({ name, host, port, members }) {
      const member = (await listMembers(`${host}:${port}`)).find((one) => one.name === name);
      if (member === undefined || members.length < 3) return false;
      replaced.set(`${host}:${port}`, member);
      return `member ${BigInt(member.ID).toString(16)} was replaced`;
    },
    async whileStopped(node) {
      const { ID, peerURLs } = replaced.get(`${node.host}:${node.port}`)!;
      await changeMembership(node, `${node.name} is removed`, async (address) => {
        if ((await listMembers(address)).every((one) => one.ID !== ID)) return true;
        return await callEtcd(address, "cluster/member/remove", { ID }).then(() => true);
      });
      emptyFolder(node.dataDir);
      await changeMembership(node, `the successor of ${node.name} is added`, async (address) => {
        const isSuccessor = (one: Member) => one.ID !== ID && one.peerURLs[0] === peerURLs[0];
        if ((await listMembers(address)).some(isSuccessor)) return true;
        return await callEtcd(address, "cluster/member/add", { peerURLs }).then(() => true);
      });
      // A successor exits if the member that it asks does not know it yet.
      for (const { name, address } of node.members) {
        if (name === node.name) continue;
        await until(`${name} knows the successor`, CHANGE_TIMEOUT_MS, async () => {
          const known = await listMembers(address).catch(() => []);
          return known.some((one) => one.ID !== ID && one.peerURLs[0] === peerURLs[0]);
        });
      }
      return JOIN_FLAGS;
    },
    heal: ({ name, host, port }) =>
      until(
        `the successor of ${name} serves`,
        CHANGE_TIMEOUT_MS,
        () => callEtcd(`${host}:${port}`, "kv/range", { key: "AA==" }).catch(() => false),
      ),
  },
};
