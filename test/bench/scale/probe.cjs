/**
 * Preloaded into every broker process of the benchmark. On SIGUSR2 it runs the request in the file `request` of the folder
 * `BENCH_PROBE_DIR`, and writes the result to `answer-PID`. With `BENCH_SLOW`, the clocks and timers of the process run that many times slower.
 * With `BENCH_STALLS`, it measures the longest turn of the event loop from the start on.
 */
const { readFileSync, renameSync, writeFileSync } = require("node:fs")
const { join } = require("node:path")

const folder = process.env.BENCH_PROBE_DIR
const slow = Number(process.env.BENCH_SLOW)

if (slow > 1) {
  const originMs = Number(process.env.BENCH_ORIGIN_MS)
  const timers = require("node:timers")
  const [dateNow, uptimeMs, nanoseconds] = [Date.now, performance.now.bind(performance), process.hrtime.bigint]
  for (const name of ["setTimeout", "setInterval"]) {
    const real = timers[name]
    timers[name] = Object.assign((task, ms, ...rest) => real(task, Math.min((ms || 0) * slow, 2 ** 31 - 1), ...rest), real)
    globalThis[name] = timers[name]
  }
  Date.now = () => Math.floor(originMs + (dateNow() - originMs) / slow)
  performance.now = () => uptimeMs() / slow
  process.hrtime.bigint = () => nanoseconds() / BigInt(slow)
  require("node:module").syncBuiltinESMExports()
}

const answer = (value) => {
  const path = join(folder, `answer-${process.pid}`)
  writeFileSync(`${path}.partial`, JSON.stringify(value))
  renameSync(`${path}.partial`, path)
}

/** A turn is measured as the main thread's processor time between two ticks of a timer, so other load on the machine does not add to it. */
const turns = {
  longestMs: 0,
  usedMs: 0,
  timer: undefined,
  tick() {
    const usedMs = Number.parseInt(readFileSync(`/proc/self/task/${process.pid}/schedstat`, "latin1"), 10) / 1e6
    turns.longestMs = Math.max(turns.longestMs, usedMs - turns.usedMs)
    turns.usedMs = usedMs
  },
  /** Begins a new measurement, and returns the result of the last one. */
  restart(tickMs) {
    turns.tick()
    const { longestMs } = turns
    turns.longestMs = 0
    clearInterval(turns.timer)
    turns.timer = setInterval(turns.tick, tickMs).unref()
    return longestMs
  }
}

let inspector
const requests = {
  memory: () => {
    globalThis.gc()
    globalThis.gc()
    answer(process.memoryUsage())
  },
  longestTurn: (tickMs) => answer(turns.restart(tickMs)),
  startProfile: () => {
    inspector = new (require("node:inspector").Session)()
    inspector.connect()
    inspector.post("Profiler.enable")
    inspector.post("Profiler.start", () => answer(true))
  },
  stopProfile: (prefix) =>
    inspector.post("Profiler.stop", (_, { profile }) => {
      writeFileSync(`${prefix}-${process.pid}.cpuprofile`, JSON.stringify(profile))
      inspector.disconnect()
      answer(true)
    })
}

if (require("node:worker_threads").isMainThread) {
  if (process.env.BENCH_STALLS) turns.restart(10)
  process.on("SIGUSR2", () => {
    const [name, argument] = JSON.parse(readFileSync(join(folder, "request"), "utf8"))
    requests[name](argument)
  })
}
