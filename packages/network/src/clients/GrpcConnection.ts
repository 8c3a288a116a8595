/**
 * gRPC on an accepted `Connection`, so that it has the listener's TLS, limits and memory budget. HTTP/2 is Node's. Messages are bytes.
 */
import { constants, createServer, type IncomingHttpHeaders, type ServerHttp2Session, type ServerHttp2Stream } from "node:http2"
import { Duplex } from "node:stream"
import { keepPart } from "@effectmq/runtime/memory/keepPart"
import { perBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import type { Connection, ConnectionHandler } from "../connections/Connection.js"
import { guaranteedBytes, MemoryAccount, AccountPool } from "../budgets/AccountPool.js"

/** How every HTTP/2 connection begins. */
export const http2Preface = "PRI "

export const grpcStatus = { ok: 0, resourceExhausted: 8, unimplemented: 12, internal: 13 } as const

export interface GrpcCall {
  /** `/package.Service/Method`. */
  readonly path: string
  header(name: string): string | undefined
  /** False where the call is over. */
  send(message: Uint8Array): boolean
  end(status?: number, message?: string): void
}

export interface GrpcCallHandler {
  onMessage(message: Buffer): void
  /** The client sends nothing more. */
  onEnd(): void
  /** The last call, however it has ended. */
  onClose(): void
}

export interface GrpcService {
  readonly messageBytesMax: number
  accept(call: GrpcCall): GrpcCallHandler
  /** The client has broken the protocol or a limit. */
  refused(reason: string): void
  onClose(): void
}

const prefixBytes = 5
const streamsMax = 1024
const windowBytesMax = 4 * 1024 * 1024
const readPause = 1 << 15
/** About what an open call takes beside its headers and messages. */
export const callBytes = 8 * 1024

/** The open calls. Long polls keep many open, so they do not count against `limits.memoryBytesMax`, which does not grow with the node. */
const openCallsOf = perBudget(({ of: { grpcCalls } }) => new AccountPool(() => grpcCalls.bytesMax, grpcCalls))

const sizeOf = (headers: IncomingHttpHeaders): number =>
  Object.entries(headers).reduce((sum, [name, value]) => sum + name.length + String(value).length, 0)

class Call implements GrpcCall {
  readonly path: string
  private readonly chunks: Array<Buffer> = []
  private chunkBytes = 0
  private wantedBytes = prefixBytes
  private isEnded = false

  constructor(
    private readonly stream: ServerHttp2Stream,
    private readonly headers: IncomingHttpHeaders,
    private readonly service: GrpcService,
    private readonly memory: MemoryAccount
  ) {
    this.path = String(headers[":path"])
    const handler = service.accept(this)
    stream.on("data", (chunk: Buffer) => this.read(chunk, handler))
    stream.on("end", () => handler.onEnd())
    stream.on("close", () => {
      this.isEnded = true
      memory.give(this.chunkBytes)
      handler.onClose()
    })
  }

  header(name: string): string | undefined {
    return this.headers[name]?.toString()
  }

  send(message: Uint8Array): boolean {
    if (!this.begin()) return false
    const sizeBytes = prefixBytes + message.length
    if (!this.memory.take(sizeBytes)) {
      this.refuse(grpcStatus.resourceExhausted, "no memory for the answer")
      return false
    }
    noteAllocated(sizeBytes)
    const framed = Buffer.allocUnsafe(sizeBytes)
    framed[0] = 0
    framed.writeUInt32BE(message.length, 1)
    framed.set(message, prefixBytes)
    this.stream.write(framed, () => this.memory.give(sizeBytes))
    return true
  }

  end(status: number = grpcStatus.ok, message = ""): void {
    if (!this.begin()) return
    this.isEnded = true
    const trailers = { "grpc-status": status, "grpc-message": encodeURIComponent(Buffer.from(message).toString()) }
    this.stream.once("wantTrailers", () => this.stream.sendTrailers(trailers))
    this.stream.end()
  }

  /** Whether anything can still be sent. */
  private begin(): boolean {
    const { stream } = this
    if (this.isEnded || stream.destroyed || stream.closed) return false
    if (!stream.headersSent) stream.respond({ ":status": 200, "content-type": "application/grpc" }, { waitForTrailers: true })
    return true
  }

  private refuse(status: number, reason: string): void {
    this.service.refused(reason)
    this.end(status, reason)
  }

  private read(chunk: Buffer, handler: GrpcCallHandler): void {
    if (this.isEnded) return
    if (!this.memory.take(chunk.length)) return this.refuse(grpcStatus.resourceExhausted, "no memory for the request")
    this.chunkBytes += chunk.length
    if (this.chunkBytes < this.wantedBytes) return keepPart(this.chunks, chunk)
    let bytes = this.chunks.length === 0 ? chunk : Buffer.concat([...this.chunks.splice(0), chunk])
    while (!this.isEnded && bytes.length >= this.wantedBytes) {
      const length = bytes.readUInt32BE(1)
      if (bytes[0] !== 0) return this.refuse(grpcStatus.unimplemented, "compressed gRPC messages are not supported")
      if (length > this.service.messageBytesMax) return this.refuse(grpcStatus.resourceExhausted, `a request of ${length} bytes`)
      const end = prefixBytes + length
      this.wantedBytes = bytes.length < end ? end : prefixBytes
      if (bytes.length < end) break
      this.chunkBytes -= end
      this.memory.give(end)
      handler.onMessage(bytes.subarray(prefixBytes, end))
      bytes = bytes.subarray(end)
    }
    if (bytes.length > 0) keepPart(this.chunks, bytes)
  }
}

export class GrpcConnection implements ConnectionHandler {
  private readonly pipe: Duplex
  private readonly calls: MemoryAccount
  private hasFreeCall = true
  private session: ServerHttp2Session | undefined
  private resumeWriting: (() => void) | undefined

  constructor(
    private readonly connection: Connection,
    private readonly service: GrpcService
  ) {
    const { budget } = connection
    this.calls = new MemoryAccount([openCallsOf(budget.node)], {
      get tenant() {
        return budget.tenant
      },
      evicted: () => {
        service.refused("its open calls take too much memory")
        this.pipe.destroy()
      }
    })
    this.pipe = new Duplex({
      read: () => connection.resume(readPause),
      write: (chunk: Buffer, _, done) => {
        connection.write(chunk)
        if (connection.saturated) this.resumeWriting = done
        else done()
      }
    })
    this.pipe.on("error", () => undefined).on("close", () => connection.close("closed-by-broker"))
    const windowBytes = budget.node.of.grpcWindow.capped(windowBytesMax)
    const settings = { maxConcurrentStreams: streamsMax, initialWindowSize: windowBytes }
    // Node's own limit, in megabytes, counts answers that wait to be sent. The memory budget is the real one.
    const server = createServer({ settings, maxSessionMemory: 1024 })
    server.on("session", (session) => {
      this.session = session
      session.once("remoteSettings", () => session.destroyed || session.setLocalWindowSize(windowBytes))
    })
    server.on("sessionError", (error) => {
      service.refused(error.message)
      connection.close("protocol-error")
    })
    server.on("stream", (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => this.open(stream, headers, budget.memory))
    server.emit("connection", this.pipe)
  }

  private open(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, memory: MemoryAccount): void {
    stream.on("error", () => undefined)
    if (this.charge(stream, sizeOf(headers))) new Call(stream, headers, this.service, memory)
    else {
      this.service.refused("no memory for another call")
      // This code tells the client that it may repeat the call (RFC 9113, section 8.7).
      stream.close(constants.NGHTTP2_REFUSED_STREAM)
    }
  }

  /** One call with short headers is free, so that idle connections cannot lock out other clients. Returns false if there is no room. */
  private charge(stream: ServerHttp2Stream, headerBytes: number): boolean {
    const bytes = callBytes + headerBytes
    noteAllocated(bytes)
    if (this.hasFreeCall && headerBytes <= guaranteedBytes) {
      this.hasFreeCall = false
      stream.on("close", () => (this.hasFreeCall = true))
    } else if (this.calls.take(bytes)) stream.on("close", () => this.calls.give(bytes))
    else return false
    return true
  }

  onData(chunk: Buffer): void {
    if (!this.pipe.push(chunk)) this.connection.pause(readPause)
  }

  onDrain(): void {
    const resume = this.resumeWriting
    this.resumeWriting = undefined
    resume?.()
  }

  onClose(): void {
    this.calls.close()
    this.session?.destroy()
    this.pipe.destroy()
    this.service.onClose()
  }

  onShutdown(): void {
    this.connection.close("drain")
  }
}
