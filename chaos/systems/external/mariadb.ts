// MariaDB with InnoDB as a system under test, written as a system module. It also serves as the
// example for SQL databases. `--consistency` selects the isolation level, and each `--set` becomes
// a flag of the server.

import mysql from "mysql2/promise";
import type { LogStatement, NativeStep, NodeInfo, SystemModule } from "../../system_module.ts";

/** The weakest level that is meant to provide a model. Any other model gets SERIALIZABLE. */
const LEVELS: readonly (readonly [models: RegExp, level: string])[] = [
  [/read-uncommitted$|^PL-1$/, "READ-UNCOMMITTED"],
  [/read-committed$|^PL-2$/, "READ-COMMITTED"],
  [/snapshot-isolation$|^(repeatable-read|PL-SI|PL-2\.99)$/, "REPEATABLE-READ"],
];
/** Errors of an ordinary abort: a changed row, a lock timeout and a deadlock. */
const ABORT_CODES = [1020, 1205, 1213];
const CONNECTIONS_MAX = 40;

const UPSERT = "INSERT INTO kv VALUES (?, ?) ON DUPLICATE KEY UPDATE v = ";
const STATEMENTS = {
  get: "SELECT v FROM kv WHERE k = ?",
  put: `${UPSERT}VALUES(v)`,
  append: `${UPSERT}CONCAT(v, VALUES(v))`,
  increment: `${UPSERT}CAST(v AS SIGNED) + CAST(VALUES(v) AS SIGNED)`,
};

function command({ host, port, dataDir, consistency = "", settings }: NodeInfo): string[] {
  const flags = {
    datadir: dataDir,
    tmpdir: dataDir,
    bind_address: host,
    port,
    // The path of a socket in `dataDir` could exceed the kernel's limit.
    socket: `@chaos-mariadb-${port}`,
    innodb_log_file_size: "8M",
    innodb_lock_wait_timeout: 1,
    transaction_isolation: LEVELS.find(([models]) => models.test(consistency))?.[1] ??
      "SERIALIZABLE",
    // The server needs this to run as root, and ignores it otherwise.
    user: "root",
    ...settings,
  };
  // InnoDB survives a crash only after its first clean shutdown, which `--bootstrap` provides.
  const script = 'PATH="$PATH:/usr/sbin"; ' +
    '[ -e "$0/ibdata1" ] || "$@" --bootstrap </dev/null; exec "$@"';
  // Without accounts, the server needs no system tables.
  return [
    ...["sh", "-c", script, dataDir],
    ...["mariadbd", "--no-defaults", "--skip-grant-tables", "--skip-name-resolve"],
    ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`),
  ];
}

async function setup({ host, port }: NodeInfo): Promise<void> {
  const connection = await mysql.createConnection({ host, port });
  try {
    await connection.query("CREATE DATABASE IF NOT EXISTS chaos CHARACTER SET utf8mb4");
    await connection.query(
      "CREATE TABLE IF NOT EXISTS chaos.kv (k VARBINARY(200) PRIMARY KEY, v MEDIUMTEXT)",
    );
  } finally {
    connection.destroy();
  }
}

async function connect({ host, port }: NodeInfo) {
  const pool = mysql.createPool({
    host,
    port,
    database: "chaos",
    connectionLimit: CONNECTIONS_MAX,
  });
  const markNotApplied = (cause: unknown) => Object.assign(Object(cause), { notApplied: true });
  const acquire = () =>
    pool.getConnection().catch((cause) => Promise.reject(markNotApplied(cause)));
  const execute = async (db: mysql.PoolConnection, statement: string) => {
    const [rows] = await db.query<mysql.RowDataPacket[]>(statement);
    return rows[0]?.v as string | undefined;
  };
  const autocommit = async (statement: string, ...values: string[]) => {
    const db = await acquire();
    return await execute(db, mysql.format(statement, values)).finally(() => db.release());
  };
  const level = await autocommit("SELECT @@tx_isolation AS v").catch(async (cause) => {
    await pool.end().catch(() => {});
    throw cause;
  });

  async function runTransaction(steps: readonly NativeStep[], log: LogStatement) {
    const db = await acquire();
    const run = (statement: string) => (log(statement), execute(db, statement));
    let isCommitting = false;
    try {
      await run(`START TRANSACTION /* ${level} */`);
      const results = [];
      for (const step of steps) {
        const values = step.op === "get" ? [step.key] : [step.key, step.value];
        results.push(await run(mysql.format(STATEMENTS[step.op], values)));
      }
      isCommitting = true;
      await run("COMMIT");
      return results;
    } catch (cause) {
      // A connection with an open transaction must not return to the pool.
      await run("ROLLBACK").catch(() => db.destroy());
      if (isCommitting) throw cause;
      const { errno, code } = Object(cause);
      if (ABORT_CODES.includes(errno)) return { aborted: String(code) };
      throw markNotApplied(cause);
    } finally {
      db.release();
    }
  }

  return {
    get: (key: string) => autocommit(STATEMENTS.get, key),
    put: (key: string, value: string) => autocommit(STATEMENTS.put, key, value),
    increment: (key: string, by: number) => autocommit(STATEMENTS.increment, key, `${by}`),
    runTransaction,
    close: () => pool.end(),
  };
}

export default {
  interfaces: ["setup", "runTransaction"],
  command,
  setup,
  connect,
} satisfies SystemModule;
