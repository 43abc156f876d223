// A preload for Deno and Node that imitates the processes of Windows. It has few signals and no
// process groups, and any signal to another process ends that process at once.

const { ChildProcess } = require("node:child_process");

/** Replaces a method with `replacement`, which gets the original as its first argument. */
function wrap(object, name, replacement) {
  const original = object[name];
  object[name] = function (...args) {
    return replacement(original.bind(this), ...args);
  };
}

function terminate(kill, pid, signal) {
  if (pid <= 0) throw new TypeError("Invalid pid");
  return kill(pid, signal === 0 ? 0 : "SIGKILL");
}

Object.defineProperty(process, "platform", { value: "win32" });
wrap(process, "kill", terminate);
wrap(ChildProcess.prototype, "kill", (kill) => kill("SIGKILL"));
if ("Deno" in globalThis) {
  Object.defineProperty(Deno, "build", { value: { ...Deno.build, os: "windows" } });
  wrap(Deno, "kill", terminate);
  wrap(Deno, "addSignalListener", (listen, signal, listener) => {
    if (/USR|CONT|STOP/.test(signal)) throw new TypeError(`Invalid signal: ${signal}`);
    listen(signal, listener);
  });
}
