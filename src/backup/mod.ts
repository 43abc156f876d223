// Entry point for the partition dump and backup file formats.

export * from "./block.ts";
export * from "./content_hash.ts";
export * from "./documents.ts";
export * from "./partition_copy.ts";
export * from "./records.ts";
