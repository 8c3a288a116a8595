/**
 * The results of a long run, kept on disk so that the run can be resumed. `test:full`, `test:peers` and `sim` share this mechanism.
 *
 * A run consists of items, such as test files or seeds. Each finished item has its own file, so an interruption loses only the items in
 * progress, and runs of different parts do not disturb each other. A result names the code that produced it.
 */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"

/** Joins consecutive numbered items: `server 1`, `server 2` and `server 3` become `server 1-3`. */
const condense = (items) => {
  const ranges = []
  for (const item of items) {
    const [, name, number] = /^(.*) (\d+)$/.exec(item) ?? [item, item]
    const previous = ranges.at(-1)
    if (previous?.name === name && previous.last + 1 === Number(number)) previous.last++
    else ranges.push({ item, name, first: Number(number), last: Number(number) })
  }
  return ranges.map(({ item, first, last }) => (last > first ? `${item}-${last}` : item))
}

const section = (title, lines) => (lines.length === 0 ? [] : [`${title}:`, ...lines.map((line) => `  ${line}`)])

export class RunResults {
  #folder
  #code
  #items
  #resultsByItem = new Map()

  /** A resumed run keeps the items that passed. Every other result of the given items is deleted. */
  constructor({ folder, code, items, isResumed }) {
    this.#folder = folder
    this.#code = code
    this.#items = items
    mkdirSync(folder, { recursive: true })
    for (const item of items) {
      const stored = isResumed ? this.#read(item) : undefined
      if (stored?.outcome === "passed") this.#resultsByItem.set(item, { ...stored, isEarlier: true })
      else rmSync(this.#pathOf(item), { force: true })
    }
  }

  #pathOf(item) {
    return join(this.#folder, `${encodeURIComponent(item)}.json`)
  }

  /** An item whose file is missing, or was cut short by an interruption, has no result. */
  #read(item) {
    try {
      return JSON.parse(readFileSync(this.#pathOf(item), "utf8"))
    } catch {
      return undefined
    }
  }

  #having(predicate) {
    return this.#items.filter((item) => predicate(this.#resultsByItem.get(item)))
  }

  isPending(item) {
    return !this.#resultsByItem.has(item)
  }

  record(item, { failures = [], skipped = [], isComplete = true }) {
    const outcome = failures.length > 0 ? "failed" : isComplete ? "passed" : "incomplete"
    const result = { outcome, failures, skipped, code: this.#code }
    this.#resultsByItem.set(item, result)
    writeFileSync(this.#pathOf(item), JSON.stringify(result))
  }

  summary() {
    const detailed = (items, field) =>
      items.flatMap((item) => [item, ...this.#resultsByItem.get(item)[field].map((line) => `  ${line}`)])
    const passed = this.#having((result) => result?.outcome === "passed" && result.code === this.#code)
    const earlier = passed.filter((item) => this.#resultsByItem.get(item).isEarlier)
    const outdated = this.#having((result) => result?.outcome === "passed" && result.code !== this.#code)
    const failed = this.#having((result) => result?.outcome === "failed")
    const notRun = this.#having((result) => result === undefined || result.outcome === "incomplete")
    const withSkipped = this.#having((result) => result?.skipped.length > 0)
    const counts = [
      `${passed.length} passed${earlier.length > 0 ? ` (${earlier.length} of them before this run was resumed)` : ""}`,
      ...(outdated.length > 0 ? [`${outdated.length} passed only with other code`] : []),
      `${failed.length} failed`,
      `${notRun.length} not run`
    ]
    return [
      ...section("Passed before the code changed, and not repeated", condense(outdated)),
      ...section("Skipped tests", detailed(withSkipped, "skipped")),
      ...section("Not run, or not completely", condense(notRun)),
      ...section("Failed", detailed(failed, "failures")),
      ...(failed.length + notRun.length > 0 ? ["Add --resume to the same command to run only what has not passed."] : []),
      counts.join(", ")
    ].join("\n")
  }
}
