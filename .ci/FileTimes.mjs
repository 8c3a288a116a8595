/**
 * A Vitest reporter that ends a run with the processor time of each ring of tests, and with the files that cost most. Processor time
 * includes the brokers and clients that a file starts. A file whose elapsed time is much longer than its processor time mostly waits.
 */
import { relative } from "node:path"
import process from "node:process"

const filesShown = Number(process.env.TEST_TIMES_SHOWN ?? 20)

const costliest = (rows) => [...rows].sort((one, other) => other.processorSeconds - one.processorSeconds)

const lineOf = ({ name, processorSeconds, elapsedSeconds }) =>
  `${processorSeconds.toFixed(1).padStart(10)}${elapsedSeconds.toFixed(1).padStart(9)}  ${name}`

const sumOf = (name, rows) => ({
  name,
  processorSeconds: rows.reduce((sum, row) => sum + row.processorSeconds, 0),
  elapsedSeconds: rows.reduce((sum, row) => sum + row.elapsedSeconds, 0)
})

export default class FileTimes {
  files = []

  onTestModuleEnd(module) {
    const name = relative(process.cwd(), module.moduleId)
    const { collectDuration, duration } = module.diagnostic()
    this.files.push({
      name,
      ring: /^test\/[^/]+/.exec(name)?.[0] ?? "packages and services",
      // `test/support/measureFile.ts` sets it.
      processorSeconds: module.meta().processorSeconds ?? 0,
      elapsedSeconds: (collectDuration + duration) / 1000
    })
  }

  onTestRunEnd() {
    if (this.files.length < 2) return
    const filesOf = (ring) => this.files.filter((file) => file.ring === ring)
    const rings = [...new Set(this.files.map(({ ring }) => ring))].map((ring) => sumOf(ring, filesOf(ring)))
    const lines = [
      " processor  elapsed  (seconds)",
      ...costliest(this.files).slice(0, filesShown).map(lineOf),
      "",
      ...[...costliest(rings), sumOf("all files", this.files)].map(lineOf)
    ]
    process.stdout.write(`\n${lines.join("\n")}\n`)
  }
}
