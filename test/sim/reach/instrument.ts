// Source instrumentation that reports when the behaviour at a limit runs. Reading a limit does not
// count. A limit is reached when
// - a comparison with it takes the branch at the bound, or a remainder wraps around;
// - a loop that advances by it starts a second iteration; or,
// - if the source has neither, it determines the result of `Math.min` or `Math.max`.
// A limit that is only passed on needs a mark and a row in `probes.ts`, which replace these rules.
//
// Edits keep line numbers, so stack traces and coverage apply to the original source.

import { parse } from "@babel/parser";
import type { Probe } from "./probes.ts";

/** The part of Babel's syntax tree that is used here. */
interface Node {
  readonly type: string;
  readonly start: number;
  readonly end: number;
  readonly name: string;
  readonly operator: string;
  readonly left: Node;
  readonly right: Node;
  readonly expression: Node;
  readonly callee: Node;
  readonly arguments: readonly Node[];
  readonly test: Node | null;
  readonly update: Node | null;
}

type Edit = readonly [start: number, end: number, text: string];

/** A place in the source that can report limits or a probe. */
interface Site {
  readonly names: readonly string[];
  readonly isClamp?: boolean;
  /** Returns the edits that report those of `names` for which `isKept` holds. */
  edits(isKept: (name: string) => boolean): Edit[];
}

/** The place of a probe. */
interface Mark {
  readonly name: string;
  readonly path: string;
  readonly at: number;
}

export interface Instrumented {
  /** New text of the files that changed, by path. */
  readonly files: Map<string, string>;
  /** Names of the limits and probes that some site reports. */
  readonly observed: Set<string>;
  /** Descriptions of the probes without exactly one mark, and of the marks without a probe. */
  readonly stale: string[];
}

const MIRRORED: Readonly<Record<string, string>> = {
  "<": ">",
  "<=": ">=",
  ">": "<",
  ">=": "<=",
  "===": "===",
  "!==": "!==",
};
const MARKS = /\/\/ Reach: (.*)/g;
const IMPORTS = /^import \{([^}]*)\} from "[./]+(?:base\/|client\/)?limits\.ts";/gm;

/** Calls `visit` for each node inside a function, parents first. */
function walk(node: Node, visit: (node: Node) => void, isInside = false): void {
  isInside ||= /Function|Method/.test(node.type);
  for (const child of Object.values(node).flat() as (Node | null)[]) {
    if (typeof child?.type !== "string") continue;
    if (isInside) visit(child);
    walk(child, visit, isInside);
  }
}

function parseSource(text: string): Node {
  return parse(text, {
    sourceType: "module",
    plugins: ["typescript"],
    createParenthesizedExpressions: true,
    attachComment: false,
  }).program as unknown as Node;
}

function findLimitSites(program: Node, text: string, imported: ReadonlySet<string>): Site[] {
  const source = (node: Node) => text.slice(node.start, node.end);
  /** Returns the limits in an arithmetic expression. */
  const limitsIn = (node: Node): string[] => {
    if (node.type === "Identifier") return imported.has(node.name) ? [node.name] : [];
    if (node.type === "ParenthesizedExpression") return limitsIn(node.expression);
    const isArithmetic = node.type === "BinaryExpression" && "+-*/".includes(node.operator);
    return isArithmetic ? [...limitsIn(node.left), ...limitsIn(node.right)] : [];
  };
  const sites: Site[] = [];
  const add = (names: string[], edits: (quoted: string) => Edit[]) => {
    if (names.length === 0) return;
    sites.push({ names, edits: (isKept) => edits(JSON.stringify(names.filter(isKept).join())) });
  };
  walk(program, (node) => {
    const { type, start, end, operator, left, right, test, update } = node;
    if (type === "BinaryExpression" && (operator in MIRRORED || operator === "%")) {
      const at = text.indexOf(operator, left.end);
      const call = (opening: string): Edit[] => [
        [start, start, `$reach.${opening}, `],
        [at, at + operator.length, ","],
        [end, end, ")"],
      ];
      const names = limitsIn(right);
      if (operator === "%") add(names, (quoted) => call(`remainder(${quoted}`));
      else if (names.length > 0) add(names, (quoted) => call(`compare(${quoted}, "${operator}"`));
      else {
        add(limitsIn(left), (quoted) => call(`compareMirrored(${quoted}, "${MIRRORED[operator]}"`));
      }
    } else if (type === "ForStatement" && test && update?.operator === "+=") {
      const again = source(test).replaceAll("\n", " ");
      add(limitsIn(update.right), (quoted) => {
        return [[update.end, update.end, `, $reach.probe(${quoted}, ${again})`]];
      });
    } else if (type === "CallExpression" && /^Math\.(min|max)$/.test(source(node.callee))) {
      const byArgument = node.arguments.map(limitsIn);
      const method = source(node.callee).slice("Math.".length);
      sites.push({
        names: byArgument.flat(),
        isClamp: true,
        edits: (isKept) => {
          const names = JSON.stringify(byArgument.map((own) => own.filter(isKept).join()));
          return [[start, node.callee.end + 1, `$reach.clamp("${method}", ${names}, `]];
        },
      });
    }
  });
  return sites;
}

/** Returns the site that runs a probe in the line of its mark, which starts at the offset `at`. */
function createProbeSite(at: number, { name, when }: Probe): Site {
  const condition = when.replaceAll(/\bLIMIT\b/g, `$reach.limit("${name}")`);
  return { names: [name], edits: () => [[at, at, `$reach.probe("${name}", ${condition}); `]] };
}

function listMarks(sources: ReadonlyMap<string, string>): Mark[] {
  return [...sources].flatMap(([path, text]) =>
    [...text.matchAll(MARKS)].flatMap(({ 1: names, index }) =>
      names.split(", ").map((name) => ({ name, path, at: index }))
    )
  );
}

function applyEdits(text: string, edits: Edit[]): string {
  let result = "";
  let done = 0;
  // The sort is stable, so an outer site opens before an inner one at the same offset.
  for (const [start, end, inserted] of edits.toSorted((a, b) => a[0] - b[0])) {
    result += text.slice(done, start) + inserted;
    done = end;
  }
  return result + text.slice(done);
}

/** Instruments `sources`, which maps paths below the repository's root to their text. */
export function instrument(
  sources: ReadonlyMap<string, string>,
  limits: ReadonlySet<string>,
  probes: readonly Probe[],
): Instrumented {
  const marks = listMarks(sources);
  const probed = new Set(probes.map(({ name }) => name));
  const stale = marks.filter(({ name }) => !probed.has(name))
    .map(({ name, path }) => `${name}: its mark in ${path} has no row in probes.ts`);
  const placed = probes.flatMap((probe) => {
    const own = marks.filter(({ name }) => name === probe.name);
    if (own.length !== 1) stale.push(`${probe.name}: the source has ${own.length} marks for it`);
    return own.length === 1 ? [{ ...probe, ...own[0] }] : [];
  });
  const parsed = [...sources].map(([path, text]) => {
    const words = [...text.matchAll(IMPORTS)].flatMap(([, list]) => list.split(/[\s,]+/));
    const imported = new Set(words.filter((word) => limits.has(word)));
    const marked = placed.filter((probe) => probe.path === path)
      .map((probe) => createProbeSite(probe.at, probe));
    const generic = imported.size === 0 ? [] : findLimitSites(parseSource(text), text, imported);
    return { path, text, marked, generic };
  });
  const compared = new Set(
    parsed.flatMap(({ generic }) => generic.flatMap(({ names, isClamp }) => isClamp ? [] : names)),
  );
  const files = new Map<string, string>();
  const observed = new Set(placed.map(({ name }) => name));
  for (const { path, text, marked, generic } of parsed) {
    const edits = marked.flatMap((site) => site.edits(() => true));
    for (const site of generic) {
      const isKept = (name: string) => !probed.has(name) && !(site.isClamp && compared.has(name));
      const kept = site.names.filter(isKept);
      for (const name of kept) observed.add(name);
      if (kept.length > 0) edits.push(...site.edits(isKept));
    }
    if (edits.length === 0) continue;
    const recorder = `${"../".repeat(path.split("/").length - 1)}test/sim/reach/recorder.ts`;
    files.set(path, `${applyEdits(text, edits)}import * as $reach from "${recorder}";\n`);
  }
  return { files, observed, stale };
}
