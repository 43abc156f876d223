// Mutant schemata: finds the places at which a source file can be mutated mechanically, and
// rewrites the file so that a switch selects one mutant at run time. All mutants then share one
// compiled tree. `switches.ts` has the functions that the rewritten code calls.

import { parse } from "@babel/parser";

export type MutationKind = "comparison" | "condition" | "statement";

/** One mechanical mutant. */
export interface Site {
  readonly file: string;
  readonly line: number;
  readonly start: number;
  readonly end: number;
  readonly kind: MutationKind;
  readonly original: string;
  /** The new operator of a comparison, the constant of a condition, or "" for a statement. */
  readonly replacement: string;
  /** The operator of a comparison, and its offset in `original`. */
  readonly operator?: { readonly text: string; readonly offset: number };
}

/** The part of Babel's syntax tree that is used here. */
interface Node {
  readonly type: string;
  readonly start: number;
  readonly end: number;
  readonly loc: { readonly start: { readonly line: number } };
  readonly operator: string;
  readonly left: Node;
  readonly right: Node;
  readonly test: Node;
}

/** The negation of each comparison, and for an ordering also the operator that is off by one. */
const FLIPS: Readonly<Record<string, readonly string[]>> = {
  "===": ["!=="],
  "!==": ["==="],
  "<": [">=", "<="],
  "<=": [">", "<"],
  ">": ["<=", ">="],
  ">=": ["<", ">"],
};
/** Statements that stay: a constructor needs `super`, and an assertion has no effect. */
const KEPT = /^(super|assert\w*)\(/;

/** Returns the mutants inside the functions of `text`, in source order. */
export function findSites(file: string, text: string): Site[] {
  const sites: Site[] = [];
  const add = (node: Node, kind: MutationKind, replacement: string, more = {}) => {
    const { start, end, loc } = node;
    const original = text.slice(start, end);
    sites.push({ file, line: loc.start.line, start, end, kind, original, replacement, ...more });
  };
  const visit = (node: Node, isInside: boolean) => {
    if (node.type === "ExpressionStatement" && KEPT.test(text.slice(node.start, node.end))) return;
    if (isInside) collect(node);
    for (const child of Object.values(node).flat()) {
      if (typeof child?.type !== "string") continue;
      visit(child, isInside || /Function|Method/.test(node.type));
    }
  };
  const collect = (node: Node) => {
    const { type, operator, left, right } = node;
    if (type === "ExpressionStatement") add(node, "statement", "");
    if (type === "IfStatement" || type === "ConditionalExpression") {
      for (const constant of ["true", "false"]) add(node.test, "condition", constant);
    }
    if (type === "LogicalExpression" && operator !== "??") {
      for (const operand of [left, right]) add(operand, "condition", `${operator === "&&"}`);
    }
    if (type === "BinaryExpression" && operator in FLIPS) {
      const offset = text.indexOf(operator, left.end) - node.start;
      for (const flipped of FLIPS[operator]) {
        add(node, "comparison", flipped, { operator: { text: operator, offset } });
      }
    }
  };
  const options = { sourceType: "module", plugins: ["typescript"], attachComment: false };
  visit(parse(text, options).program, false);
  return sites.sort((a, b) => a.start - b.start);
}

export function overlaps(a: Site, b: Site): boolean {
  return a.file === b.file && a.start < b.end && b.start < a.end;
}

/** Rewrites `text` with a switch at each of `sites`, which must not overlap. */
export function addSwitches(text: string, sites: ReadonlyMap<number, Site>): string {
  for (const [id, site] of [...sites].sort(([, a], [, b]) => b.start - a.start)) {
    text = text.slice(0, site.start) + switchFor(id, site) + text.slice(site.end);
  }
  return text;
}

function switchFor(id: number, { kind, original, replacement, operator }: Site): string {
  if (kind === "statement") return `{ if ($mutation.keeps(${id})) ${original} }`;
  if (kind === "condition") {
    const observed = `$mutation.observe(${id}, ${original}, ${replacement})`;
    return `($mutation.active === ${id} ? ${replacement} : ${observed})`;
  }
  const { text, offset } = operator!;
  const operands = `${original.slice(0, offset)}, ${original.slice(offset + text.length)}`;
  const tests = `(a, b) => a ${text} b, (a, b) => a ${replacement} b`;
  return `$mutation.compare(${id}, ${operands}, ${tests})`;
}

export function describeSite({ file, line, kind, original, replacement, operator }: Site): string {
  const code = original.replace(/\s+/g, " ").slice(0, 100);
  const change = kind === "statement"
    ? "dropped"
    : `${operator === undefined ? "" : `${operator.text} `}becomes ${replacement}`;
  return `${file}:${line}: \`${code}\` ${change}`;
}
