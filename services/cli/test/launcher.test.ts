/**
 * The launcher, mostly on a runtime that has no `execve`. A child inherits the pipes, so `outcomeOf` resolves only once no process is left.
 */
import { type ChildProcess, spawn } from "node:child_process"
import { once } from "node:events"
import process from "node:process"
import { fileURLToPath } from "node:url"
import * as FileSystem from "effect/FileSystem"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished } from "vitest"
import { awaitKilledOwner } from "../src/processes/awaitKilledOwner.js"
import { startFlags } from "../src/launcher/heapFlag.js"
import { spawnWithLifeline } from "../src/launcher/lifeline.js"
import { outcomeOf, said } from "./cliProcess.js"

const entry = fileURLToPath(new URL("./launchedProgram.mjs", import.meta.url))

const start = (
  program: string,
  words: ReadonlyArray<string> = [],
  environment = {},
  channel: ReadonlyArray<"ipc" | "pipe"> = []
) => {
  const env = { PROGRAM: program, ...environment }
  const parent = spawn(process.execPath, [entry, "start", ...words], {
    env,
    detached: true,
    stdio: ["pipe", "pipe", "pipe", ...channel]
  })
  let isGone = false
  const outcome = outcomeOf(parent).finally(() => (isGone = true))
  onTestFinished(() => void (isGone || process.kill(-Number(parent.pid), "SIGKILL")))
  return { parent, outcome }
}

const readyPid = async (parent: ChildProcess) => Number(/ready (\d+)/.exec(await said(parent, /ready \d+\n/))?.[1])

it("runs the broker as a child with the flags and the arguments, and passes on its exit code", async () => {
  const words = ["a b", "", "--processes", "auto"]
  const { parent, outcome } = start("report", words)
  const { code, stdout } = await outcome
  const { pid, ...given } = JSON.parse(stdout)
  expect(given).toEqual({ flags: ["--max-old-space-size=32768", "--min-semi-space-size=4"], words: ["start", ...words] })
  expect([code, pid === parent.pid]).toEqual([7, false])
})

it.each<[string, Array<string>, object, Array<"ipc">]>([
  ["on a small machine", [], { GIBIBYTES: "4" }, []],
  ["if the user has set the limit", [], { NODE_OPTIONS: "--max-old-space-size=100" }, []],
  ["with an IPC channel", [], {}, ["ipc"]],
  ["for a supervisor", ["--processes", "2"], {}, []],
  ["with a preloaded module", [], { NODE_OPTIONS: "--require node:os" }, []],
  ["if the configuration is an inherited descriptor", ["--config", "/dev/fd/11"], {}, []],
  ["if a variable names an inherited descriptor", [], { EFFECTMQ_MQTT_TLS_KEY_FILE: "/dev/fd/3" }, []]
])("starts no second process %s", async (_, words, environment, channel) => {
  const { parent, outcome } = start("report", words, environment, channel)
  expect(JSON.parse((await outcome).stdout).pid).toBe(parent.pid)
})

it("starts again under the same process id where it can", async () => {
  const { parent, outcome } = start("report", ["a b"], { HAS_EXECVE: "1" })
  const flags = startFlags("", 64 * 1024 ** 3)
  expect(JSON.parse((await outcome).stdout)).toEqual({ pid: parent.pid, flags, words: ["start", "a b"] })
})

it("keeps an inherited descriptor, which `execve` would close", async () => {
  const env = { PROGRAM: "read", HAS_EXECVE: "1", PATH: process.env.PATH }
  const shell = spawn("bash", ["--norc", "-c", '"$0" "$1" start --config <(printf settings)', process.execPath, entry], { env })
  expect(await outcomeOf(shell)).toEqual({ code: 0, stdout: "settings\n", stderr: "" })
})

it.each([
  ["does not start again if a preloaded module has a pipe to the parent", ["pipe"], false],
  ["starts again with a preloaded module that has no such pipe", [], true]
] as const)("%s", async (_, channel, hasFlags) => {
  const { outcome } = start("report", [], { HAS_EXECVE: "1", NODE_OPTIONS: "--require node:os" }, channel)
  expect(JSON.parse((await outcome).stdout).flags.length > 0).toBe(hasFlags)
})

it("keeps the lifeline to its parent, which `execve` would close", async () => {
  const env = { PROGRAM: "blocked", HAS_EXECVE: "1" }
  const child = spawnWithLifeline([entry, "start"], { stdio: ["ignore", "pipe", "pipe"], env })
  onTestFinished(() => void child.kill("SIGKILL"))
  await readyPid(child)
  child.stdio[3]?.destroy()
  expect(await once(child, "exit")).toEqual([null, "SIGKILL"])
})

it("shares standard input and standard error with the child", async () => {
  const { parent, outcome } = start("echo")
  parent.stdin?.end("hello")
  expect(await outcome).toEqual({ code: 0, stdout: "", stderr: "hello" })
})

it("forwards signals", async () => {
  const signals = ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT", "SIGABRT", "SIGUSR1", "SIGUSR2"] as const
  const { parent, outcome } = start("signals", signals)
  const pid = await readyPid(parent)
  for (const signal of signals) await Promise.all([said(parent, new RegExp(signal)), parent.kill(signal)])
  process.kill(pid, "SIGKILL")
  expect(await outcome).toMatchObject({ stdout: `ready ${pid}\n${signals.join("\n")}\n`, stderr: "" })
})

it.each(["SIGTERM", "SIGKILL"] as const)("dies of %s if the child does", async (signal) => {
  const { parent, outcome } = start("signals")
  process.kill(await readyPid(parent), signal)
  expect(await once(parent, "exit")).toEqual([null, signal])
  await outcome
})

it("a killed parent takes a child with it whose event loop is blocked", async () => {
  const { parent, outcome } = start("blocked")
  await readyPid(parent)
  parent.kill("SIGKILL")
  expect((await outcome).stdout).not.toContain("orderly")
})

it("a parent that is killed before the child has started leaves no child", async () => {
  expect((await start("blocked", [], { KILL_AT_ONCE: "1" }).outcome).code).toBeNull()
})

it("duplicates of a signal do not cut short a stop that blocks the event loop", async () => {
  const { parent, outcome } = start("slowStop")
  await readyPid(parent)
  process.kill(-Number(parent.pid), "SIGINT")
  expect(await outcome).toMatchObject({ code: 0, stdout: expect.stringContaining("stopping") })
})

it("a later signal does not wait for the stop", async () => {
  const { parent, outcome } = start("slowStop", ["endless"])
  await readyPid(parent)
  await Promise.all([said(parent, /stopping/), parent.kill("SIGINT")])
  const exitCodeAfterSignal = () => {
    parent.kill("SIGINT")
    return parent.exitCode
  }
  await expect.poll(exitCodeAfterSignal).toBe(1)
  await outcome
})

it("a start waits while the last owner of its directory is exiting, and for no other owner", async () => {
  const stat = (state: string, flags: number, threads: number) =>
    `9 (a) b) ${state} 1 9 9 0 -1 ${flags} ${"0 ".repeat(10)}${threads} 0`
  const unread = async (...stats: Array<string>) => {
    const readFileString = (path: string) => Effect.sync(() => (path === "/proc/9/stat" ? (stats.shift() ?? "") : "9\n"))
    await Effect.runPromise(Effect.provide(awaitKilledOwner("data"), FileSystem.layerNoop({ readFileString })))
    return stats
  }
  expect(await unread(stat("R", 0x40040c, 1), stat("Z", 0x40040c, 2), stat("Z", 0x40040c, 1), "next")).toEqual(["next"])
  expect(await unread(stat("S", 0x400000, 11), "next")).toEqual(["next"])
})
