// Fetches the pinned upstream data of the conformance suites, and lays it out for their runners.

import { copyFileSync, existsSync, mkdirSync, readdirSync, rmSync } from "node:fs";
import { run } from "../support/run.ts";

export interface Source {
  readonly url: string;
  readonly commit: string;
}

export type Sources = Readonly<Record<"raft" | "porcupine" | "knossos", Source>>;

export const SOURCES: Sources = {
  raft: {
    url: "https://github.com/etcd-io/raft.git",
    commit: "cdfbeed3149e6dd1c7881853d8ed5993ffcd6be2",
  },
  porcupine: {
    url: "https://github.com/anishathalye/porcupine.git",
    commit: "55508eb201b314c218d7e8412c3ea4b9499a5f53",
  },
  knossos: {
    url: "https://github.com/jepsen-io/knossos.git",
    commit: "9b2c79e93c601fff49d7886963cc4fd7b61b728d",
  },
};

/** The folders of etcd/raft's scripts, by their names in the Raft runner's layout. */
const RAFT_FOLDERS = {
  interaction: "testdata",
  quorum: "quorum/testdata",
  confchange: "confchange/testdata",
};
/** The checker's model for each folder of Knossos. Its tests start every register at 0. */
const KNOSSOS_MODELS = {
  "cas-register": "cas-register(init=0)",
  "multi-register": "multi-register(init={x:0,y:0})",
};

/** Checks out `folders` and the top-level files of a commit, unless `dir` already has them. */
async function checkOut({ url, commit }: Source, folders: string[], dir: string): Promise<void> {
  const git = (...args: string[]) =>
    run("git", ["-c", "core.autocrlf=false", ...args], { cwd: dir });
  const stamp = `${dir}/.git/checked-out`;
  const wanted = [commit, ...folders].join(" ");
  if (existsSync(stamp) && Deno.readTextFileSync(stamp) === wanted) return;
  rmSync(dir, { recursive: true, force: true });
  mkdirSync(dir, { recursive: true });
  try {
    await git("init", "--quiet");
    await git("remote", "add", "origin", url);
    await git("sparse-checkout", "set", "--cone", ...folders);
    await git("fetch", "--quiet", "--depth=1", "--filter=blob:none", "origin", commit);
    await git("checkout", "--quiet", "--detach", commit);
  } catch (cause) {
    throw new Error(`Cannot fetch ${url} at ${commit}: ${(cause as Error).message}`, { cause });
  }
  Deno.writeTextFileSync(stamp, wanted);
}

/** Copies the files whose names end in `suffix`, if `from` exists. Returns their sorted names. */
function copyFiles(from: string, to: string, suffix: string): string[] {
  if (!existsSync(from)) return [];
  const names = readdirSync(from).filter((name) => name.endsWith(suffix)).sort();
  mkdirSync(to, { recursive: true });
  for (const name of names) copyFileSync(`${from}/${name}`, `${to}/${name}`);
  return names;
}

/** Copies the recorded histories, and lists the verdicts that their projects' tests expect. */
function layOutHistories(porcupine: string, knossos: string, to: string): void {
  const rows = ["file\tmodel\tverdict"];
  const add = (file: string, model: string, isLinearizable: boolean) =>
    rows.push(`${file}\t${model}\t${isLinearizable ? "linearizable" : "illegal"}`);
  copyFiles(`${porcupine}/test_data/jepsen`, `${to}/porcupine-etcd`, ".log");
  const tests = Deno.readTextFileSync(`${porcupine}/porcupine_test.go`);
  for (const [, number, verdict] of tests.matchAll(/checkJepsen\(t, (\d+), (true|false)\)/g)) {
    add(`porcupine-etcd/etcd_${number.padStart(3, "0")}.log`, "cas-register", verdict === "true");
  }
  for (const name of copyFiles(`${porcupine}/test_data/kv`, `${to}/porcupine-kv`, ".txt")) {
    add(`porcupine-kv/${name}`, "append-kv", name.endsWith("-ok.txt"));
  }
  for (const [kind, model] of Object.entries(KNOSSOS_MODELS)) {
    for (const verdict of ["good", "bad"]) {
      const folder = `knossos-${kind}/${verdict}`;
      const names = copyFiles(`${knossos}/data/${kind}/${verdict}`, `${to}/${folder}`, ".edn");
      for (const name of names) add(`${folder}/${name}`, model, verdict === "good");
    }
  }
  Deno.writeTextFileSync(`${to}/verdicts.tsv`, `${rows.join("\n")}\n`);
}

/** Fills `etcd-raft` and `histories` in `dir`. Only the first call needs the network. */
export async function fetchConformanceData(dir: string, sources: Sources = SOURCES): Promise<void> {
  const [raft, porcupine, knossos] = ["raft", "porcupine", "knossos"]
    .map((name) => `${dir}/sources/${name}`);
  await checkOut(sources.raft, Object.values(RAFT_FOLDERS), raft);
  await checkOut(sources.porcupine, ["test_data"], porcupine);
  await checkOut(
    sources.knossos,
    Object.keys(KNOSSOS_MODELS).map((kind) => `data/${kind}`),
    knossos,
  );
  for (const suite of ["etcd-raft", "histories"]) {
    rmSync(`${dir}/${suite}`, { recursive: true, force: true });
  }
  for (const [name, folder] of Object.entries(RAFT_FOLDERS)) {
    copyFiles(`${raft}/${folder}`, `${dir}/etcd-raft/${name}`, ".txt");
  }
  layOutHistories(porcupine, knossos, `${dir}/histories`);
}
