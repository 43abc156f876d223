// Entry point for the partition dump and backup file formats.

export * from "./block.ts";
export * from "./content_hash.ts";
export * from "./metadata.ts";
export * from "./partition_dump.ts";
export * from "./records.ts";
export * from "./record_hasher.ts";
