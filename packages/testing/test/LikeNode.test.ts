/**
 * A simulated process behaves as a Node process does.
 */
import { execFile } from "node:child_process"
import crypto from "node:crypto"
import os from "node:os"
import process from "node:process"
import { setTimeout as sleep } from "node:timers/promises"
import { fileURLToPath } from "node:url"
import { describe, expect, it, onTestFinished, vi } from "vitest"
import { programs } from "./nodePrograms.mjs"
import { simulateJob } from "./simulateJob.js"

const script = fileURLToPath(new URL("nodePrograms.mjs", import.meta.url))

const inNode = (name: string) =>
  new Promise<string>((resolve) => execFile(process.execPath, [script, name], (_, stdout) => resolve(stdout.trimEnd())))

it.each(Object.entries(programs))("Node and the simulator print the same for %s", async (name, program) => {
  const expected = await inNode(name)
  // The run ends before a program that has crashed is restarted.
  const { lines, violations } = await simulateJob(program, 1)
  const printed = lines.flatMap((line) => /^\S+ job: (?!exits because)(.*)$/s.exec(line)?.[1] ?? [])
  expect(violations).toEqual([])
  expect(expected).not.toBe("")
  expect(printed.join("\n")).toBe(expected)
})

it("handlers, variables and the exit code end with their process, and never reach the test", async () => {
  const seen = () => [process.listenerCount("SIGHUP"), process.env["SIMULATED_NAME"], process.exitCode]
  const before = seen()
  const { lines } = await simulateJob(async () => {
    console.log(...seen())
    process.on("SIGHUP", () => {})
    process.env["SIMULATED_NAME"] = "set"
    process.exitCode = 9
    process.abort()
  }, 2)
  expect(lines.filter((line) => !line.includes("SIGABRT"))).toEqual([
    "0.0000 job: 0 undefined undefined",
    "1.0000 job: 0 undefined undefined"
  ])
  expect(seen()).toEqual(before)
  expect(Object.hasOwn(process, "kill") && !Object.hasOwn(process, "prependOnceListener")).toBe(true)
})

it("each start has its own id, and the same identity and random numbers in every run", async () => {
  const { pid } = process
  // The package uuid keeps the function in the same way.
  const { randomUUID } = crypto
  const run = () =>
    simulateJob(() => {
      console.log(os.hostname(), process.pid, randomUUID())
      process.send?.("ready")
      process.abort()
    }, 2)
  const { lines } = await run()
  const [first, second] = [lines[0], lines[2]].map((line) => line.split(" ").slice(2))
  expect([first[0], first[1] === second[1], process.pid]).toEqual(["job", false, pid])
  expect((await run()).lines).toEqual(lines)
})

it("a fake of fetch is called", async () => {
  onTestFinished(() => void vi.unstubAllGlobals())
  vi.stubGlobal("fetch", async () => new Response("faked"))
  const { lines, violations } = await simulateJob(async () => console.log(await (await fetch("http://localhost:3000")).text()))
  expect([violations, lines]).toEqual([[], ["0.0000 job: faked"]])
})

describe("SIGTERM", () => {
  it.each<readonly [string, (() => unknown) | undefined, string]>([
    ["ends a process without a handler at once", undefined, "1.0000 job: stops because of SIGTERM"],
    [
      "lets a handler finish",
      () => sleep(2000).then(() => process.exit(0)),
      "3.0000 job: stops because it called process.exit(0)"
    ],
    ["is followed by a kill", () => {}, "11.0000 job: stops because it was still running 10 seconds after SIGTERM"]
  ])("%s", async (_, handler, line) => {
    const main = () => {
      if (handler !== undefined) process.on("SIGTERM", handler)
      return sleep(60_000)
    }
    const { isDone, lines } = await simulateJob(main, 15, (job) => job.world.sleep(1000).then(() => job.terminate()))
    expect([isDone, lines]).toEqual([false, [line]])
  })
})
