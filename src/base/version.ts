/** Pontoon's version, as reported by `/cluster`, the handshake log and `--version`. */
export const PONTOON_VERSION = "0.10.0";
