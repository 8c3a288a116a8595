/**
 * `npm run bench -- features`: the processor time of each feature beside its plain path, at its usual size and at ten times that size.
 */
import { mkdirSync } from "node:fs"
import { join, resolve } from "node:path"
import { number } from "../report.mjs"
import type { Settings } from "../scale/Cluster.mjs"
import { type Broker, type Setup, startBroker } from "./Bench.ts"
import { measureCase, type Result } from "./measure.ts"
import { controlOf, type Row, rows, rowsMatching } from "./table.ts"

export interface Options {
  readonly chosen?: ReadonlyArray<string> | undefined
  readonly flags: { readonly profiles?: string; readonly set?: ReadonlyArray<string> }
  readonly list?: boolean | undefined
  readonly machine: string
  readonly runs: number
  readonly say: (text: string) => void
  readonly seconds: number
}

/** The control, the usual size and the large size share the seconds of a case. */
const sideCount = 3

const sizeText = ({ size: [usual, of] }: Row) => `${usual.toLocaleString("en")} ${of}`
const ratioText = (ratio: number | undefined) => (ratio === undefined ? "" : `${number(ratio)}x`)
const tableLine = (...cells: ReadonlyArray<string>) => `| ${cells.join(" | ")} |`

const resultLine = (row: Row, { controlMicros, growth, micros, ratio }: Result): string => {
  const control = row.control === undefined ? "" : `${row.control}, ${number(controlMicros)}`
  const goal = row.goal === undefined || ratio === undefined ? "" : `${row.goal}x, ${ratio <= row.goal ? "met" : "missed"}`
  return tableLine(row.name, number(micros), control, ratioText(ratio), sizeText(row), ratioText(growth), goal)
}

/** Starts each broker when a case first needs it. */
const brokersWith = (settings: Settings) => {
  const brokersBySetup = new Map<Setup | undefined, Broker>()
  const stop = async (isKept: (setup: Setup | undefined) => boolean = () => false) => {
    for (const [setup, { resources }] of brokersBySetup) {
      if (!isKept(setup) && brokersBySetup.delete(setup)) await resources.close()
    }
  }
  const brokerFor = async (setup: Setup | undefined) =>
    brokersBySetup.get(setup) ?? brokersBySetup.getOrInsert(setup, await startBroker(setup ?? {}, settings))
  const logs = () => [...brokersBySetup.values()].flatMap(({ cluster }) => cluster.nodes.map((node) => node.log().slice(-1000)))
  return { brokerFor, logs, stop }
}

export const benchFeatures = async ({ chosen = ["*"], flags, list, machine, runs, say, seconds }: Options): Promise<number> => {
  const given = (flags.set ?? []).map((text) => /^([^=]+)=(.*)$/.exec(text)?.slice(1) ?? [])
  const unknown = chosen.filter((pattern) => rowsMatching(pattern).length === 0)
  if (unknown.length > 0 || given.some(({ length }) => length === 0)) {
    say(unknown.length > 0 ? `No case matches ${unknown.join(", ")}. --list names the cases.` : "--set takes key=value.")
    return 2
  }
  const matching = new Set(chosen.flatMap(rowsMatching))
  const rowsBySubject = Map.groupBy(
    rows.filter((row) => matching.has(row)),
    ({ subject }) => subject
  )
  if (list) {
    for (const [subject, own] of rowsBySubject) {
      say(`${subject}/`)
      for (const row of own) say(`  ${row.name}: ${row.what} (${sizeText(row)}${row.control ? `; beside ${row.control}` : ""})`)
    }
    return 0
  }
  // The brokers are killed, so Node's own flag would write no profile. Each case gets its own instead.
  delete process.env["BENCH_PROFILES"]
  if (flags.profiles !== undefined) mkdirSync(flags.profiles, { recursive: true })
  const { brokerFor, logs, stop } = brokersWith(Object.fromEntries(given))
  const roundMicros = (seconds * 1e6) / sideCount / runs
  const columns = ["case", "µs", "control, µs", "ratio", "size", "growth at ten times the size", "goal"]
  say(`${machine}\n\n${tableLine(...columns)}\n${tableLine(...columns.map(() => "---"))}`)
  let failures = 0
  for (const own of rowsBySubject.values()) {
    for (const [at, row] of own.entries()) {
      const profilePath = flags.profiles && join(resolve(flags.profiles), row.name)
      try {
        say(resultLine(row, await measureCase(row, controlOf(row), { brokerFor, profilePath, roundMicros, rounds: runs })))
        const later = own.slice(at + 1).flatMap((next) => [next, controlOf(next) ?? next])
        await stop((setup) => later.some((next) => next.setup === setup))
      } catch (error) {
        failures++
        say(`\n${row.name} FAILED: ${error instanceof Error ? error.stack : error}\n${logs().join("\n")}`)
        await stop()
      }
    }
  }
  return failures === 0 ? 0 : 1
}
