/**
 * Takes queues and exchanges out of a topology. Small removals are complete at once, and large ones continue in later turns of the event loop.
 *
 * Invariants
 * - An object with very many bindings leaves at once, so no message reaches it. Its bindings follow, and its name is reserved until they are gone.
 * - If very many queues end together, all are marked as abandoned at once. An abandoned queue cannot be found, and it is removed when its name is needed.
 * - If a deleted tenant has very many transient exchanges or bindings, those exchanges are abandoned at once, and their names are reserved. Until
 *   the steps have ended, no object takes its bindings with it, because thousands of durable objects may be removed in one turn.
 */
import { thresholds } from "@effectmq/runtime/Thresholds"
import { finishAtOnce } from "@effectmq/runtime/scheduler/inSteps"
import { inTurnWithRoom } from "@effectmq/runtime/scheduler/turns"
import type { AmqpError } from "../codec/ReplyCode.js"
import type { Binding } from "../exchanges/Binding.js"
import type { HostedQueue, Topology } from "./Topology.js"
import { guarded } from "../codec/guarded.js"

type Kind = Binding["destinationKind"]

interface RemovalsHost {
  /** Is told of bindings that have been removed. */
  leave(bindings: ReadonlyArray<Binding>): void
  endQueue(hosted: HostedQueue): void
}

const exchangesAtOnceMax = 1000
/** The work of one turn, counted in bindings. */
const workPerTurn = 2000
const workPerQueue = 20
const workPerExchange = 2
const bindingsPerPortion = 50

const keyOf = (kind: Kind, name: string): string => `${kind}/${name}`

export class Removals {
  /** These read the topology as it is. No binding is added to a removed object, and a successor is added only after its entry has left this map. */
  private readonly bindingsByKey = new Map<string, Iterator<Binding>>()
  private readonly abandoned: Array<HostedQueue> = []
  /** The requests that check again after the next step. */
  private readonly waiting: Array<() => void> = []
  private isScheduled = false
  /** Whether the transient exchanges and bindings of a deleted tenant are being removed in steps. */
  isClearing = false

  constructor(
    private readonly topology: Topology,
    private readonly host: RemovalsHost
  ) {}

  remove(kind: Kind, name: string): void {
    const { topology } = this
    const bindingsMax = this.isClearing ? 0 : thresholds.bindingsAtOnce
    const gone = kind === "queue" ? topology.removeQueue(name, bindingsMax) : topology.removeExchange(name, bindingsMax)
    if (topology.bindingCountOf(kind, name) > 0) {
      this.bindingsByKey.set(keyOf(kind, name), topology.eachBindingOf(kind, name))
      this.schedule()
    }
    this.host.leave(gone)
  }

  /** Removes the transient exchanges of a deleted tenant. */
  clear(): void {
    const { transientBindingCount, transientExchanges } = this.topology
    if (transientExchanges.size <= exchangesAtOnceMax && transientBindingCount <= thresholds.bindingsAtOnce) {
      for (const { name } of transientExchanges) this.remove("exchange", name)
      return
    }
    this.isClearing = true
    this.topology.abandonTransientExchanges()
    this.schedule()
  }

  /** Takes over the removal of transient queues. If they are few enough to be deleted at once, it does nothing and returns false. */
  abandon(queues: ReadonlyArray<HostedQueue>): boolean {
    const countBindings = () => queues.reduce((sum, hosted) => sum + this.bindingCountOf(hosted), 0)
    if (queues.length <= 1 || (queues.length <= thresholds.queuesEndedAtOnce && countBindings() <= thresholds.bindingsAtOnce))
      return false
    for (const hosted of queues) {
      if (hosted.isAbandoned !== true) this.abandoned.push(hosted)
      hosted.isAbandoned = true
    }
    this.topology.epoch++
    this.schedule()
    return true
  }

  endIfAbandoned(name: string): void {
    const hosted = this.topology.queuesByName.get(name)
    if (hosted?.isAbandoned === true) this.host.endQueue(hosted)
  }

  /** Removes at once all that an earlier object of the name has left. A stored successor needs this. */
  finish(kind: Kind, name: string): void {
    if (this.isScheduled) finishAtOnce(this.finishInSteps(kind, name))
  }

  /** Does the same, and yields between portions of bindings. */
  *finishInSteps(kind: Kind, name: string): Generator<void> {
    if (kind === "queue") this.endIfAbandoned(name)
    else if (this.isAbandoned(kind, name)) this.remove(kind, name)
    while (this.unbind(keyOf(kind, name), bindingsPerPortion) > 0) yield
  }

  /** Whether the name is reserved. If it is, `again` is called when it is free, and `failed` gets what that throws. */
  defers(kind: Kind, name: string, failed: (error: AmqpError) => void, again: () => void): boolean {
    if (!this.isReserved(kind, name)) return false
    this.whenFree(kind, name, () => guarded(failed, again))
    return true
  }

  /** Calls back when the name is not reserved, perhaps at once. */
  whenFree(kind: Kind, name: string, callback: () => void): void {
    if (this.isReserved(kind, name)) this.waiting.push(() => this.whenFree(kind, name, callback))
    else callback()
  }

  isReserved(kind: Kind, name: string): boolean {
    if (!this.isScheduled) return false
    return this.bindingsByKey.has(keyOf(kind, name)) || this.isAbandoned(kind, name)
  }

  private isAbandoned(kind: Kind, name: string): boolean {
    const { abandonedExchangesByName, queuesByName } = this.topology
    return kind === "queue" ? queuesByName.get(name)?.isAbandoned === true : abandonedExchangesByName.has(name)
  }

  private bindingCountOf({ definition }: HostedQueue): number {
    return this.topology.bindingCountTo("queue", definition.name)
  }

  /** Returns the work that it has done. That is at least 1 for an object whose bindings have all gone with their other ends. */
  private unbind(key: string, countMax: number): number {
    const bindings = this.bindingsByKey.get(key)
    if (bindings === undefined) return 0
    const some: Array<Binding> = []
    while (some.length < countMax) {
      const next = bindings.next()
      if (next.done === true) break
      some.push(next.value)
    }
    if (some.length < countMax) this.bindingsByKey.delete(key)
    this.host.leave(some.filter((binding) => this.topology.unbind(binding)))
    return Math.max(1, some.length)
  }

  private schedule(): void {
    if (!this.isScheduled) inTurnWithRoom("amqp.removals", () => this.step())
    this.isScheduled = true
  }

  private step(): void {
    let work = 0
    for (const key of this.bindingsByKey.keys()) {
      work += this.unbind(key, workPerTurn - work)
      if (work >= workPerTurn) break
    }
    while (work < workPerTurn) {
      const hosted = this.abandoned.pop()
      if (hosted === undefined) break
      work += hosted.isDeleted ? 1 : workPerQueue + this.bindingCountOf(hosted)
      if (!hosted.isDeleted) this.host.endQueue(hosted)
    }
    const { abandonedExchangesByName } = this.topology
    for (const name of abandonedExchangesByName.keys()) {
      if (work >= workPerTurn) break
      work += workPerExchange
      this.remove("exchange", name)
    }
    this.isScheduled = false
    if (this.bindingsByKey.size > 0 || this.abandoned.length > 0 || abandonedExchangesByName.size > 0) this.schedule()
    else this.isClearing = false
    for (const check of this.waiting.splice(0)) check()
  }
}
