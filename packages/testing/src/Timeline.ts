/**
 * The trace of a cluster simulation as one HTML page, without scripts or links to other files. It has an overview of the faults, and a
 * table with a column for each process of the application and one for the cluster.
 */
import type { ClusterOutcome } from "./ClusterSimulation.js"

type Kind = "fault" | "message" | "table" | "log" | "broker" | "violation"

interface Entry {
  readonly seconds: number
  readonly kind: Kind
  /** A process of the application, or a node. Undefined for lines about the whole run. */
  readonly subject: string | undefined
  readonly text: string
}

const faultLine = /^\* (\S+) of (node \d+|[\w.-]+)(.*)$/s
const isNode = (subject: string): boolean => subject.startsWith("node ")

const entryOf = (line: string): Entry => {
  const [, time = "0", rest = line] = /^ *([\d.]+) (.*)$/s.exec(line) ?? []
  const entry = (kind: Kind, subject: string | undefined, text: string) => ({ seconds: Number(time), kind, subject, text })
  if (rest.startsWith("VIOLATION ")) return entry("violation", undefined, rest.slice("VIOLATION ".length))
  if (rest.startsWith("--- ")) return entry("fault", undefined, rest.slice(4))
  const fault = faultLine.exec(rest)
  if (fault !== null) return entry("fault", fault[2], rest.slice(2))
  const [, name, mark, text = ""] = /^([\w.-]+)(:| ->| <-| db) (.*)$/s.exec(rest) ?? []
  if (name === undefined) return entry("broker", undefined, rest)
  if (mark === ":") return entry("log", name, text)
  return mark === " db" ? entry("table", name, text) : entry("message", name, `${mark === " ->" ? "→" : "←"} ${text}`)
}

const escaped = (text: string): string => text.replace(/[&<>"']/g, (character) => `&#${character.charCodeAt(0)};`)

/** A bar for each fault, in a row for each process and node. A bar links to its row of the table. */
const overview = (entries: ReadonlyArray<Entry>, endSeconds: number): string => {
  const startSeconds = entries[0]?.seconds ?? 0
  const percent = (seconds: number) => ((100 * seconds) / Math.max(endSeconds - startSeconds, 0.001)).toFixed(2)
  const barsBySubject = new Map<string, Array<string>>()
  for (const [index, { kind, seconds, subject, text }] of entries.entries()) {
    if (kind !== "fault" || subject === undefined || text.endsWith(" is over")) continue
    const isEnd = (one: Entry, at: number) => at > index && one.subject === subject && one.kind === "fault"
    const untilSeconds = entries.find(isEnd)?.seconds ?? endSeconds
    const place = `left:${percent(seconds - startSeconds)}%;width:${percent(untilSeconds - seconds)}%`
    const bar = `<a href="#e${index}" style="${place}" title="${escaped(text)}">${escaped(text.split(" ")[0] ?? "")}</a>`
    barsBySubject.set(subject, [...(barsBySubject.get(subject) ?? []), bar])
  }
  if (barsBySubject.size === 0) return "<p>No fault was injected.</p>"
  const lanes = [...barsBySubject].map(([name, bars]) => `<b>${escaped(name)}</b><div class="lane">${bars.join("")}</div>`)
  const axis = `<b></b><div class="axis"><span>${startSeconds.toFixed(1)} s</span><span>${endSeconds.toFixed(1)} s</span></div>`
  return `<div class="overview">${lanes.join("")}${axis}</div>`
}

const table = (entries: ReadonlyArray<Entry>): string => {
  const processes = [...new Set(entries.flatMap(({ subject }) => (subject === undefined || isNode(subject) ? [] : subject)))]
  const columns = [...processes, "cluster"]
  const rows = entries.map(({ kind, seconds, subject, text }, index) => {
    const column = subject === undefined || isNode(subject) ? processes.length : processes.indexOf(subject)
    const cells =
      subject === undefined && kind !== "broker"
        ? `<td colspan="${columns.length}">${escaped(text)}`
        : columns.map((_, at) => (at === column ? `<td>${escaped(text)}` : "<td>")).join("")
    return `<tr id="e${index}" class="${kind}"><th>${seconds.toFixed(4)}${cells}`
  })
  const head = `<tr><th class="time">seconds${columns.map((name) => `<th>${escaped(name)}`).join("")}`
  return `<table><thead>${head}<tbody>\n${rows.join("\n")}\n</table>`
}

const filters = { message: "messages", table: "tables and SQL", log: "logs of the application", broker: "logs of the cluster" }

const style = `
:root{color-scheme:light dark;font:14px/1.4 system-ui,sans-serif}body{margin:1.5rem}h1{font-size:1.3rem}label{margin-right:1rem}
pre{white-space:pre-wrap;background:#8882;padding:.6rem}
.overview{display:grid;grid-template-columns:max-content 1fr;gap:3px 1rem;margin:1rem 0}
.lane{position:relative;height:1.4rem;background:#8882}.axis{display:flex;justify-content:space-between}
.lane a{position:absolute;min-width:4px;height:100%;overflow:hidden;background:#e90;color:#000;text-decoration:none}
table{width:100%;margin-top:1rem;table-layout:fixed;border-collapse:collapse;font:12px/1.4 ui-monospace,monospace}
thead th{position:sticky;top:0;background:Canvas;border-bottom:1px solid}.time{width:5rem}tr{scroll-margin-top:40vh}
th{text-align:left;vertical-align:top}tbody th{font-weight:400}
td{border-left:1px solid #8884;padding:0 .4rem;white-space:pre-wrap;overflow-wrap:anywhere}
tr:hover,tr:target{outline:1px solid #888}.fault{background:#e904}.violation{background:#e334;font-weight:700}
.table{background:#2a52}.broker{opacity:.65}
${Object.keys(filters)
  .map((kind) => `#${kind}:not(:checked)~table .${kind}{display:none}`)
  .join("")}`

/** `command` is shown as the way to repeat the run. */
export const timelineHtml = ({ simulatedMs, trace, violations }: ClusterOutcome, command?: string): string => {
  const entries = trace.map(entryOf)
  const title = violations.length === 0 ? "The simulation passed" : "The simulation failed"
  const boxes = Object.entries(filters).map(
    ([kind, label]) =>
      `<input type="checkbox" id="${kind}"${kind === "broker" ? "" : " checked"}><label for="${kind}">${label}</label>`
  )
  return [
    `<!doctype html><html lang="en"><meta charset="utf-8"><title>${title}</title><style>${style}</style><body><h1>${title}</h1>`,
    ...violations.map((text) => `<pre class="violation">${escaped(text)}</pre>`),
    command === undefined ? "" : `<pre>${escaped(command)}</pre>`,
    overview(entries, simulatedMs / 1000),
    `<p><a href="#end">Go to the end of the run</a></p>`,
    ...boxes,
    table(entries),
    `<p id="end"></p></body></html>\n`
  ].join("\n")
}
