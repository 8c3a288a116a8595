/**
 * The memory budget of this process, as the parts that hold bytes see it. A server measures the process and keeps these figures current.
 * Without a server, as in a simulation, the budget is unlimited. docs/reference/memory.md describes the stages.
 */

/** The stages of relief. Each includes the earlier ones. */
export const memoryStage = { normal: 0, reclaiming: 1, slowing: 2, shedding: 3, refusing: 4 } as const

export type MemoryStage = (typeof memoryStage)[keyof typeof memoryStage]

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
  /** A process with ample memory limits a socket only once it has to slow its clients. */
  readonly limitsAlways: boolean
  limitBuffers(socket: object): void
  /** The input that waits in the system's buffer. */
  inputBytesOf(socket: object): number
  /** Makes the coming close reset the connection. The system would otherwise keep the unsent output for minutes. */
  discardOutput(socket: object): void
}

/** About what the objects of a buffer and of its message take beside the bytes. */
const copyOverheadBytes = 512

class ProcessMemory {
  limitBytes = Number.POSITIVE_INFINITY
  /** The part of the limit that is left for messages and state, after the program itself and the room for garbage. */
  workingBytes = Number.POSITIVE_INFINITY
  /** Near the limit, this figure is from the latest garbage collection. */
  usedBytes = 0
  /** What a burst may take if nothing is collected meanwhile. Reads that have begun cannot be stopped, so together they stay below it. */
  spareBytes = Number.POSITIVE_INFINITY
  /** Present in a container, whose limit includes the buffers of its sockets. */
  sockets: SocketLimits | undefined = undefined
  stage: MemoryStage = memoryStage.normal
  /** Refusing new state has not been enough, so new subscriptions and all but a few connections are refused too. */
  isExhausted = false
  /** With more sessions, retained messages, delayed messages and consumer groups, those of a failed node would not fit beside them. */
  lacksFailoverRoom = false
  /** The heap is nearly at its own limit, which is usually half of the budget. */
  isHeapFull = false
  /** The bytes that clients may still send until the next refill. */
  intakeBytes = Number.POSITIVE_INFINITY
  /**
   * The garbage that the reads and requests of rules and connectors may still make until the next refill. No client slows
   * such work down, so it could otherwise cause so many collections that the node would not answer its peers in time.
   */
  backgroundBytes = Number.POSITIVE_INFINITY
  /** Called when `intakeBytes` has been refilled, and `backgroundBytes` may have been. */
  readonly refillListeners = new Set<() => void>()
  private readonly backgroundWaiters: Array<() => void> = []
  /** The connections of each listener. */
  readonly consumers = new Set<Iterable<MemoryConsumer>>()
  /** Reports a client that a listener has disconnected at once, because it could not wait for the relief. */
  noteShed: (consumer: MemoryConsumer, bytes: number) => void = () => {}
  /** A timer alone would be too slow to notice a burst, so `check` is also called after this many bytes. */
  uncheckedBytesLeft = Number.POSITIVE_INFINITY
  check: () => void = () => {}
  /** `onBurst` is called once when this many bytes have been allocated. */
  bytesUntilBurst = Number.POSITIVE_INFINITY
  onBurst: () => void = () => {}
  /** `onStep` is called when this many bytes have been allocated, and sets the next step. It paces the young collections. */
  bytesUntilStep = Number.POSITIVE_INFINITY
  onStep: () => void = () => {}

  /** With a budget of 2 GiB or more, or none, the bounds that only a small node needs are off, at least until memory is short. */
  get isAmple(): boolean {
    return this.limitBytes >= 2 * 1024 ** 3
  }

  /** Whether bytes that are also on a disk should be read from there. */
  get isShort(): boolean {
    return this.stage >= memoryStage.reclaiming
  }

  /** Whether the bounds for a small node apply now. */
  get isScarce(): boolean {
    return !this.isAmple || this.isShort
  }

  get refusesState(): boolean {
    return this.stage === memoryStage.refusing
  }

  /** The most that one kind of state may take in the heap, so that a restart can load it. */
  get heapStateBytesMax(): number {
    return this.limitBytes / 4
  }

  /** What a burst may still take before relief could act. It is never so little that clients make no progress. */
  get burstBytesMax(): number {
    return Math.max((7 / 8) * this.limitBytes - this.usedBytes, this.workingBytes / 8)
  }

  /** Lowers the limit of one part to a share of the budget. */
  capped(bytesMax: number, share: number): number {
    return Math.min(bytesMax, Math.floor(share * this.workingBytes))
  }

  cappedIfScarce(bytesMax: number, share: number): number {
    return this.isScarce ? this.capped(bytesMax, share) : bytesMax
  }

  /** The limit for one kind of state. While new state is refused, only a kind that holds little may still grow. */
  stateLimit(bytesMax: number): number {
    return this.refusesState ? this.capped(bytesMax, 1 / 64) : bytesMax
  }

  /** `stateLimit` for state in the heap that moves to another node if this one fails. */
  movableLimit(bytesMax: number): number {
    if (this.lacksFailoverRoom || this.isHeapFull) return this.capped(bytesMax, 1 / 64)
    return Math.min(this.stateLimit(bytesMax), this.heapStateBytesMax)
  }

  /** A backlog that is read for clients fills memory as fast as their own messages do, so it draws from the same intake. */
  noteRead(bytes: number): void {
    this.intakeBytes -= bytes
  }

  /** Runs `read` now, or after the next refill if the intake is used up. */
  whenReadable(read: () => void): void {
    const later = () => {
      this.refillListeners.delete(later)
      read()
    }
    if (this.intakeBytes > 0) read()
    else this.refillListeners.add(later)
  }

  /** Runs `work` now, or after the next refill of `backgroundBytes`, even if other work takes all of that refill. */
  whenBackgroundMayRun(work: () => void): void {
    if (this.backgroundBytes > 0) work()
    else this.backgroundWaiters.push(work)
  }

  refillBackground(bytes: number): void {
    this.backgroundBytes = bytes
    for (const work of this.backgroundWaiters.splice(0)) work()
  }

  /** Reports new buffers. This may collect garbage and change the stage, but it calls no part of the broker. */
  allocated(bytes: number): void {
    this.uncheckedBytesLeft -= bytes
    this.bytesUntilBurst -= bytes
    if (this.bytesUntilBurst <= 0) {
      this.bytesUntilBurst = Number.POSITIVE_INFINITY
      this.onBurst()
    }
    this.bytesUntilStep -= bytes
    if (this.bytesUntilStep <= 0) this.onStep()
    if (this.uncheckedBytesLeft <= 0) this.check()
  }

  /** Reports the copy of a message. One disconnect can copy thousands, and their originals stay until a collection. */
  copied(bytes: number): void {
    this.allocated(bytes + copyOverheadBytes)
  }
}

export const processMemory = new ProcessMemory()
