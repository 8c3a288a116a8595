/**
 * An ordinary AMQP client in a thread of its own. It asks every few milliseconds until it is told to stop, and answers with its longest round
 * trip: by the clock, and in processor time of the broker's main thread.
 */
import { readFileSync } from "node:fs"
import { parentPort, workerData } from "node:worker_threads"
import { Connection } from "../amqp/Connection.mjs"
import { qos } from "../amqp/frames.mjs"
import { sleep } from "../processes.mjs"

const { pid, port } = workerData
const cpuMs = () => Number(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, "utf8").split(" ")[0]) / 1e6

const connection = await Connection.open(port)
let isOver = false
parentPort.once("message", () => {
  isOver = true
})
parentPort.postMessage("ready")
const longest = { clockMs: 0, cpuMs: 0 }
while (!isOver) {
  const [began, cpuBefore] = [performance.now(), cpuMs()]
  await connection.ask(qos(1))
  longest.clockMs = Math.max(longest.clockMs, performance.now() - began)
  longest.cpuMs = Math.max(longest.cpuMs, cpuMs() - cpuBefore)
  await sleep(3)
}
connection.socket.destroy()
parentPort.postMessage(longest)
