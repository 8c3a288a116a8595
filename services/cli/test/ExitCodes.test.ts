/** A command that has not finished its work does not exit with 0. The admin API is a stand-in that answers as each test needs. */
import { spawn } from "node:child_process"
import { once } from "node:events"
import { closeSync, existsSync, openSync, writeFileSync } from "node:fs"
import { createServer, type ServerResponse } from "node:http"
import type { AddressInfo } from "node:net"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { stopChildren } from "../src/processes/stopChildren.js"
import { bin, launch, outcomeOf, temporaryDirectory } from "./cliProcess.js"

const server = createServer()
let directory: Awaited<ReturnType<typeof temporaryDirectory>>

beforeAll(async () => {
  directory = await temporaryDirectory()
  await once(server.listen(0, "127.0.0.1"), "listening")
})

afterAll(async () => {
  server.close().closeAllConnections()
  await directory.remove()
})

const target = () => ["--admin", `http://127.0.0.1:${(server.address() as AddressInfo).port}`]
const nextRequest = async () => (await once(server, "request"))[1] as ServerResponse

const start = async (...words: ReadonlyArray<string>) => {
  const child = launch([...words, ...target()])
  return { child, outcome: outcomeOf(child), response: await nextRequest() }
}

describe("the exit code", { timeout: 60_000 }, () => {
  it.each([
    ["SIGINT", 130],
    ["SIGTERM", 143]
  ] as const)("of a backup that %s interrupts is %i", async (signal, code) => {
    const folder = join(directory.path, signal)
    const { child, outcome, response } = await start("backup", folder)
    response.flushHeaders()
    child.kill(signal)
    expect(await outcome).toMatchObject({ code, stdout: "", stderr: expect.stringContaining(`stopped by ${signal}`) })
    expect(existsSync(folder)).toBe(false)
  })

  it("is 141 if the secrets of devices cannot be delivered", async () => {
    const { child, outcome, response } = await start("user", "devices", "one")
    child.stdout?.destroy()
    response.end(JSON.stringify({ devices: [{ name: "one", secret: "s" }], skipped: [] }))
    expect((await outcome).code).toBe(141)
  })

  it.each([
    [[], 0],
    [["queues q: refused"], 1]
  ])("does not depend on a reader that has had enough: %j gives %i", async (failed, code) => {
    const file = join(directory.path, "definitions.json")
    writeFileSync(file, "{}")
    const { child, outcome, response } = await start("definitions", "import", file)
    child.stdout?.destroy()
    response.end(JSON.stringify({ imported: { users: 1 }, skipped: failed, failed }))
    expect((await outcome).code).toBe(code)
  })

  it("is 1 if the output does not fit on the disk", async () => {
    const full = openSync("/dev/full", "w")
    const child = spawn(process.execPath, [bin, "tenant", "list", ...target()], { stdio: ["ignore", full, "pipe"] })
    closeSync(full)
    const outcome = outcomeOf(child)
    ;(await nextRequest()).end("[]")
    expect(await outcome).toMatchObject({ code: 1, stderr: expect.stringContaining("ENOSPC") })
  })
})

it.each([
  ["stops in order", "process.exit(0)", undefined],
  ["fails while it stops", "process.exit(3)", "process 1 ended with exit code 3"],
  ["has to be killed", "", "process 1 was killed (SIGKILL)"]
])("the stop of a child process that %s", async (_, onSignal, problem) => {
  const program = `process.on("SIGTERM", () => { ${onSignal} }); setInterval(() => {}, 1000); console.log("ready")`
  const child = spawn(process.execPath, ["--eval", program])
  await once(child.stdout, "data")
  const stop = stopChildren([["process 1", child]], onSignal === "" ? 1 : 60_000)
  const reported = await Effect.runPromise(Effect.catchDefect(stop, (defect) => Effect.succeed((defect as Error).message)))
  expect(reported).toBe(problem && `the stop was not orderly: ${problem}`)
})
