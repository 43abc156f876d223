// A preload for Deno that imitates macOS: it reports that system, and has no /proc and no /sys.
// It requires no other file, because a process may lack the permission to read one.

const fs = require("node:fs");
const { registerHooks } = require("node:module");
const { pathToFileURL } = require("node:url");

Object.defineProperty(Deno, "build", { value: { ...Deno.build, os: "darwin" } });
Object.defineProperty(process, "platform", { value: "darwin" });

function hideFrom(api, name) {
  const read = api[name];
  api[name] = (path, ...rest) =>
    read(/^\/(proc|sys)\b/.test(path) ? `/hidden${path}` : path, ...rest);
}

for (const name of ["open", "stat", "readDir", "readFile", "readLink", "readTextFile"]) {
  hideFrom(Deno, name);
  hideFrom(Deno, `${name}Sync`);
}
for (const name of ["exists", "open", "stat", "readdir", "readFile", "readlink"]) {
  hideFrom(fs, `${name}Sync`);
}

// The named exports of a built-in module do not follow changes of its default export.
const WRAPPED_FS = pathToFileURL(`${__dirname}/macos_fs.mjs`).href;
registerHooks({
  resolve(specifier, context, next) {
    const isOwn = specifier === "node:fs" && context.parentURL?.endsWith(".ts");
    return isOwn ? { url: WRAPPED_FS, shortCircuit: true } : next(specifier, context);
  },
});
