/**
 * Preloaded into every broker process of the benchmark. On SIGUSR2 it runs the request in the file `request` of the folder
 * `BENCH_PROBE_DIR`, and writes the result to `answer-PID`. With `BENCH_SLOW`, the clocks and timers of the process run that many times slower.
 * With `BENCH_STALLS`, it measures the longest turn of the event loop from the start on. With `BENCH_STEP_PROFILES`, it also profiles the start.
 */
const { openSync, readFileSync, readSync, renameSync, writeFileSync } = require("node:fs")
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

/** `readFileSync` would allocate 64 KiB for each look, which causes full collections. */
const schedstat = { file: undefined, bytes: Buffer.alloc(64) }
const usedNanoseconds = () => {
  schedstat.file ??= openSync(`/proc/self/task/${process.pid}/schedstat`, "r")
  return Number.parseInt(schedstat.bytes.toString("latin1", 0, readSync(schedstat.file, schedstat.bytes, 0, 64, 0)), 10)
}

const nowUs = () => Number(process.hrtime.bigint() / 1000n)

/**
 * A turn is measured as the main thread's processor time between two ticks of a timer, so other load on the machine does not add to it.
 * V8 meanwhile writes the steps of its garbage collector to a file, so that the benchmark can subtract them.
 */
const turns = {
  /** The intervals that took long, in microseconds of the monotonic clock. */
  long: [],
  longestShortMs: 0,
  /** The longest step that the broker's scheduler has reported, with the name of its job. */
  longestStep: undefined,
  usedMs: 0,
  tickedAtUs: nowUs(),
  timer: undefined,
  tick() {
    const usedMs = usedNanoseconds() / 1e6
    const turn = { ms: usedMs - turns.usedMs, fromUs: turns.tickedAtUs, toUs: nowUs(), atSeconds: process.uptime() }
    if (turn.ms > 30) turns.long.push(turn)
    else turns.longestShortMs = Math.max(turns.longestShortMs, turn.ms)
    turns.usedMs = usedMs
    turns.tickedAtUs = turn.toUs
  },
  /** Begins a new measurement, and returns the result of the last one. */
  restart(tickMs) {
    turns.tick()
    const { long, longestShortMs, longestStep } = turns
    // Node writes out its buffer of trace events whenever the categories change.
    turns.tracing.disable()
    turns.tracing.enable()
    Object.assign(turns, { longestShortMs: 0, ended: long, long: [], usedMs: usedNanoseconds() / 1e6, tickedAtUs: nowUs() })
    turns.longestStep = undefined
    clearInterval(turns.timer)
    clearImmediate(turns.immediate)
    if (tickMs > 10) turns.follow()
    else turns.timer = setInterval(turns.tick, tickMs).unref()
    return { long, longestShortMs, longestStep }
  },
  /** A rare timer would report many short turns as one. An unreferenced immediate runs in every turn, and does not wake the process. */
  follow() {
    if (nowUs() - turns.tickedAtUs >= 10_000) turns.tick()
    turns.immediate = setImmediate(turns.follow).unref()
  },
  start() {
    require("node:diagnostics_channel").subscribe("effectmq:job-step", (step) => {
      if (step.ms > (turns.longestStep?.ms ?? 0)) turns.longestStep = step
    })
    // Only the second category has the sweeping that V8 does outside a collection.
    turns.tracing = require("node:trace_events").createTracing({ categories: ["v8", "disabled-by-default-v8.gc"] })
    // The first result is dropped, because Node's own start comes before its event loop.
    turns.restart(10)
  }
}

/** Counted from the first request for them. */
let fullCollections
const countFullCollections = () => {
  const { constants, PerformanceObserver } = require("node:perf_hooks")
  fullCollections = 0
  new PerformanceObserver((list) => {
    fullCollections += list.getEntries().filter(({ detail }) => detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR).length
  }).observe({ type: "gc" })
}

let inspector
const startProfile = () => {
  inspector = new (require("node:inspector").Session)()
  inspector.connect()
  inspector.post("Profiler.enable")
  inspector.post("Profiler.start")
}

/** No `fdatasync` begins for so long. */
const stallDisk = (stallMs) => {
  const [fs, { syncBuiltinESMExports }] = [require("node:fs"), require("node:module")]
  const { fdatasync } = fs
  const held = []
  fs.fdatasync = (...call) => void held.push(call)
  syncBuiltinESMExports()
  setTimeout(() => {
    fs.fdatasync = fdatasync
    syncBuiltinESMExports()
    for (const call of held) fdatasync(...call)
  }, stallMs)
  answer(true)
}

const requests = {
  stallDisk,
  memory: () => {
    globalThis.gc()
    globalThis.gc()
    answer(process.memoryUsage())
  },
  turns: (tickMs) => answer(turns.restart(tickMs)),
  fullCollections: () => {
    if (fullCollections === undefined) countFullCollections()
    answer(fullCollections)
  },
  startProfile: () => {
    if (inspector === undefined) startProfile()
    answer(true)
  },
  stopProfile: (prefix) =>
    inspector.post("Profiler.stop", (_, { profile }) => {
      writeFileSync(`${prefix}-${process.pid}.cpuprofile`, JSON.stringify({ ...profile, longTurns: turns.ended }))
      inspector.disconnect()
      inspector = undefined
      answer(true)
    })
}

if (require("node:worker_threads").isMainThread) {
  if (process.env.BENCH_STALLS) turns.start()
  if (process.env.BENCH_STEP_PROFILES) startProfile()
  // A program of the benchmark can add requests of its own.
  globalThis.benchProbe = { answer, requests }
  process.on("SIGUSR2", () => {
    const [name, argument] = JSON.parse(readFileSync(join(folder, "request"), "utf8"))
    requests[name](argument)
  })
}
