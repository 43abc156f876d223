// Combines the command tables of all collection types: hashes, lists, sets, sorted sets and
// streams.

import type { Command } from "../command.ts";
import { BLOCKING_COMMANDS } from "./blocking.ts";
import { GEO_COMMANDS } from "./geo.ts";
import { HASH_COMMANDS } from "./hashes.ts";
import { LIST_COMMANDS } from "./lists.ts";
import { SET_COMMANDS } from "./sets.ts";
import { SORTING_COMMANDS } from "./sorting.ts";
import { SORTED_SET_COMBINATION_COMMANDS } from "./sorted_set_algebra.ts";
import { SORTED_SET_RANGE_COMMANDS } from "./sorted_set_ranges.ts";
import { SORTED_SET_COMMANDS } from "./sorted_sets.ts";
import { STREAM_GROUP_COMMANDS } from "./stream_groups.ts";
import { STREAM_INFO_COMMANDS } from "./stream_info.ts";
import { STREAM_PENDING_COMMANDS } from "./stream_pending.ts";
import { STREAM_READING_COMMANDS } from "./xread.ts";
import { STREAM_COMMANDS } from "./streams.ts";

export const COLLECTION_COMMANDS: readonly Command[] = [
  ...HASH_COMMANDS,
  ...LIST_COMMANDS,
  ...BLOCKING_COMMANDS,
  ...SET_COMMANDS,
  ...SORTED_SET_COMMANDS,
  ...SORTED_SET_RANGE_COMMANDS,
  ...SORTED_SET_COMBINATION_COMMANDS,
  ...GEO_COMMANDS,
  ...SORTING_COMMANDS,
  ...STREAM_COMMANDS,
  ...STREAM_READING_COMMANDS,
  ...STREAM_GROUP_COMMANDS,
  ...STREAM_PENDING_COMMANDS,
  ...STREAM_INFO_COMMANDS,
];
