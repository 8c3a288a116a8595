/**
 * The tutorials of docs/tutorials/simulation.md, as a reader follows them: the test finds the bug, its command repeats the failure, and the fix passes.
 */
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { expect, it, onTestFinished } from "vitest"
import { isFull } from "../support/Full.js"
import { Tool } from "../support/Tool.js"

const root = fileURLToPath(new URL("../..", import.meta.url))
const page = readFileSync(join(root, "docs", "tutorials", "simulation.md"), "utf8")

/** The program of a tutorial before and after its fix, and the first line of the output that the page shows. */
const tutorial = (title: string) => {
  const section = page.slice(page.indexOf(`## Tutorial: ${title}`))
  const block = (language: string) => new RegExp(`\`\`\`${language}\n([^]*?)\`\`\``).exec(section)?.[1] ?? ""
  const side = (dropped: string) =>
    block("diff")
      .split(/(?<=\n)/)
      .flatMap((line) => (line.startsWith(dropped) ? [] : line.slice(1)))
      .join("")
  return {
    buggy: block("ts"),
    fixed: block("ts").replace(side("+"), side("-")),
    reason: block("text").split(/: expected/)[0] ?? ""
  }
}

const tutorials = [
  ["a worker that loses orders", "order-worker.test.ts"],
  ["a payment that is credited twice", "payments.test.ts"]
]

it.each(tutorials)("%s: the fix gives the example %s", (title, file) => {
  expect(tutorial(title).fixed).toBe(readFileSync(join(root, "docs", "examples", file), "utf8"))
})

it.runIf(isFull).each(tutorials)("%s: fails, repeats, and passes after the fix", { timeout: 1_800_000 }, async (title, file) => {
  const { buggy, fixed, reason } = tutorial(title)
  const folder = mkdtempSync(join(tmpdir(), "effectmq-tutorial-"))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  symlinkSync(join(root, "node_modules"), join(folder, "node_modules"))
  const write = (program: string) => writeFileSync(join(folder, file), program)
  const run = async (command: string) => {
    const tool = new Tool("env", ["-C", folder, "-u", "VITEST", "NO_COLOR=1", "sh", "-c", command])
    return { code: await tool.exited, output: tool.stdout + tool.stderr }
  }

  write(buggy)
  const found = await run(`npx vitest run ${file}`)
  expect(found.output).toContain(reason)
  const [, command = "", timeline = ""] = /Reproduce: (.*)\nTimeline: +(.*)/.exec(found.output) ?? []
  rmSync(timeline)
  // The name of the timeline has the hash of the whole run.
  const repeated = await run(command)
  expect([repeated.code, repeated.output]).toEqual([1, expect.stringContaining(timeline)])
  expect(readFileSync(timeline, "utf8")).toContain("The simulation failed")

  write(fixed)
  const passed = await run(`npx vitest run ${file}`)
  expect(passed.code, passed.output).toBe(0)
})
