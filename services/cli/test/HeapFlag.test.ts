import { spawnSync } from "node:child_process"
import process from "node:process"
import { expect, it } from "vitest"
import { allocatorVariables, heapFlag, sharedExecArgv, startFlags, startVariables } from "../src/launcher/heapFlag.js"
import { bin } from "./cliProcess.js"

const gibibytes = (count: number) => count * 1024 ** 3
const limit = (mebibytes: number) => `--max-old-space-size=${mebibytes}`
const young = "--min-semi-space-size=4"

it("gives a broker half of the memory where Node would give it less", () => {
  const flags = [1, 4, 7, 64].map((count) => heapFlag("", 1, gibibytes(count)))
  expect(flags).toEqual(["", "", limit(3584), limit(32768)])
  expect(heapFlag("--enable-source-maps --max_old_space_size=100", 1, gibibytes(64))).toBe("")
})

it("keeps the young generation from shrinking, unless the machine is small or the user has sized it", () => {
  expect([1, 4, 64].map((count) => startFlags("", gibibytes(count)))).toEqual([[], [young], [limit(32768), young]])
  expect(startFlags(limit(6000), gibibytes(64))).toEqual([young])
  expect(startFlags("--max_semi_space_size=2", gibibytes(64))).toEqual([limit(32768)])
})

it("asks for nothing more once Node has the flags, so that the installed command restarts only once", () => {
  expect(startFlags(startFlags("", gibibytes(64)).join(" "), gibibytes(64))).toEqual([])
})

it("divides that half among the processes, unless the user has set a limit", () => {
  const own = ["--no-warnings", limit(32768), young]
  expect(sharedExecArgv(own, "", 4, gibibytes(64))).toEqual(["--no-warnings", young, limit(8192)])
  expect(sharedExecArgv(own, "", 16, gibibytes(64))).toEqual(["--no-warnings", young])
  expect(sharedExecArgv([limit(100)], "", 4, gibibytes(64))).toEqual([limit(100), young])
  expect(sharedExecArgv([], limit(100), 4, gibibytes(64))).toEqual([young])
})

it("gives the processes both flags if their supervisor was started without any", () => {
  expect(sharedExecArgv([], "", 4, gibibytes(64))).toEqual([limit(8192), young])
})

it("the command starts Node in its own process, with the limit and the arguments as they were given", () => {
  // The launcher starts Node again for a broker, and sets this variable.
  const isLast = "process.argv[2]!='start'||process.env.UV_THREADPOOL_SIZE"
  const report = `if(${isLast}){console.log(JSON.stringify([process.pid,process.execArgv,process.argv.slice(2)]));process.exit(7)}`
  const env = { ...process.env, UV_THREADPOOL_SIZE: undefined, NODE_OPTIONS: `--import=data:text/javascript,${report}` }
  for (const [words, flags] of [
    [["start", "a b", "*", ""], startFlags("")],
    [["status"], []]
  ]) {
    const { pid, status, stdout } = spawnSync(bin, words, { env, encoding: "utf8" })
    expect([status, JSON.parse(stdout)]).toEqual([7, [pid, flags, words]])
  }
})

it("the command passes on environment variables whose names a shell does not allow", () => {
  const report = "console.log(process.env['hub-password'],process.env['hub.user']);process.exit()"
  const env = { ...process.env, "hub-password": "a", "hub.user": "b", NODE_OPTIONS: `--import=data:text/javascript,${report}` }
  expect(spawnSync(bin, ["status"], { env, encoding: "utf8" }).stdout).toBe("a b\n")
})

it.runIf(process.platform === "linux")("a small process gives freed memory back, unless the user has tuned the allocator", () => {
  expect(Object.keys(allocatorVariables({}, gibibytes(2)))).toEqual(["MALLOC_MMAP_THRESHOLD_", "MALLOC_TRIM_THRESHOLD_"])
  const thresholdAt = (size: number) => allocatorVariables({}, gibibytes(size)).MALLOC_MMAP_THRESHOLD_
  expect([0.25, 0.5, 2].map(thresholdAt)).toEqual(["16384", "16384", "65536"])
  expect(allocatorVariables({}, gibibytes(3))).toEqual({})
  expect(allocatorVariables({ MALLOC_TRIM_THRESHOLD_: "1" }, gibibytes(1))).toEqual({})
})

it("enlarges the thread pool, unless the user has chosen its size", () => {
  expect(startVariables({}, gibibytes(3))).toEqual({ UV_THREADPOOL_SIZE: "6" })
  expect(startVariables({ UV_THREADPOOL_SIZE: "2" }, gibibytes(3))).toEqual({})
})
