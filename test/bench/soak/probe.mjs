/**
 * Preloaded into a broker. It answers `GET /usage` and `GET /snapshot` on the loopback port in `PROBE_PORT`.
 * A heap snapshot is written to the file in `PROBE_SNAPSHOT`, whose path is the answer.
 *
 * `/usage` forces no collection, because that would lower the resident memory. Live memory is the lowest use since the last full collection.
 */
import { createServer } from "node:http"
import { constants, PerformanceObserver } from "node:perf_hooks"
import { writeHeapSnapshot } from "node:v8"
import { isMainThread } from "node:worker_threads"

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
  createServer(({ url }, response) => {
    response.setHeader("connection", "close")
    response.end(JSON.stringify(url === "/snapshot" ? writeHeapSnapshot(process.env.PROBE_SNAPSHOT) : usage()))
  })
    .listen(Number(process.env.PROBE_PORT), "127.0.0.1")
    .unref()
}
