// CSS that the campaign overview adds to the shared report stylesheet.

export const OVERVIEW_STYLE = `
.matrix { width: auto; } .matrix th, .matrix td { border: 0; padding: 5px 6px; } .matrix th[scope=row] { padding: 5px 18px;
  font-size: 14px; color: var(--text); font-weight: 560; text-align: right; white-space: nowrap; vertical-align: middle; }
.matrix thead th { vertical-align: bottom; padding: 18px 6px 8px; width: 70px; } .matrix thead th span { display: inline-block;
  writing-mode: vertical-rl; transform: rotate(180deg); white-space: nowrap; margin-left: 19px; }
.matrix tbody tr:last-child td, .matrix tbody tr:last-child th { padding-bottom: 16px; }
.cell { display: inline-flex; flex-direction: column; align-items: center; justify-content: center; width: 58px; height: 44px;
  border-radius: 9px; font-size: 11.5px; margin-right: 4px; color: var(--tone); font-weight: 560; line-height: 1.25;
  background: color-mix(in srgb, var(--tone) 13%, var(--panel)); border: 1px solid color-mix(in srgb, var(--tone) 30%,
  var(--panel)); } a.cell:hover { text-decoration: none; border-color: var(--tone); } .cell span { color: var(--dim);
  font-weight: 450; } .cell.planned { --tone: var(--faint); background: none; border-style: dashed; }
.wall { display: flex; flex-wrap: wrap; gap: 16px 12px; padding: 20px; } .field { min-width: 92px; text-align: center;
  font-size: 13px; } .field .cell { margin: 0 2px 5px; }
.skipped, .mark.planned { --tone: var(--faint); } .mark.planned, .mark.skipped { font-weight: 450; color: var(--dim); }
.cell.skipped { background: none; font-style: normal; font-weight: 450; } .cell { vertical-align: middle; }
.steps td { vertical-align: middle; } .steps td:last-child { width: 45%; } .steps .cell { width: 24px; height: 24px;
  border-radius: 6px; margin: 2px 4px 2px 0; } .steps .cell span { display: none; } .steps .cell.skipped { width: 58px; }
.command { margin: 10px 0 0; padding: 8px 12px; border-radius: 8px; background: var(--track); white-space: pre-wrap;
  overflow-wrap: anywhere; user-select: all; }
.finding { margin-top: 12px; padding: 16px 20px; border-left: 4px solid var(--tone); overflow-wrap: anywhere; }
.finding h3 { margin: 0; font-size: 17px; font-weight: 620; } .finding p { margin: 6px 0 0; max-width: 110ch; }
.finding .chip { cursor: default; margin-left: 10px; font-weight: 560; color: var(--tone); white-space: nowrap; }
.finding dl { display: grid; grid-template-columns: max-content minmax(0, 1fr); gap: 4px 18px; margin: 12px 0 0; font-size: 14px; }
.finding dt { color: var(--dim); } .finding dd { margin: 0; } .finding .command { margin: 0; padding: 3px 8px; }
.bar select, .bar input { background: var(--panel); border: 1px solid var(--line); border-radius: 8px; padding: 3px 8px;
  max-width: 24ch; } .reason { color: var(--dim); font-size: 13px; max-width: 72ch; overflow-wrap: anywhere; }
@media (max-width: 640px) {
  #runs thead, #runs td:nth-child(n + 3), .steps thead { display: none; }
  #runs tr:not([hidden]), .steps tr { display: block; padding: 10px 14px; border-top: 1px solid var(--line); }
  #runs tr:first-child, .steps tr:first-child { border-top: 0; }
  #runs td:nth-child(-n + 2), .steps td, .steps td:last-child { display: block; width: auto; padding: 0; border: 0;
    overflow-wrap: anywhere; } .steps td:nth-child(2) { color: var(--dim); } .scroll .matrix td:nth-child(n) { min-width: 0; }
  .finding { padding: 14px; } .finding dl { display: block; } .finding dt { margin-top: 8px; } }
`;
