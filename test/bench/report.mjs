/**
 * Formats figures as Markdown tables, for the terminal and for the marked sections of a page that `--write` replaces.
 */
import { readFileSync, writeFileSync } from "node:fs"

const { version } = JSON.parse(readFileSync(new URL("../../package.json", import.meta.url), "utf8"))

export const today = () => new Date().toISOString().slice(0, 10)

const beginOf = (section) => `<!-- ${section}: begin -->`
const endOf = (section) => `<!-- ${section}: end -->`

/** Columns, in their order. */
const peerNames = {
  effectmq: "EffectMQ",
  before: "earlier build",
  mosquitto: "Mosquitto",
  "mosquitto-nodelay": "Mosquitto, no delay",
  aedes: "aedes",
  flashmq: "FlashMQ"
}

export const number = (value) => {
  if (value === undefined || Number.isNaN(value)) return "-"
  if (value >= 1000) return Math.round(value).toLocaleString("en-US")
  return value >= 100 ? value.toFixed(0) : value.toPrecision(3)
}

export const median = (values) => {
  const sorted = [...values].sort((a, b) => a - b)
  const middle = Math.floor(sorted.length / 2)
  return sorted.length % 2 === 1 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2
}

const spread = (values) => (values.length > 1 ? ` (${number(Math.min(...values))} to ${number(Math.max(...values))})` : "")

/** Ours over theirs, and whether that is enough. */
const compare = (one, ours, theirs) => {
  if (ours === undefined || theirs === undefined) return undefined
  const ratio = ours / theirs
  return { ratio, met: one.higherIsBetter ? ratio >= one.must.factor : ratio <= one.must.factor }
}

/** The goal, and whether it is met: beside Mosquitto, that is beside each way of running it. */
const judge = (one, ours, comparisons) => {
  if (one.must.bound !== undefined) {
    return { goal: `${one.must.bound} ${one.unit} or less`, met: ours === undefined ? undefined : ours <= one.must.bound }
  }
  const goal = one.higherIsBetter ? `${one.must.factor} times Mosquitto` : "no worse than Mosquitto"
  const known = comparisons.filter((comparison) => comparison !== undefined)
  return { goal, met: known.length === 0 ? undefined : known.every(({ met }) => met) }
}

/** One row per case: cells by column name. `results` maps peer name to its runs. */
export const rowOf = (name, one, results) => {
  const medianOf = (peer, key) => {
    const values = (results[peer] ?? []).map((run) => run[key]).filter((value) => value !== undefined)
    return values.length === 0 ? undefined : median(values)
  }
  const of = (peer) => medianOf(peer, "value")
  const cell = (peer) => {
    if (results[peer] === undefined) return ""
    if (of(peer) === undefined) return "did not work"
    const more = ["p50", "p99 in ms", "at first", "uncached", "median round trip in ms", "longest"].filter(
      (key) => medianOf(peer, key) !== undefined
    )
    const moreText = more.map((key) => `, ${key} ${number(medianOf(peer, key))}`).join("")
    return `${number(of(peer))}${moreText}${peer === "effectmq" ? spread(results[peer].map((run) => run.value)) : ""}`
  }
  const beside = ["mosquitto", "mosquitto-nodelay"].map((peer) => compare(one, of("effectmq"), of(peer)))
  const [ratio, ratioNoDelay] = beside.map((comparison) => (comparison === undefined ? "" : `${comparison.ratio.toFixed(2)}x`))
  const { goal, met } = judge(one, of("effectmq"), one.must.bound === undefined ? beside : [])
  return {
    case: name,
    what: one.title,
    unit: one.unit,
    ...Object.fromEntries(Object.entries(peerNames).map(([peer, peerName]) => [peerName, cell(peer)])),
    ratio: one.must.bound === undefined ? ratio : "",
    "ratio, no delay": one.must.bound === undefined ? ratioNoDelay : "",
    goal,
    met: met === undefined ? "" : met ? "yes" : "no"
  }
}

const line = (cells) => `| ${cells.join(" | ")} |`

export const table = (rows) => {
  const columns = Object.keys(rows[0])
  return [line(columns), line(columns.map(() => "---")), ...rows.map((row) => line(columns.map((column) => row[column])))].join(
    "\n"
  )
}

export const sectionOf = (path, section) => {
  const page = readFileSync(path, "utf8")
  const [from, to] = [page.indexOf(beginOf(section)), page.indexOf(endOf(section))]
  if (from < 0 || to < from) throw new Error(`${path} has no section ${beginOf(section)}`)
  const start = from + beginOf(section).length
  return { head: page.slice(0, start), body: page.slice(start, to), tail: page.slice(to) }
}

/** Replaces what is between the two marks of a section. */
export const replaceSection = (path, section, text) => {
  const { head, tail } = sectionOf(path, section)
  writeFileSync(path, `${head}\n\n${text}\n\n${tail}`)
}

/** Replaces the row with the same first cell in a section that is a table, or adds it at the end. */
export const replaceRow = (path, section, cells) => {
  const rows = sectionOf(path, section).body.trim().split("\n")
  const index = rows.findIndex((row) => row.startsWith(line(cells.slice(0, 1))))
  rows[index < 0 ? rows.length : index] = line(cells)
  replaceSection(path, section, rows.join("\n"))
}

/** Replaces a section of `page` with `lines`, followed by the version, the date and the machine. */
export const writeSection = (section, lines, machine, page) =>
  replaceSection(page, section, `${lines.join("\n")}\n\nEffectMQ ${version}, measured ${today()}; ${machine}.`)
