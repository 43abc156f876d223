// Reads V8's line coverage of `src/`, and sums it by folder.

const BACKUP_AND_MIGRATION =
  /^src\/((http\/)?backup\/|cli\/((commands\/)?(backup|export|follow|import)|\w+_writer|resume_|revision_))/;

/** Whether each line of a file ran, by line number. */
export type Lines = Map<number, boolean>;

/** Returns the code lines of a file that no run loaded. A file with only types has none. */
function listUnloaded(text: string): Lines {
  const lines: Lines = new Map();
  if (!/^(export )?(async |abstract )?(const|let|function|class)\b/m.test(text)) return lines;
  text.split("\n").forEach((line, i) => {
    if (!/^\s*($|\/\/|\/?\*)/.test(line)) lines.set(i + 1, false);
  });
  return lines;
}

/** Merges the profiles in `directory`, which come from the instrumented copy of `sources` in `root`. */
export async function readCoverage(
  root: string,
  directory: string,
  sources: ReadonlyMap<string, string>,
): Promise<Map<string, Lines>> {
  const { success, stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["coverage", "--lcov", `--include=${RegExp.escape(`${root}/src/`)}`, directory],
    cwd: root,
    stderr: "inherit",
  }).output();
  if (!success) throw new Error(`Cannot read the coverage in ${directory}`);
  const loaded = new Map<string, Lines>();
  for (const record of new TextDecoder().decode(stdout).split("end_of_record")) {
    const path = /^SF:(.*)$/m.exec(record)?.[1].slice(root.length + 1) ?? "";
    // The instrumentation appends an import.
    const end = sources.get(path)?.split("\n").length ?? 0;
    const counts = [...record.matchAll(/^DA:(\d+),(\d+)/gm)].filter(([, line]) => +line < end);
    loaded.set(path, new Map(counts.map(([, line, count]) => [Number(line), count !== "0"])));
  }
  return new Map(
    [...sources].map(([path, text]) => [path, loaded.get(path) ?? listUnloaded(text)]),
  );
}

export interface FolderCoverage {
  readonly name: string;
  readonly reached: number;
  readonly total: number;
  readonly percent: number;
}

export function sumByFolder(files: Map<string, Lines>): FolderCoverage[] {
  const folders = new Set([...files.keys()].flatMap((path) => /^src\/\w+\//.exec(path) ?? []));
  const rows: [string, RegExp][] = [
    ...[...folders].map((folder): [string, RegExp] => [folder, new RegExp(`^${folder}`)]),
    ["backup and migration", BACKUP_AND_MIGRATION],
    ["tiering", /^src\/(values|store\/cold|node\/hosting\/tiering)\//],
    ["total", /^/],
  ];
  return rows.map(([name, pattern]) => {
    const lines = [...files].flatMap(([path, own]) => pattern.test(path) ? [...own.values()] : []);
    const reached = lines.filter(Boolean).length;
    return {
      name,
      reached,
      total: lines.length,
      percent: 100 * reached / Math.max(1, lines.length),
    };
  });
}

/** Describes the ranges of lines below `folder` that did not run, with one row for each file. */
export function listUnreached(files: Map<string, Lines>, folder: string): string[] {
  const prefix = folder.startsWith("src/") ? folder : `src/${folder}`;
  return [...files].filter(([path]) => path.startsWith(prefix)).flatMap(([path, lines]) => {
    const ranges: number[][] = [];
    for (const [line, isReached] of lines) {
      if (isReached) continue;
      if (ranges.at(-1)?.at(-1) === line - 1) ranges.at(-1)![1] = line;
      else ranges.push([line]);
    }
    return ranges.length === 0 ? [] : `${path}: ${ranges.map((r) => r.join("-")).join(" ")}`;
  });
}
