/// <reference lib="dom" />
// Browser script for the filters of the campaign overview. The page embeds the source text of
// `startOverview`, so that function must not refer to anything outside itself.

/** Summary of one run, embedded in the page as JSON. */
export interface OverviewRun {
  readonly name: string;
  readonly href: string;
  readonly system: string;
  readonly workload: string;
  readonly nemesis: string;
  readonly seed: number;
  /**
   * `held`, `accepted`, `violation` or `unknown`; `caught` or `missed` for a canary; `planned` if not run yet;
   * `skipped` if it will not run.
   */
  readonly state: string;
  readonly reason: string;
  readonly ok: number;
  readonly fail: number;
  readonly info: number;
  readonly faults: number;
  readonly elections: number;
  readonly elapsedMs: number;
}

export function startOverview(): void {
  const page = globalThis;
  const document = page.document;
  const byId = <T extends HTMLElement>(id: string) => document.getElementById(id) as T;
  const runs: OverviewRun[] = JSON.parse(byId("data").textContent);
  const rows = [...byId<HTMLTableElement>("runs").tBodies[0].rows];

  function filter(): void {
    const wanted = byId<HTMLInputElement>("search").value.trim().toLowerCase();
    const state = byId<HTMLSelectElement>("state").value;
    const workload = byId<HTMLSelectElement>("workload").value;
    const nemesis = byId<HTMLSelectElement>("nemesis").value;
    let shown = 0;
    runs.forEach((run, i) => {
      const text = `${run.name} ${run.system} ${run.seed} ${run.reason}`.toLowerCase();
      const fits = (state === "" || run.state === state) &&
        (workload === "" || run.workload === workload) &&
        (nemesis === "" || run.nemesis === nemesis) && text.includes(wanted);
      rows[i].hidden = !fits;
      if (fits) shown++;
    });
    byId("shown").textContent = `${shown} of ${runs.length}`;
    // Store the filter in the URL fragment so that it can be linked to.
    const chosen = new page.URLSearchParams({ state, workload, nemesis, search: wanted });
    for (const [name, value] of [...chosen]) if (value === "") chosen.delete(name);
    try {
      page.history.replaceState(null, "", `#${chosen}`);
    } catch {
      // `replaceState` throws in some contexts, such as sandboxed frames.
    }
  }

  const given = new page.URLSearchParams(page.location.hash.slice(1));
  for (const id of ["state", "workload", "nemesis", "search"]) {
    if (given.has(id)) byId<HTMLInputElement | HTMLSelectElement>(id).value = given.get(id)!;
    byId(id).addEventListener("input", filter);
  }
  filter();
}
