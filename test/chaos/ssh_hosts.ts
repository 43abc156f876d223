// Test machines for `--hosts`: three hosts that run Debian's `sshd`, and one for the runner.
//
// Each has network, IPC, mount and PID namespaces of its own, and a bridge in the runner's joins them.
// The namespaces have no names, and vanish with all their processes when the test's process ends.
// The keys, the users and both SSH configurations are generated. A host does not see the checkout,
// the runner's working directory, or another machine's `/var/tmp`.

import { netnsUnavailableReason } from "../../chaos/links/netns.ts";
import { ROOT } from "../../scripts/support/bundle.ts";
import { findProgram } from "../../scripts/support/find_program.ts";
import { checkoutFlags } from "../../scripts/support/lock_file.ts";
import { run } from "../../scripts/support/run.ts";
import { until } from "../../scripts/support/wait.ts";
import { lacks } from "../support/needs.ts";

/** Returns whether this machine cannot run the hosts with `programs`, and prints why. */
export function lacksHosts(...programs): boolean {
  const reason = netnsUnavailableReason();
  if (reason !== undefined) console.log(`skipped: ${reason}`);
  return reason !== undefined || ["ssh", "sshd", "nft", "pgrep", ...programs].some(lacks);
}

export const HOSTS = ["a", "b", "c"];
const NET = "10.214.0";
const START_TIMEOUT_MS = 60_000;
const USERS = [
  "root:*:0:0::/run/home:/bin/sh",
  "guest:*:4711:4711::/run/home:/bin/sh",
  "nobody:*:65534:65534::/:/bin/false",
  "sshd:*:4712:4712::/run/sshd:/bin/false",
];

/** A process, with its output so far. */
class Started {
  output = "";
  readonly child: Deno.ChildProcess;
  readonly code: Promise<number>;

  constructor([program, ...args]: string[], env = {}) {
    const streams = { stdin: "piped", stdout: "piped", stderr: "piped" } as const;
    this.child = new Deno.Command(program, { args, env, ...streams }).spawn();
    const collect = async (stream) => {
      for await (const text of stream.pipeThrough(new TextDecoderStream())) this.output += text;
    };
    this.code = Promise.all([this.child.stdout, this.child.stderr].map(collect))
      .then(async () => (await this.child.status).code);
  }

  async prints(pattern: RegExp): Promise<void> {
    await until(`it prints ${pattern}`, START_TIMEOUT_MS, () => pattern.test(this.output))
      .catch((cause) => Promise.reject(new Error(`${cause.message}: ${this.output}`)));
  }
}

class Machine {
  /** The PID of the machine's first process, as the test sees it. */
  pid = "";
  readonly #init: Started;

  /** Runs the shell script `setup`, and keeps the machine until its input ends. */
  constructor(setup: string, args: string[] = []) {
    const script = `set -e; ip link set lo up; mount -t tmpfs none /var/tmp; ${setup}
      echo started; cat; exit`;
    const namespaces = ["--net", "--ipc", "--mount-proc", "--pid", "--kill-child"];
    this.#init = new Started(["unshare", ...namespaces, "sh", "-c", script, "sh", ...args]);
  }

  async ready(): Promise<void> {
    await this.#init.prints(/started/);
    this.pid = (await run("pgrep", ["--parent", `${this.#init.child.pid}`])).trim();
  }

  wrap(words: string[]): string[] {
    return ["nsenter", "--target", this.pid, "--net", "--mount", "--pid", "--", ...words];
  }

  shell(script: string): Promise<string> {
    const [program, ...args] = this.wrap(["sh", "-ec", script]);
    return run(program, args);
  }

  /** Lists the tables, the folders and the processes that are not the machine's own. */
  async listLeftovers(): Promise<string[]> {
    const said = await this.shell("nft list tables; ls /var/tmp; exec ps -eo stat=,pid=,args=");
    return said.split("\n").filter((line) =>
      line !== "" && !/^Z|^\S+ +1 |^\S+ +\d+ (cat$|ps |\S*sshd)/.test(line)
    );
  }

  async stop(): Promise<void> {
    await this.#init.child.stdin.close();
    await this.#init.code;
  }
}

export class SshHosts {
  /** Holds the configuration, which all machines see. */
  readonly dir = Deno.makeTempDirSync({ prefix: "pontoon-hosts-" });
  /** The runner's working directory. */
  readonly work = `${this.dir}/work`;
  readonly hosts: Record<string, Machine> = {};
  runner: Machine;
  #reports = 0;

  /** @param withoutDeno the hosts that have no Deno on their PATH */
  static async start(withoutDeno: string[] = []): Promise<SshHosts> {
    const made = new SshHosts();
    try {
      await made.#configure(withoutDeno);
      await made.#boot();
      return made;
    } catch (cause) {
      await made[Symbol.asyncDispose]();
      throw cause;
    }
  }

  async #configure(withoutDeno: string[]): Promise<void> {
    const { dir } = this;
    const write = (name, lines, mode = 0o644) =>
      Deno.writeTextFileSync(`${dir}/${name}`, `${lines.join("\n")}\n`, { mode });
    Deno.chmodSync(dir, 0o755);
    for (const name of ["work", "bin"]) Deno.mkdirSync(`${dir}/${name}`);
    for (const name of ["host", "user"]) {
      await run("ssh-keygen", [
        "-q",
        "-t",
        "ed25519",
        "-N",
        "",
        "-C",
        name,
        "-f",
        `${dir}/${name}`,
      ]);
    }
    write("passwd", USERS);
    write("known_hosts", [`known ${Deno.readTextFileSync(`${dir}/host.pub`)}`]);
    // `ssh` finds its configuration through /etc/passwd, so only a wrapper can redirect it.
    write(
      "bin/ssh",
      ["#!/bin/sh", `exec ${findProgram("ssh")} -F '${dir}/ssh_config' "$@"`],
      0o755,
    );
    write("ssh_config", [
      ...HOSTS.flatMap((name, i) => [`Host ${name}`, `HostName ${NET}.${11 + i}`]),
      ...["Host stranger", `HostName ${NET}.11`, "HostKeyAlias stranger"],
      // Partitions must spare this connection, which runs between two hosts.
      ...["Host c", "ProxyJump root@b"],
      ...["Host *", "User root", "Port 2222", "HostKeyAlias known", "IdentityAgent none"],
      ...[`IdentityFile ${dir}/user`, `UserKnownHostsFile ${dir}/known_hosts`],
      ...["GlobalKnownHostsFile /dev/null", "KexAlgorithms curve25519-sha256"],
    ]);
    for (const name of HOSTS) {
      write(`sshd_${name}`, [
        ...["Port 2222", `HostKey ${dir}/host`, `AuthorizedKeysFile ${dir}/user.pub`],
        ...["StrictModes no", "UsePAM no", "PermitUserRC no", "PidFile none", "LogLevel QUIET"],
        `SetEnv PATH=/usr/bin:/bin${withoutDeno.includes(name) ? "" : ":/run/deno"}`,
      ]);
    }
  }

  async #boot(): Promise<void> {
    const setup = `mount -t tmpfs none /run; mkdir /run/sshd /run/home /run/deno
      touch /run/deno/deno; mount --bind "$3" /run/deno/deno; mount --bind "$1/passwd" /etc/passwd
      mount -t tmpfs none "$1/work"; mount -t tmpfs none "$4"; "$5" -f "$1/sshd_$2"`;
    this.runner = new Machine(`ip link add lan type bridge; ip addr add ${NET}.1/24 dev lan
      ip link set lan up`);
    for (const name of HOSTS) {
      const args = [this.dir, name, Deno.execPath(), ROOT, findProgram("sshd")];
      this.hosts[name] = new Machine(setup, args);
    }
    await Promise.all(this.#machines.map((machine) => machine.ready()));
    for (const [i, name] of HOSTS.entries()) {
      // Only the test's PID namespace has the PIDs of both ends.
      await run("nsenter", [
        ...["--target", this.runner.pid, "--net", "ip", "link", "add", `to-${name}`],
        ...["type", "veth", "peer", "name", "eth0", "netns", this.hosts[name].pid],
      ]);
      await this.runner.shell(`ip link set to-${name} master lan up`);
      await this.hosts[name].shell(`ip addr add ${NET}.${11 + i}/24 dev eth0; ip link set eth0 up`);
      await until(`${name} listens`, START_TIMEOUT_MS, async () => {
        return (await this.hosts[name].shell("ss -ltn")).includes(":2222");
      });
    }
  }

  get #machines(): Machine[] {
    return [this.runner, ...Object.values(this.hosts)].filter(Boolean);
  }

  /** Starts the chaos runner on its machine. */
  chaos(...args: string[]) {
    const out = `${this.work}/reports-${++this.#reports}`;
    const main = [
      Deno.execPath(),
      "run",
      "-qA",
      ...checkoutFlags(),
      `${ROOT}chaos/main.ts`,
    ];
    const started = new Started(this.runner.wrap([...main, "--out", out, ...args]), {
      PATH: `${this.dir}/bin:${Deno.env.get("PATH")}`,
      INIT_CWD: this.work,
      NO_COLOR: "1",
    });
    started.child.stdin.close();
    /** Reads a file of the first run's report. */
    const read = (name: string) =>
      Deno.readTextFileSync(`${out}/${[...Deno.readDirSync(out)][0].name}/${name}`);
    const signal = async (name: Deno.Signal) =>
      Deno.kill(Number(await run("pgrep", ["--parent", `${started.child.pid}`])), name);
    return Object.assign(started, { read, signal });
  }

  /** Lists what is left on the machines, each line with its machine's name. */
  async listLeftovers(): Promise<string[]> {
    const machines = Object.entries({ runner: this.runner, ...this.hosts });
    const lists = machines.map(async ([name, machine]) =>
      (await machine.listLeftovers()).map((line) => `${name}: ${line}`)
    );
    return (await Promise.all(lists)).flat();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#machines.map((machine) => machine.stop()));
    Deno.removeSync(this.dir, { recursive: true });
  }
}
