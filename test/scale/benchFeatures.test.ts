/** The table of `npm run bench -- features`. Nothing here is timed. */
import { readdirSync, readFileSync } from "node:fs"
import { describe, expect, it, onTestFinished } from "vitest"
import { Resources } from "../bench/features/Bench.ts"
import { Arrivals, polling } from "../bench/features/flows.ts"
import { benchFeatures, type Options } from "../bench/features/main.ts"
import { startProgram } from "../bench/features/startProgram.ts"
import { controlOf, type Row, rows, rowsMatching } from "../bench/features/table.ts"

const namesOf = (some: ReadonlyArray<Row>) => some.map(({ name }) => name)

const run = async (options: Partial<Options>) => {
  const lines: Array<string> = []
  const code = await benchFeatures({ flags: {}, machine: "", runs: 1, seconds: 1, say: (line) => lines.push(line), ...options })
  return { code, lines }
}

describe("the table", () => {
  it("finds exactly one case by each name", () => {
    expect(namesOf(rows.filter(({ name }) => rowsMatching(name).length !== 1))).toEqual([])
  })

  it("leads from each case through its controls to a plain path", () => {
    const endsPlainly = (row: Row | undefined, stepsLeft: number): boolean =>
      row !== undefined && stepsLeft > 0 && (row.control === undefined || endsPlainly(controlOf(row), stepsLeft - 1))
    expect(namesOf(rows.filter((row) => !endsPlainly(row, rows.length)))).toEqual([])
  })

  it("has no case without a control, except the plain paths of others", () => {
    const controls = new Set(rows.map(({ control }) => control))
    const plain = rows.filter(({ control }) => control === undefined)
    expect(namesOf(plain.filter(({ goal, name }) => !controls.has(name) || goal !== undefined))).toEqual([])
  })

  it("gives each case a whole size", () => {
    expect(namesOf(rows.filter(({ size: [usual] }) => !Number.isInteger(usual) || usual < 1))).toEqual([])
  })
})

describe("the command", () => {
  it("lists the cases of names, globs and subjects, each once", async () => {
    const { code, lines } = await run({ list: true, chosen: ["rocketmq/", "mqtt-quic*", "mqtt-quic"] })
    expect(code).toBe(0)
    expect(lines.map((line) => line.split(":")[0].trim())).toEqual([
      "mqtt/",
      "mqtt-quic",
      "mqtt-quic-single",
      "rocketmq/",
      "rocketmq-send",
      "rocketmq-pull",
      "rocketmq-grpc"
    ])
  })

  it.each([
    [{ chosen: ["mqtt", "mqqt"] }, "No case matches mqqt."],
    [{ flags: { set: ["log.level"] } }, "key=value"]
  ])("refuses %j", async (options, text) => {
    expect(await run(options)).toEqual({ code: 2, lines: [expect.stringContaining(text)] })
  })
})

it("profiles the program whose time a case counts", async () => {
  const resources = new Resources()
  onTestFinished(async () => void (await resources.close()))
  const { profiler, step } = await startProgram(resources, "embedded-publish", 0, 10)
  await profiler?.start()
  expect(await step()).toBe(1000)
  await profiler?.stop(resources.path("a case"))
  const profiles = readdirSync(resources.path(".")).map((name) => readFileSync(resources.path(name), "utf8"))
  expect(profiles.map((text) => text.includes("features/program.ts"))).toEqual([true])
}, 30_000)

describe("a step", () => {
  it("counts messages that arrive before it waits, and fails with its connection", async () => {
    const arrivals = new Arrivals()
    arrivals.add(3)
    await arrivals.expect(2)
    const waiting = arrivals.expect(2)
    arrivals.fail(new Error("closed"))
    await expect(waiting).rejects.toThrow("closed")
  })

  it("polls only for the messages that are missing", async () => {
    let pollCount = 0
    const receiver = polling(async () => {
      pollCount++
      return 3
    })
    await receiver.expect(4)
    await receiver.expect(2)
    expect(pollCount).toBe(2)
  })
})
