/**
 * Preloaded into every broker process of the benchmark. On SIGUSR2 it runs the request in the file `request` of the folder
 * `BENCH_PROBE_DIR`, and writes the result to `answer-PID`. With `BENCH_SLOW`, the clocks and timers of the process run that many times slower.
 * With `BENCH_STALLS`, it measures the longest turn of the event loop from the start on. With `BENCH_STEP_PROFILES`, it also profiles the start.
 */
const { openSync, readFileSync, readSync, renameSync, writeFileSync } = require("node:fs")
const { join } = require("node:path")
const { constants: collectionKinds } = require("node:perf_hooks")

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
 * The share of that interval which the garbage collector took is left out.
 */
const turns = {
  /** The intervals that took long, and the collections, in microseconds of the monotonic clock. */
  long: [],
  collections: [],
  /** The times from the start of a full collection to its end. Node does not report the marking steps in between, so they count as turns. */
  markings: [],
  longestMs: 0,
  usedMs: 0,
  tickedAtUs: nowUs(),
  timer: undefined,
  tick() {
    const usedMs = usedNanoseconds() / 1e6
    const turn = { ms: usedMs - turns.usedMs, fromUs: turns.tickedAtUs, toUs: nowUs(), atSeconds: process.uptime() }
    if (turn.ms > 30) turns.long.push(turn)
    else turns.longestMs = Math.max(turns.longestMs, turn.ms)
    turns.usedMs = usedMs
    turns.tickedAtUs = turn.toUs
  },
  withoutCollections({ fromUs, ms, toUs }) {
    const within = turns.collections.filter(({ atUs }) => atUs >= fromUs && atUs < toUs)
    return ms * Math.max(0, 1 - within.reduce((sum, { us }) => sum + us, 0) / (toUs - fromUs))
  },
  /** Begins a new measurement, and returns the result of the last one. */
  restart(tickMs) {
    for (const turn of turns.long) {
      turn.ownMs = turns.withoutCollections(turn)
      turn.isMarking = turns.markings.some(({ fromUs, toUs }) => fromUs < turn.toUs && turn.fromUs < toUs)
    }
    const longestMs = turns.long.reduce((most, { ownMs }) => Math.max(most, ownMs), turns.longestMs)
    Object.assign(turns, { longestMs: 0, ended: turns.long, long: [], paused: turns.collections, collections: [] })
    clearInterval(turns.timer)
    clearImmediate(turns.immediate)
    if (tickMs > 10) turns.follow()
    else turns.timer = setInterval(turns.tick, tickMs).unref()
    return longestMs
  },
  /** A rare timer would report many short turns as one. An unreferenced immediate runs in every turn, and does not wake the process. */
  follow() {
    if (nowUs() - turns.tickedAtUs >= 10_000) turns.tick()
    turns.immediate = setImmediate(turns.follow).unref()
  },
  start() {
    const originUs = nowUs() - performance.now() * 1000
    ;new (require("node:perf_hooks").PerformanceObserver)((list) => {
      for (const { detail, duration, startTime } of list.getEntries()) {
        const [atUs, { kind }, marking] = [originUs + startTime * 1000, detail, turns.markings.at(-1)]
        turns.collections.push({ atUs, us: duration * 1000, kind })
        if (kind === collectionKinds.NODE_PERFORMANCE_GC_INCREMENTAL && marking?.toUs !== Infinity)
          turns.markings.push({ fromUs: atUs, toUs: Infinity })
        if (kind === collectionKinds.NODE_PERFORMANCE_GC_MAJOR && marking?.toUs === Infinity) marking.toUs = atUs
      }
    }).observe({ entryTypes: ["gc"] })
    // Node's own start comes before its event loop.
    turns.usedMs = usedNanoseconds() / 1e6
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

const requests = {
  memory: () => {
    globalThis.gc()
    globalThis.gc()
    answer(process.memoryUsage())
  },
  // Node reports collections a turn or two later.
  longestTurn: (tickMs) => {
    turns.tick()
    setTimeout(() => setImmediate(() => answer(turns.restart(tickMs))), 1)
  },
  /** Of the last measurement: each long turn, with the time since the start of the process. */
  longTurns: () => answer(turns.ended),
  /** Answers the pauses of the garbage collector in the last measurement. */
  pauses: () =>
    answer({
      longestMs: turns.paused.reduce((most, { us }) => Math.max(most, us), 0) / 1000,
      totalMs: turns.paused.reduce((sum, { us }) => sum + us, 0) / 1000,
      fullCount: turns.paused.filter(({ kind }) => kind === collectionKinds.NODE_PERFORMANCE_GC_MAJOR).length
    }),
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
