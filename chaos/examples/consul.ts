// Consul's KV store as a system under test. It needs `consul` on the PATH:
//
//     deno task chaos --system chaos/examples/consul.ts
//
// Reads use Consul's default mode, which can be stale. `--set read=consistent` selects strong reads.

import type { SystemModule } from "../system_module.ts";

/** Keeps the agent off the network and off fixed ports, and makes its elections fast. */
const CONFIGURATION = "disable_update_check=true disable_anonymous_signature=true " +
  "ports{dns=-1 serf_wan=-1 grpc=-1} performance{raft_multiplier=1}";

export default {
  advertisesAddresses: true,
  ports: ["rpc", "serf"],

  command: ({ name, host, port, ports, dataDir, members }) => [
    ...["consul", "agent", "-server", `-node=${name}`, `-data-dir=${dataDir}`],
    ...[`-bind=${host}`, `-client=${host}`, `-http-port=${port}`],
    ...[`-server-port=${ports.rpc}`, `-serf-lan-port=${ports.serf}`],
    ...[`-bootstrap-expect=${members.length}`, "-retry-interval=1s", `-hcl=${CONFIGURATION}`],
    ...members.map(({ addresses }) => `-retry-join=${addresses.serf}`),
  ],

  connect({ host, port, members, settings }) {
    const call = async (path: string, init?: RequestInit) => {
      const response = await fetch(`http://${host}:${port}/v1/${path}`, init);
      const text = await response.text();
      if (!response.ok && response.status !== 404) throw new Error(text);
      return response.ok ? text : null;
    };
    return {
      get: (key) => call(`kv/${key}?raw&${settings?.read ?? ""}`),
      put: (key, body) => call(`kv/${key}`, { method: "PUT", body }),
      async leader() {
        const address = JSON.parse(await call("status/leader") ?? "null");
        return members.find(({ addresses }) => addresses.rpc === address)?.name;
      },
    };
  },
} satisfies SystemModule;
