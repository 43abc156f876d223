// MariaDB Galera Cluster as a system under test. It needs root, `mariadbd` on the PATH, Galera's
// library and `rsync`:
//
//     deno task chaos --system chaos/examples/galera.ts
//
// Each `--set NAME=VALUE` becomes a flag of the server.

// deno-lint-ignore-file no-import-prefix -- the file must work when it is copied elsewhere
import mysql from "npm:mysql2@3.27.0/promise";
import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import type { NodeInfo, SystemModule } from "../system_module.ts";

/** Galera's state transfer with rsync fails as root. */
const USER = "nobody";
const DEADLOCK = 1213;
const UPSERT = "INSERT INTO kv VALUES (?, ?) ON DUPLICATE KEY UPDATE v = ";
const SQL = {
  get: "SELECT v FROM kv WHERE k = ?",
  put: `${UPSERT}VALUES(v)`,
  append: `${UPSERT}CONCAT(v, VALUES(v))`,
};
const SCHEMA = "CREATE DATABASE IF NOT EXISTS chaos; " +
  "CREATE TABLE IF NOT EXISTS chaos.kv (k VARBINARY(200) PRIMARY KEY, v MEDIUMTEXT)";

/** Recovers the node's position from InnoDB and then starts the server, as `galera_recovery` does. */
const RECOVER_AND_START =
  `position=$("$@" --wsrep-recover 2>&1 | sed -n 's/.*Recovered position: //p')
  exec "$@" \${position:+--wsrep-start-position=$position}`;

function listServerArguments(
  { host, port, ports, dataDir, members, settings }: NodeInfo,
): string[] {
  const flags = {
    datadir: dataDir,
    user: USER,
    bind_address: host,
    port,
    socket: `@galera-${port}`,
    innodb_log_file_size: "8M",
    innodb_autoinc_lock_mode: 2,
    binlog_format: "row",
    wsrep_on: "ON",
    wsrep_provider: "/usr/lib/galera/libgalera_smm.so",
    wsrep_cluster_address: `gcomm://${members.map(({ addresses }) => addresses.group)}`,
    wsrep_node_address: `${host}:${ports.group}`,
    wsrep_sst_receive_address: `${host}:${ports.sst}`,
    wsrep_provider_options: `gmcast.listen_addr=tcp://${host}:${ports.group};` +
      `ist.recv_addr=${host}:${ports.ist};ist.recv_bind=${host};gcache.size=8M`,
    ...settings,
  };
  return [
    ...["--no-defaults", "--skip-grant-tables", "--skip-name-resolve"],
    ...Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`),
  ];
}

function readValue([rows]: [unknown, unknown]): string | undefined {
  return (rows as { v?: string }[])[0]?.v;
}

export default {
  interfaces: ["setup", "runTransaction"],
  advertisesAddresses: true,
  ports: ["group", "ist", "sst"],

  /** Creates the node's database. The first node founds the cluster, but only in its first start. */
  command(node) {
    const args = listServerArguments(node);
    mkdirSync(`${node.dataDir}/mysql`);
    execFileSync("chown", ["-R", USER, node.dataDir]);
    execFileSync("mariadbd", [...args, "--bootstrap", "--wsrep-on=OFF"], { input: "" });
    return ["mariadbd", ...args, ...node.name === "n1" ? ["--wsrep-new-cluster"] : []];
  },

  restartCommand: (
    node,
  ) => ["sh", "-c", RECOVER_AND_START, "sh", "mariadbd", ...listServerArguments(node)],

  async setup({ host, port }) {
    const db = await mysql.createConnection({ host, port, multipleStatements: true });
    await db.query(SCHEMA).finally(() => db.destroy());
  },

  connect({ host, port }) {
    const pool = mysql.createPool({ host, port, database: "chaos" });
    return {
      get: async (key) => readValue(await pool.query(SQL.get, [key])),
      put: (key, value) => pool.query(SQL.put, [key, value]),
      async runTransaction(steps, log) {
        const db = await pool.getConnection();
        const run = async (sql: string) => {
          log(sql);
          return readValue(await db.query(sql));
        };
        try {
          await run("START TRANSACTION");
          const results = [];
          for (const step of steps) {
            const values = step.op === "get" ? [step.key] : [step.key, step.value];
            results.push(await run(mysql.format(SQL[step.op], values)));
          }
          await run("COMMIT");
          return results;
        } catch (error) {
          await run("ROLLBACK").catch(() => db.destroy());
          const { errno, code } = Object(error);
          if (errno === DEADLOCK) return { aborted: code };
          throw error;
        } finally {
          db.release();
        }
      },
      close: () => pool.end(),
    };
  },
} satisfies SystemModule;
