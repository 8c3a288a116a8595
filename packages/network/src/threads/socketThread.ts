/**
 * The entry point of a socket thread. An exception ends the thread, and the main thread then closes its connections.
 */
import { Buffer } from "node:buffer"
import { parentPort, workerData } from "node:worker_threads"
import { SocketWorker } from "./worker/SocketWorker.js"

// A small buffer keeps its whole block of Node's pool alive.
Buffer.poolSize = 8 * 1024

parentPort?.on("message", new SocketWorker(parentPort, workerData).channel.receive).on("messageerror", (error) => {
  throw error
})
