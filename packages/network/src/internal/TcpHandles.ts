/**
 * The only file of the broker that uses Node's internals: the TCP handle below `net.Socket`, and the requests that write to it.
 * `testedHandles` decides whether they may be used.
 *
 * Node allocates a new buffer for each read, so no chunk ever points into memory that is reused.
 */
import { Buffer } from "node:buffer"
import type { AddressInfo, Server, Socket } from "node:net"
import process from "node:process"

/** None of these is called from within a method of `TcpHandles`. */
export interface HandleOwner {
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
  onread: (this: TcpHandle, bytes: ArrayBuffer) => void
  onconnection: (error: number, client: TcpHandle) => void
  readStart(): number
  readStop(): number
  writeBuffer(request: Request, bytes: Buffer): number
  writev(request: Request, chunks: ReadonlyArray<Buffer>, areAllBuffers: true): number
  shutdown(request: Request): number
  close(closed?: (this: TcpHandle) => void): void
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
  readonly kArrayBufferOffset: number
  readonly kLastWriteWasAsync: number
}

const endOfFile = -4095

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
    const { kArrayBufferOffset, kReadBytesOrError, streamBaseState } = this.binding
    this.onRead = function (bytes) {
      const length = streamBaseState[kReadBytesOrError]
      if (length > 0) this.effectmqOwner.onRead(Buffer.from(bytes, streamBaseState[kArrayBufferOffset], length))
      else if (length === endOfFile) this.effectmqOwner.onReadEnd()
      else if (length < 0) this.effectmqOwner.onFailed()
    }
  }

  /** From now on, the listening server creates no sockets. It still reports errors of accepting. */
  accept(server: Server, keepAliveSeconds: number, accepted: (handle: TcpHandle) => void): void {
    const listener = (server as unknown as { _handle: TcpHandle })._handle
    const { onconnection } = listener
    // On Linux, a connection inherits these options from its listener, which saves five system calls.
    const areInherited = setOptions(listener, keepAliveSeconds)
    listener.onconnection = (error, client) => {
      if (error !== 0) return onconnection.call(listener, error, client)
      if (!areInherited) setOptions(client, keepAliveSeconds)
      accepted(client)
    }
  }

  /** Takes the handle of a socket that has just connected, and has read nothing. The socket is destroyed. */
  detach(socket: Socket): TcpHandle {
    const holder = socket as unknown as { _handle: TcpHandle | null }
    const handle = holder._handle as TcpHandle
    holder._handle = null
    socket.destroy()
    handle.readStop()
    return handle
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

  close(handle: TcpHandle): void {
    handle.close(handle.effectmqOwner === undefined ? undefined : onClosed)
  }
}
