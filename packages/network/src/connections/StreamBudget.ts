/**
 * The `ConnectionBudget` of a `StreamConnection`.
 *
 * Invariant: input that arrives while the protocol has yielded (chunks, the peer's end) is replayed in order after it has resumed. A client that
 * sends and hangs up loses nothing by a yield.
 */
import type { MemoryConsumer, PausedInput } from "@effectmq/runtime/memory/ClientRelief"
import { type Budget, noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import type { ConnectionHandler } from "./Connection.js"
import { type ConnectionBudget, indirectWork } from "../budgets/ConnectionBudget.js"
import { MemoryAccount, type AccountPool, type MemoryHolder } from "../budgets/AccountPool.js"
import { waitsForMemory } from "../pacing/IntakeLine.js"
import type { HeldBack } from "../pacing/LargeTurns.js"
import type { WorkTurns } from "../pacing/WorkTurns.js"

interface BudgetedConnection extends HeldBack {
  readonly handler: ConnectionHandler
  readonly remoteAddress: string
  readonly remotePort: number
  readonly localPort: number
  readonly pauseBits: number
  readonly saturated: boolean
  readonly receivedBytes: number
  readonly carrier: {
    unreadBytes?(connection: BudgetedConnection): number
    unsentBytes?(connection: BudgetedConnection): number
    systemSocket?(connection: BudgetedConnection): object
  }
  bufferedBytes(): number
  /** Runs protocol code as `onData` is run. */
  runHandler(task: () => void): void
  evict(): void
}

/** The reason to pause a connection that has yielded. */
const hasYielded = 1 << 19

/** The clock is read once in so many units. */
const unitsPerCheck = 1024
/** The budget in a crowded turn. A quiet connection stays below it, and so never queues behind the busy ones. */
const crowdedUnitsMax = 4 * unitsPerCheck

/** The cost of a wait for a promise. It is set high, because the function that made the promise is not charged. */
const waitUnits = 64

/** The most that one read from a socket returns. */
const readBytesMax = 64 * 1024

type Budgets = ReadonlyArray<AccountPool>

const latestByLimit = new WeakMap<AccountPool, { readonly outer: Budgets; readonly all: Budgets }>()

/** Returns `limit` and the `outer` budgets in one list, which successive connections share. */
const budgetsWithin = (limit: AccountPool, outer: Budgets): Budgets => {
  const latest = latestByLimit.get(limit)
  if (latest?.outer === outer) return latest.all
  const all = [limit].concat(outer)
  latestByLimit.set(limit, { outer, all })
  return all
}

export class StreamBudget implements ConnectionBudget, MemoryHolder, MemoryConsumer {
  tenant = ""
  /** Calls of `yield` and `holdInput` that have not been resumed. */
  yields = 0
  /** The part of `memory` that is given back as output leaves. */
  unsentBytes = 0
  readonly memory: MemoryAccount
  /** The accounts of `memoryWithin`. Nearly all connections have one at most, which needs no array. */
  private limited: MemoryAccount | undefined = undefined
  private furtherLimited: Array<MemoryAccount> | undefined = undefined
  private postponed: Array<() => void> | undefined = undefined
  private sentTask: (() => void) | undefined = undefined
  private uncheckedUnits = 0
  private turn = -1
  private turnUnits = 0
  private turnBeganMs = 0
  private isSpent = false
  private holdsInput = false
  private isClosed = false

  constructor(
    private readonly connection: BudgetedConnection,
    private readonly turns: WorkTurns,
    private readonly budgets: ReadonlyArray<AccountPool>,
    readonly node: Budget = noBudget
  ) {
    this.memory = new MemoryAccount(budgets, this)
  }

  charge(units: number): boolean {
    this.uncheckedUnits += units + indirectWork.units
    indirectWork.units = 0
    return (this.uncheckedUnits >= unitsPerCheck || this.isSpent) && this.check()
  }

  private check(): boolean {
    const { turns } = this
    if (this.turn !== turns.turn) {
      this.turn = turns.turn
      this.turnUnits = 0
      this.turnBeganMs = turns.nowMs()
    }
    const wasCrowded = turns.isCrowded
    turns.record(this.uncheckedUnits)
    this.turnUnits += this.uncheckedUnits
    this.uncheckedUnits = 0
    this.isSpent = turns.isOver(this.turnUnits, this.turnBeganMs) || (wasCrowded && this.turnUnits >= crowdedUnitsMax)
    return this.isSpent
  }

  yield(resume: () => void): void {
    this.suspend()
    this.resumeLater(resume)
  }

  holdInput(): () => void {
    if (!this.holdsInput) this.suspend()
    this.holdsInput = true
    return () => this.releaseInput()
  }

  resumeHeld(resume: () => void): void {
    // One event can end the waits of very many connections, each of which is too quiet to report its work.
    this.turns.record(waitUnits)
    if (this.holdsInput && this.yields === 1 && !this.charge(waitUnits) && !this.turns.isCrowded) {
      this.holdsInput = false
      this.resumeNow(resume)
    } else {
      this.yield(resume)
      this.releaseInput()
    }
  }

  releaseInput(): void {
    if (this.holdsInput) this.resumeLater(() => {})
    this.holdsInput = false
  }

  private suspend(): void {
    this.yields++
    this.connection.pause(hasYielded)
  }

  private resumeLater(resume: () => void): void {
    this.turns.enqueue(() => this.resumeNow(resume))
  }

  private resumeNow(resume: () => void): void {
    this.yields--
    this.connection.runHandler(resume)
    while (this.yields === 0 && this.postponed?.length) this.postponed.shift()?.()
    if (this.yields === 0) this.connection.resume(hasYielded)
  }

  /** Keeps input until the protocol has resumed. */
  postpone(input: () => void): void {
    this.postponed ??= []
    this.postponed.push(input)
  }

  memoryWithin(limit: AccountPool): MemoryAccount {
    const account = new MemoryAccount(budgetsWithin(limit, this.budgets), this)
    if (this.limited === undefined) this.limited = account
    else (this.furtherLimited ??= []).push(account)
    return account
  }

  giveWhenSent(bytes: number): void {
    this.unsentBytes += bytes
    this.giveSent()
  }

  /** Counts output that the protocol has not; false if there is no room. */
  takeUntilSent(bytes: number): boolean {
    if (!this.memory.take(bytes)) return false
    this.unsentBytes += bytes
    return true
  }

  afterSent(writtenTo: object, task: () => void): void {
    if (writtenTo !== this.connection) return
    this.sentTask = task
    this.giveSent()
  }

  giveSent(): void {
    const { sentTask } = this
    if (sentTask !== undefined && !this.isClosed && this.connection.bufferedBytes() === 0) {
      this.sentTask = undefined
      sentTask()
    }
    if (this.unsentBytes === 0) return
    const sentBytes = this.unsentBytes - this.connection.bufferedBytes()
    if (sentBytes <= 0) return
    this.unsentBytes -= sentBytes
    this.memory.give(sentBytes)
  }

  private get accountBytes(): number {
    return this.memory.bytes - this.unsentBytes + (this.limited?.bytes ?? 0)
  }

  heldBytes(): number {
    const { accountBytes, connection } = this
    // A publisher that the broker is slowing cannot complete its request any sooner, so that request is not held against it.
    const isSlowed = (connection.pauseBits & waitsForMemory) !== 0
    const requestBytes = isSlowed ? (connection.handler.transactionBytes?.() ?? 0) : accountBytes
    const systemBytes = connection.saturated ? (this.node.clients.sockets?.outputBytesMax ?? 0) : 0
    const outputBytes = connection.bufferedBytes() + (connection.carrier.unsentBytes?.(connection) ?? 0)
    return requestBytes + outputBytes + systemBytes + (connection.handler.evictableBytes?.() ?? 0)
  }

  /** The input that waits in the system and in the carrier. */
  get unreadBytes(): number {
    const { connection } = this
    const socket = connection.carrier.systemSocket?.(connection)
    const systemBytes = socket === undefined ? 0 : (this.node.clients.sockets?.inputBytesOf(socket) ?? 0)
    return systemBytes + (connection.carrier.unreadBytes?.(connection) ?? 0)
  }

  pausedInput(): PausedInput | undefined {
    const { pauseBits, receivedBytes } = this.connection
    if (pauseBits === 0) return undefined
    const { accountBytes, unreadBytes } = this
    // The protocol usually still holds the read in which it paused.
    return { bytes: accountBytes + unreadBytes + Math.min(unreadBytes, readBytesMax), position: receivedBytes }
  }

  describe(): string {
    const { handler, localPort, remoteAddress, remotePort } = this.connection
    const tenant = this.tenant === "" ? "" : ` of tenant ${this.tenant}`
    return `${handler.evictionName?.() ?? "a client"}${tenant} from ${remoteAddress}:${remotePort} on port ${localPort}`
  }

  shed(): void {
    this.evicted()
  }

  evicted(): void {
    this.close()
    this.connection.evict()
  }

  close(): void {
    this.isClosed = true
    this.memory.close()
    this.limited?.close()
    for (const account of this.furtherLimited ?? []) account.close()
  }
}
