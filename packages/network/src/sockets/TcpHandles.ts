/**
 * The only file of the broker that uses Node's internals: the TCP handle below `net.Socket`, and the requests that write to it.
 * `testedHandles` decides whether they may be used.
 *
 * All connections read into one buffer. Each chunk is copied out of it at once, so no chunk ever points into memory that is reused.
 */
import { Buffer } from "node:buffer"
import { type AddressInfo, type Server, Socket } from "node:net"
import process from "node:process"
import { copyChunk } from "./copyChunk.js"

/** None of these is called from within a method of `TcpHandles`. */
export interface HandleOwner {
  /** Is offered a long read in the shared buffer, before `onRead`. Returns whether it has copied the first `length` bytes itself. */
  absorb?(shared: Buffer, length: number): boolean
  onRead(chunk: Buffer): void
  onReadEnd(): void
  /** A pending write is complete. */
  onWritten(): void
  onShutDown(): void
  onFailed(): void
  onClosed(): void
}

interface Request {
  handle: TcpHandle | undefined
  /** Keeps the bytes of a pending write alive. */
  bytes: unknown
  oncomplete: (this: Request, status: number) => void
}

/** The numbers that the methods return are 0, or an error code of libuv. */
export interface TcpHandle {
  effectmqOwner: HandleOwner
  /** It is negative once the handle has been closed, or transferred to another thread. */
  readonly fd: number
  onread: (this: TcpHandle) => void
  onconnection: (error: number, client: TcpHandle) => void
  useUserBuffer(buffer: Buffer): void
  readStart(): number
  readStop(): number
  writeBuffer(request: Request, bytes: Buffer): number
  writev(request: Request, chunks: ReadonlyArray<Buffer>, areAllBuffers: true): number
  shutdown(request: Request): number
  close(closed?: (this: TcpHandle) => void): void
  reset(closed: (this: TcpHandle) => void): number
  getpeername(into: Partial<AddressInfo>): number
  getsockname(into: Partial<AddressInfo>): number
  /** A listener that the processes of `node:cluster` share lacks these two. */
  setNoDelay?(isOn: boolean): number
  setKeepAlive?(isOn: boolean, delaySeconds: number): number
}

interface StreamBinding {
  readonly WriteWrap: new () => Request
  readonly ShutdownWrap: new () => Request
  readonly streamBaseState: Int32Array
  readonly kReadBytesOrError: number
  readonly kLastWriteWasAsync: number
}

const endOfFile = -4095

/** Node keeps only the address of this buffer, so it must never be collected. */
const readBuffer = Buffer.allocUnsafeSlow(64 * 1024)

/** Shorter reads are cheap to copy twice, so they are not offered to `absorb`. */
const absorbedBytesMin = 4096

function onWritten(this: Request, status: number): void {
  if (status < 0) this.handle?.effectmqOwner.onFailed()
  else this.handle?.effectmqOwner.onWritten()
}

function onShutDown(this: Request): void {
  this.handle?.effectmqOwner.onShutDown()
}

function onClosed(this: TcpHandle): void {
  this.effectmqOwner.onClosed()
}

const setOptions = (handle: TcpHandle, keepAliveSeconds: number): boolean =>
  handle.setNoDelay?.(true) === 0 && handle.setKeepAlive?.(true, keepAliveSeconds) === 0

/** The constructor throws if Node does not offer the binding. */
export class TcpHandles {
  private readonly binding = (process as unknown as { binding(name: string): StreamBinding }).binding("stream_wrap")
  private readonly state = this.binding.streamBaseState
  private readonly isAsyncAt = this.binding.kLastWriteWasAsync
  /** Node does not touch the request of a write that the system takes at once, so the next write can use it again. */
  private request = new this.binding.WriteWrap()
  private readonly onRead: TcpHandle["onread"]

  constructor() {
    const { kReadBytesOrError, streamBaseState } = this.binding
    this.onRead = function () {
      const length = streamBaseState[kReadBytesOrError]
      if (length >= absorbedBytesMin && this.effectmqOwner.absorb?.(readBuffer, length) === true) return
      if (length > 0) this.effectmqOwner.onRead(copyChunk(readBuffer, 0, length))
      else if (length === endOfFile) this.effectmqOwner.onReadEnd()
      else if (length < 0) this.effectmqOwner.onFailed()
    }
  }

  /** From now on, the listening server creates a socket only if `wantsHandle` returns false. It still reports errors of accepting. */
  accept(server: Server, keepAliveSeconds: number, accepted: (handle: TcpHandle) => void, wantsHandle?: () => boolean): void {
    const listener = (server as unknown as { _handle: TcpHandle })._handle
    const { onconnection } = listener
    // On Linux, a connection inherits these options from its listener, which saves five system calls.
    const areInherited = setOptions(listener, keepAliveSeconds)
    listener.onconnection = (error, client) => {
      if (error !== 0 || wantsHandle?.() === false) return onconnection.call(listener, error, client)
      if (!areInherited) setOptions(client, keepAliveSeconds)
      accepted(client)
    }
  }

  /** Takes the handle of a socket that has no input in its buffer and no pending write. The socket is destroyed. */
  detach(socket: Socket): TcpHandle {
    const holder = socket as unknown as { _handle: TcpHandle | null }
    const handle = holder._handle as TcpHandle
    holder._handle = null
    socket.destroy()
    handle.readStop()
    return handle
  }

  /** Creates the socket that a server would have created for an accepted handle. */
  attach(handle: TcpHandle): Socket {
    return Reflect.construct(Socket, [{ handle, allowHalfOpen: true, readable: true, writable: true }])
  }

  /** The addresses are empty if the peer has already reset the connection. */
  addressesOf(handle: TcpHandle): readonly [remote: Partial<AddressInfo>, local: Partial<AddressInfo>] {
    const addresses = [{}, {}] as const
    handle.getpeername(addresses[0])
    handle.getsockname(addresses[1])
    return addresses
  }

  own(handle: TcpHandle, owner: HandleOwner): void {
    handle.effectmqOwner = owner
    handle.onread = this.onRead
    handle.useUserBuffer(readBuffer)
  }

  setReading(handle: TcpHandle, isReading: boolean): boolean {
    return (isReading ? handle.readStart() : handle.readStop()) === 0
  }

  /** The bytes of a pending write must not change until `onWritten`. */
  write(handle: TcpHandle, bytes: Buffer, header?: Buffer): "taken" | "pending" | "failed" {
    const { request } = this
    const error = header === undefined ? handle.writeBuffer(request, bytes) : handle.writev(request, [header, bytes], true)
    if (error === 0 && this.state[this.isAsyncAt] === 0) return "taken"
    this.request = new this.binding.WriteWrap()
    Object.assign(request, { handle, bytes: [header, bytes], oncomplete: onWritten })
    return error === 0 ? "pending" : "failed"
  }

  /** Ends the output. Returns whether `onShutDown` follows. */
  shutDown(handle: TcpHandle): boolean {
    return handle.shutdown(Object.assign(new this.binding.ShutdownWrap(), { handle, oncomplete: onShutDown })) === 0
  }

  /** Closes an owned handle whose output has not been ended, and discards the output that the system holds. */
  reset(handle: TcpHandle): void {
    handle.reset(onClosed)
  }

  close(handle: TcpHandle): void {
    handle.close(handle.effectmqOwner === undefined ? undefined : onClosed)
  }
}
