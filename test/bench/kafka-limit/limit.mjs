/**
 * The limit: a bare server that takes the same requests, and does no more with them than must be done.
 *
 *     node limit.mjs <port> <topic> <file> <fsync|os> <bytes of a fetch: memory|file>
 *
 * Produce: the bytes of each request are appended to one file, with the sync policy given; what has gathered shares a sync. Fetch: bytes
 * from memory, or from the file by way of the page cache.
 */
import { closeSync, fdatasync, fstatSync, openSync, readSync, writevSync } from "node:fs"
import { createServer } from "node:net"
import { correlationAt, fetchAnswerHead, offsetAt, produceAnswer } from "../kafka/frames.mjs"

const [port, topic, path, sync, source] = process.argv.slice(2)
const file = openSync(path, source === "file" ? "r" : "a+")
const memory = Buffer.alloc(8 * 1024 * 1024, 1)
const fileBytes = fstatSync(file).size
const answer = produceAnswer(topic)

let waiting = []
let isSyncing = false

const answered = (requests) => {
  for (const { socket, correlationId } of requests) {
    const bytes = Buffer.from(answer)
    bytes.writeInt32BE(correlationId, 4)
    socket.write(bytes)
  }
}

const syncNow = () => {
  if (isSyncing || waiting.length === 0) return
  isSyncing = true
  const synced = waiting
  waiting = []
  fdatasync(file, () => {
    isSyncing = false
    answered(synced)
    syncNow()
  })
}

let gathered = []
let done = []
const append = () => {
  if (gathered.length > 0) writevSync(file, gathered)
  gathered = []
  const requests = done
  done = []
  if (sync === "fsync") {
    waiting.push(...requests)
    syncNow()
  } else answered(requests)
}

const fetched = (socket, correlationId, offset, bytesMax) => {
  const bytes = source === "file" ? Buffer.allocUnsafe(bytesMax) : memory.subarray(0, bytesMax)
  // A record stands for a thousand bytes: the reads go through the file, as the broker's do.
  const at = (offset * 1000) % Math.max(fileBytes - bytesMax, 1)
  if (source === "file") readSync(file, bytes, 0, bytesMax, at)
  const head = fetchAnswerHead(topic, bytes.length)
  head.writeInt32BE(correlationId, 4)
  socket.write(head)
  socket.write(bytes)
}

/** Length, key, version and correlation id. */
const headBytes = 12
const fetchKey = 1

createServer({ noDelay: true }, (socket) => {
  /** The first bytes of a request, until there are enough to know it. */
  let held = Buffer.alloc(0)
  /** Of the request that is coming in. */
  let left = 0
  let correlationId = 0
  socket.on("error", () => {})
  socket.on("data", (data) => {
    const chunk = held.length === 0 ? data : Buffer.concat([held, data])
    held = Buffer.alloc(0)
    let at = 0
    while (at < chunk.length) {
      if (left === 0) {
        const there = chunk.length - at
        const size = there < headBytes ? headBytes : 4 + chunk.readInt32BE(at)
        const isFetch = there >= headBytes && chunk.readInt16BE(at + 4) === fetchKey
        if (there < headBytes || (isFetch && there < size)) {
          held = chunk.subarray(at)
          break
        }
        correlationId = chunk.readInt32BE(at + correlationAt)
        if (isFetch) {
          const from = at + offsetAt(topic)
          fetched(socket, correlationId, Number(chunk.readBigInt64BE(from)), chunk.readInt32BE(from + 16))
          at += size
          continue
        }
        left = size
      }
      const taken = Math.min(left, chunk.length - at)
      if (gathered.length === 0) setImmediate(append)
      gathered.push(chunk.subarray(at, at + taken))
      at += taken
      left -= taken
      if (left === 0) done.push({ socket, correlationId })
    }
  })
}).listen(Number(port), "127.0.0.1")

process.on("SIGTERM", () => {
  closeSync(file)
  process.exit(0)
})
