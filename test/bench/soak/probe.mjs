/**
 * Preloaded into a broker. It answers `GET /usage` and `GET /snapshot` on the loopback port in `PROBE_PORT`.
 * A heap snapshot is written to the file in `PROBE_SNAPSHOT`, whose path is the answer.
 *
 * `/usage` forces no collection, because that would lower the resident memory. Live memory is the lowest use since the last full collection.
 */
import { createServer } from "node:http"
import { Session } from "node:inspector"
import { constants, PerformanceObserver } from "node:perf_hooks"
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises"
import { setFlagsFromString, writeHeapSnapshot } from "node:v8"
import { runInNewContext } from "node:vm"
import { isMainThread } from "node:worker_threads"

/** The debugger indexes the lines of each script. Without that index, a snapshot can scan the whole bundle for each function. */
const indexLines = () => {
  const session = new Session()
  session.connect()
  session.post("Debugger.enable")
  session.disconnect()
}

/** A file request holds its buffer, which can be larger than all that a round may add. */
const hasFileRequest = () => process.getActiveResourcesInfo().some((name) => name.startsWith("FSReq"))

/** A collection delays all timers. The heartbeats that then fire together hold an output buffer each, until the end of their turn. */
const untilIdle = async () => {
  for (let idleLooks = 0; idleLooks < 5;) {
    const before = performance.eventLoopUtilization()
    await sleep(20)
    await nextTurn()
    await nextTurn()
    idleLooks = performance.eventLoopUtilization(before).utilization < 0.2 && !hasFileRequest() ? idleLooks + 1 : 0
  }
}

/** It comes from a context of its own, which must be in every snapshot exactly once. */
let collect

/** The finalizers of a collection run after it, and release more. */
const snapshot = async () => {
  indexLines()
  setFlagsFromString("--expose-gc")
  collect ??= runInNewContext("gc")
  for (let count = 0; count < 3; count++) {
    collect()
    await untilIdle()
  }
  return writeHeapSnapshot(process.env.PROBE_SNAPSHOT)
}

if (isMainThread) {
  let liveBytes = Number.POSITIVE_INFINITY
  const usage = () => {
    const now = process.memoryUsage()
    liveBytes = Math.min(liveBytes, now.heapUsed + now.arrayBuffers)
    return { ...now, liveBytes }
  }
  new PerformanceObserver((list) => {
    if (list.getEntries().some(({ detail }) => detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR))
      liveBytes = Number.POSITIVE_INFINITY
    usage()
  }).observe({ entryTypes: ["gc"] })
  createServer(async ({ url }, response) => {
    response.setHeader("connection", "close")
    response.end(JSON.stringify(url === "/snapshot" ? await snapshot() : usage()))
  })
    .listen(Number(process.env.PROBE_PORT), "127.0.0.1")
    .unref()
}
