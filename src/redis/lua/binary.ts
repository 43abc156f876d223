// The interpreter's WebAssembly binary. This import must be static: for a dynamic one, the bundler
// defines a property for each byte, which takes 100 MiB.

export { default as LUA_BINARY } from "wasmoon-lua5.1/dist/liblua5.1.wasm" with { type: "bytes" };
