/**
 * Node programs that do only the unavoidable work of a broker, with public APIs. `npm run bench -- bounds` starts them.
 *
 *   node bare.mjs mqtt PORT [CERT KEY [CA]]   answers CONNECT, SUBSCRIBE and PUBLISH with QoS 1, over TLS if it has a certificate
 *   node bare.mjs log PORT DIR [PORT...]      answers Produce (checksum, one write and one sync for a group, copies to replicas) and Fetch
 *   node bare.mjs replica PORT DIR            stores those copies
 */
import { fdatasync, openSync, readFileSync, readSync, writevSync } from "node:fs"
import { connect, createServer } from "node:net"
import { join } from "node:path"
import { createServer as createTlsServer } from "node:tls"
import { crc32c } from "@effectmq/bytes/Crc32c"

const [role, portText, ...rest] = process.argv.slice(2)
const port = Number(portText)

/** `accept(socket)` returns the function that takes the socket's chunks. */
const serve = (accept, tls) => {
  const options = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 60_000, ...tls }
  const onSocket = (socket) => socket.on("data", accept(socket)).on("error", () => {})
  ;(tls === undefined ? createServer : createTlsServer)(options, onSocket).listen(port, "127.0.0.1", 4096)
}

/** The generator's packets are shorter than 128 bytes, and arrive whole. */
const mqtt = (certFile, keyFile, caFile) => {
  const [socketsByTopic, socketsByClientId] = [new Map(), new Map()]
  const connack = Buffer.from([0x20, 2, 0, 0])
  const trust = caFile && { ca: readFileSync(caFile), requestCert: true }
  const take = (socket, bytes) => {
    const answers = []
    for (let at = 0; at < bytes.length; at += 2 + bytes[at + 1]) {
      const type = bytes[at] >> 4
      if (type === 14) return socket.destroy()
      if (type === 1) {
        socketsByClientId.set(bytes.toString("latin1", at + 14, at + 14 + bytes[at + 13]), socket)
        socket.write(connack)
      } else if (type === 8) {
        socketsByTopic.set(bytes.toString("latin1", at + 6, at + 6 + bytes[at + 5]), socket)
        answers.push(0x90, 3, bytes[at + 2], bytes[at + 3], 1)
      } else if (type === 3) {
        const idAt = at + 4 + bytes[at + 3]
        socketsByTopic.get(bytes.toString("latin1", at + 4, idAt))?.write(bytes.subarray(at, at + 2 + bytes[at + 1]))
        answers.push(0x40, 2, bytes[idAt], bytes[idAt + 1])
      }
    }
    if (answers.length > 0) socket.write(Buffer.from(answers))
  }
  serve(
    (socket) => (bytes) => take(socket, bytes),
    certFile && { cert: readFileSync(certFile), key: readFileSync(keyFile), ...trust }
  )
}

/** Calls back with each frame, including its length. A frame that one chunk holds whole is not copied. */
const framesOf = (onFrame) => {
  let held
  return (chunk) => {
    let at = 0
    while (held !== undefined) {
      const wanted = held.length < 4 ? 4 : 4 + held.readInt32BE(0)
      const count = Math.min(wanted - held.length, chunk.length - at)
      held = Buffer.concat([held, chunk.subarray(at, at + count)])
      at += count
      if (held.length < wanted) return
      if (wanted === 4) continue
      onFrame(held)
      held = undefined
    }
    while (at + 4 <= chunk.length && at + 4 + chunk.readInt32BE(at) <= chunk.length) {
      const end = at + 4 + chunk.readInt32BE(at)
      onFrame(chunk.subarray(at, end))
      at = end
    }
    if (at < chunk.length) held = chunk.subarray(at)
  }
}

/** Appends the frames of one turn with one write and one sync. */
class Log {
  sizeBytes = 0
  syncedCount = 0
  onGroup = () => {}
  onSynced = () => {}
  #gathered = []
  #isBusy = false

  constructor(folder) {
    this.file = openSync(join(folder, `log-${port}`), "w+")
  }

  append(frame) {
    crc32c(frame)
    this.#gathered.push(frame)
    if (!this.#isBusy) setImmediate(() => this.#write())
    this.#isBusy = true
  }

  #write() {
    const group = this.#gathered.splice(0)
    this.#isBusy = group.length > 0
    if (!this.#isBusy) return
    this.onGroup(group)
    this.sizeBytes += writevSync(this.file, group, this.sizeBytes)
    fdatasync(this.file, () => {
      this.syncedCount += group.length
      this.onSynced()
      this.#write()
    })
  }
}

const replica = (folder) => {
  const log = new Log(folder)
  serve((socket) => {
    log.onSynced = () => {
      const count = Buffer.allocUnsafe(4)
      count.writeInt32BE(log.syncedCount)
      socket.write(count)
    }
    return framesOf((frame) => log.append(frame))
  })
}

const leader = (folder, ...replicaPorts) => {
  const log = new Log(folder)
  const [waiting, answer, memory] = [[], Buffer.alloc(64), Buffer.allocUnsafeSlow(2 ** 20)]
  answer.writeInt32BE(answer.length - 4)
  const replicas = replicaPorts.map((other) => {
    const one = { syncedCount: 0, socket: connect({ port: Number(other), host: "127.0.0.1", noDelay: true }) }
    one.socket.on("data", (bytes) => {
      one.syncedCount = bytes.readInt32BE(bytes.length - 4)
      log.onSynced()
    })
    return one
  })
  log.onGroup = (group) => {
    for (const { socket } of replicas) {
      socket.cork()
      for (const frame of group) socket.write(frame)
      socket.uncork()
    }
  }
  let answeredCount = 0
  log.onSynced = () => {
    const copied = replicas.length === 0 ? log.syncedCount : Math.max(...replicas.map(({ syncedCount }) => syncedCount))
    const committed = Math.min(log.syncedCount, copied)
    const countsBySocket = new Map()
    for (const socket of waiting.splice(0, committed - answeredCount))
      countsBySocket.set(socket, (countsBySocket.get(socket) ?? 0) + 1)
    answeredCount = committed
    for (const [socket, count] of countsBySocket) socket.write(count === 1 ? answer : Buffer.concat(Array(count).fill(answer)))
  }
  serve((socket) => {
    let position = 0
    return framesOf((frame) => {
      if (frame.readInt16BE(4) === 0) {
        waiting.push(socket)
        return log.append(frame)
      }
      // A Fetch gets the next MiB. The generator has one in flight, so the memory is free again by the next.
      position += memory.length
      readSync(log.file, memory, 0, memory.length, position % (log.sizeBytes - memory.length))
      crc32c(memory)
      memory.writeInt32BE(memory.length - 4)
      socket.write(memory)
    })
  })
}

;({ mqtt, log: leader, replica })[role](...rest)
