/**
 * The worker thread that parses, compiles and compares new schemas.
 */
import { getHeapStatistics } from "node:v8"
import { parentPort, workerData } from "node:worker_threads"
import { setThreadShares } from "@effectmq/runtime/memory/threadShares"
import { answerTo } from "./inspect.js"

// The cache of parsed schemas takes its size from the budget of the process.
setThreadShares(workerData)

parentPort?.on("message", ([name, given]: Parameters<typeof answerTo>) =>
  parentPort?.postMessage([answerTo(name, given), getHeapStatistics().total_physical_size])
)
