/**
 * How the relief of memory reaches the clients. Only the code that owns their sockets uses this.
 */

/** The input of a client from which the broker has stopped reading. */
export interface PausedInput {
  /** An estimate of the memory that the input holds, including the system's buffer. */
  readonly bytes: number
  /** This figure changes whenever the broker reads from the client. */
  readonly position: number
}

/** A client for which the process holds memory. */
export interface MemoryConsumer {
  /** An estimate of the bytes that `shed` frees. */
  heldBytes(): number
  pausedInput?(): PausedInput | undefined
  /** Names the client in the log. */
  describe(): string
  /** Disconnects the client in the way of its protocol. */
  shed(): void
}

/** Bounds the system's memory for a client. `socket` is one of Node's sockets, or its handle. */
export interface SocketLimits {
  /** About what the system holds for a client that does not read. */
  readonly outputBytesMax: number
  limitBuffers(socket: object): void
  /** The input that waits in the system's buffer. */
  inputBytesOf(socket: object): number
  /** Makes the coming close reset the connection. The system would otherwise keep the unsent output for minutes. */
  discardOutput(socket: object): void
}

export class ClientRelief {
  /** Present in a container, whose limit includes the buffers of its sockets. */
  sockets: SocketLimits | undefined = undefined
  /** The heaps and buffers of the threads that own sockets. The main thread's own figures do not include them. */
  threadBytes = 0
  /** The connections of each listener. */
  readonly consumers = new Set<Iterable<MemoryConsumer>>()
  /** Reports a client that a listener has disconnected at once, because it could not wait for the relief. */
  noteShed: (consumer: MemoryConsumer, bytes: number) => void = () => {}
}
