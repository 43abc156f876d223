// Installs the agent on a host and starts it, within one SSH session. The host needs only a POSIX
// shell: it gets a copy of the runner's Deno, unless it has the same version.
//
// The shell reads the whole script before it runs it, and asks for each file. It therefore never
// reads a file's bytes as commands.

import { bundleProgram } from "./bundles.ts";
import { LINE_PREFIX } from "./protocol.ts";
import type { SshSession } from "./ssh_session.ts";
import { localPath, ROOT } from "../systems/deno_command.ts";

const AGENT = localPath("./agent.ts", import.meta.url);
/** Time for the host to respond, or to accept one chunk of a file. */
const STEP_TIMEOUT_MS = 30_000;
const CHUNK_BYTES = 256 * 1024;

/** Returns the folder of the agent `id`. Unlike `/tmp`, `/var/tmp` is on a disk. */
export function locateFolder(id: string): string {
  return `/var/tmp/pontoon-chaos-${id}`;
}

/** Returns the shell script. It contains no text of the user's. */
function buildScript(id: string, agentBytes: number, denoBytes: number): string {
  const { version: { deno: version }, build: { os, arch } } = Deno;
  return `{
say() { printf '\\n${LINE_PREFIX}%s\\n' "$*"; }
fail() { say "error $*"; exit 1; }
receive() {
  say "send $1"
  head -c "$2" >"$d/$1" && [ "$(wc -c <"$d/$1")" -eq "$2" ] || fail "cannot write $d/$1"
}
fits() { case "$("$1" --version 2>/dev/null </dev/null)" in "deno ${version} "*) ;; *) false ;; esac; }
[ "$(uname -s)" = Linux ] || fail "it runs $(uname -s), and hosts must run Linux"
d=${locateFolder(id)}
mkdir -m 700 "$d" || fail "cannot create $d"
trap 'rm -rf "$d"' EXIT
trap exit HUP INT TERM PIPE
mkdir "$d/bin"
export PATH="$PATH:/usr/sbin:/sbin:$d/bin" DENO_DIR="$d/cache" DENO_NO_UPDATE_CHECK=1 NO_COLOR=1
for deno in "$(command -v deno)" "$HOME/.deno/bin/deno" ""; do fits "$deno" && break; done
if [ -n "$deno" ]; then ln -s "$deno" "$d/bin/deno"; else
  [ "linux $(uname -m)" = "${os} ${arch}" ] ||
    fail "it lacks Deno ${version}, and the runner's is for ${os} ${arch}: install that version"
  receive bin/deno ${denoBytes}
  chmod +x "$d/bin/deno"
  fits "$d/bin/deno" || fail "it lacks Deno ${version}, and cannot run a copy in $d: install that version"
fi
receive agent.js ${agentBytes}
agent() { "$d/bin/deno" run --quiet --no-config --no-code-cache --allow-all "$d/agent.js" "$1" "$d" ${id}; }
say ready
agent serve || agent clean </dev/null >/dev/null 2>&1
exit
}
`;
}

/** Starts the agent `id` at the far end of `session`. Rejects if the host lacks a requirement. */
export async function startAgent(session: SshSession, id: string): Promise<void> {
  const agent = await bundleProgram(AGENT, ROOT);
  const ready = Promise.withResolvers<void>();
  let timer: ReturnType<typeof setTimeout> | undefined;
  let isOver = false;
  const awaitStep = () => {
    clearTimeout(timer);
    if (isOver) return;
    const reason = `it did not answer within ${STEP_TIMEOUT_MS / 1000} s`;
    timer = setTimeout(() => session.abort(reason), STEP_TIMEOUT_MS);
  };
  const upload = async (bytes: Uint8Array) => {
    for (let at = 0; at < bytes.length && !isOver; at += CHUNK_BYTES) {
      await session.send(bytes.subarray(at, at + CHUNK_BYTES));
      awaitStep();
    }
  };
  session.onLine = (line) => {
    if (line === "ready") ready.resolve();
    else if (line === "send agent.js") upload(agent);
    else if (line === "send bin/deno") Deno.readFile(Deno.execPath()).then(upload, ready.reject);
    else ready.reject(new Error(line.replace(/^error /, "")));
  };
  session.ended.then((reason) => ready.reject(new Error(reason)));
  awaitStep();
  session.send(buildScript(id, agent.length, Deno.statSync(Deno.execPath()).size));
  try {
    await ready.promise;
  } finally {
    isOver = true;
    clearTimeout(timer);
  }
}
