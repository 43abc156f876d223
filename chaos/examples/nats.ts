// NATS JetStream KV as a system under test. It needs `nats-server` on the PATH:
//
//     deno task chaos --system chaos/examples/nats.ts

// deno-lint-ignore-file no-import-prefix -- the file must work when it is copied elsewhere
import { Kvm } from "npm:@nats-io/kv@3.4.0";
import { connect } from "npm:@nats-io/transport-node@3.4.0";
import type { SystemModule } from "../system_module.ts";

/** JetStream's error code for a wrong expected revision. */
const WRONG_LAST_SEQUENCE = 10071;

export default {
  ports: ["cluster", "unused"],

  command: ({ name, host, port, ports, dataDir, peers }) => [
    ...["nats-server", "--name", name, "--addr", host, "--port", `${port}`],
    ...["--jetstream", "--store_dir", dataDir],
    ...["--cluster_name", "chaos", "--cluster", `nats://${host}:${ports.cluster}`],
    ...["--routes", peers.map(({ addresses }) => `nats://${addresses.cluster}`).join()],
    // Servers also dial the addresses that they learn from each other, which would bypass faults.
    ...["--cluster_advertise", `${host}:${ports.unused}`],
  ],

  async connect({ host, port, peers }) {
    const nats = await connect({ servers: `${host}:${port}`, reconnect: false, timeout: 1000 });
    const kv = await new Kvm(nats).create("chaos", { replicas: peers.length + 1, timeout: 2000 })
      .catch(async (error) => {
        await nats.close();
        throw error;
      });
    return {
      async get(key) {
        const entry = await kv.get(key);
        return entry && { value: entry.string(), revision: entry.revision };
      },
      put: (key, value) => kv.put(key, value),
      cas: (key, value, revision) =>
        kv.update(key, value, revision).catch((error) => {
          if (error.code === WRONG_LAST_SEQUENCE) return false;
          throw error;
        }),
      leader: async () => (await kv.status()).streamInfo.cluster?.leader,
      close: () => nats.close(),
    };
  },
} satisfies SystemModule;
