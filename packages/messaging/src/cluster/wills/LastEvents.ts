/**
 * The events that say that a tenant's clients are gone, kept by other shard groups for the case that their own group is lost. They are placed
 * like wills, and only in memory.
 *
 * Invariant: such an event is not the last one of a client that is connected. A new connection cancels it. If the two cross, the keeper
 * reports that it has published the event, and the client's new group publishes its connection again.
 */
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import { runInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { PeerMessage } from "@effectmq/schemas/rpc/PeerMessages"
import { publishEvent } from "../../space/publishEvent.js"
import type { TenantSpace } from "../../space/TenantSpace.js"
import type { ClientPresence, LastEvent } from "../../SpacePeers.js"
import { everyGroup } from "./PeerWills.js"

type Word = Extract<PeerMessage, { readonly is: "lastEvents" }>
type List = "ended" | "connected" | "reported"
type KeptEntry = NonNullable<Word["kept"]>[number]
type Changes = Record<List, Array<readonly [clientId: string, connection: number]>> & { readonly kept: Array<KeptEntry> }

interface KeptEvent extends LastEvent {
  readonly isOnlyCopy: boolean
}

/** Clients that come back within this time after the loss of their group are not reported as gone. */
const graceMs = 2000
const entriesPerWord = 100

export class LastEvents implements ClientPresence {
  onReported: (clientId: string) => void = () => {}
  private readonly own = new LargeMap<string, { readonly event: LastEvent; readonly keeper: number }>()
  private readonly keptByGroup = new Map<number, Map<string, KeptEvent>>()
  /** The events of lost groups that wait for the end of their grace period. */
  private readonly lost = new Set<Map<string, KeptEvent>>()
  private changesByGroup = new Map<number, Changes>()

  constructor(
    private readonly space: TenantSpace,
    private readonly keeperOf: (clientId: string) => number,
    /** There are changes to `take`. */
    private readonly mark: () => void
  ) {}

  get isEmpty(): boolean {
    return [this.changesByGroup, this.own, this.lost, ...this.keptByGroup.values()].every(({ size }) => size === 0)
  }

  connected(clientId: string, event: LastEvent): void {
    const keeper = this.keeperOf(clientId)
    const before = this.own.get(clientId)
    if (before !== undefined && before.keeper !== keeper) this.tell(before.keeper, "ended", clientId, before.event)
    this.own.set(clientId, { event, keeper })
    this.cancel(clientId, event.connection)
    this.tell(everyGroup, "connected", clientId, event)
    this.changesFor(keeper).kept.push(entryOf(clientId, event))
  }

  ended(clientId: string, connection: number, isLate: boolean): void {
    const known = this.own.get(clientId)
    if (isLate) this.tell(everyGroup, "reported", clientId, { connection })
    if (known === undefined || known.event.connection > connection) return
    this.own.delete(clientId)
    this.tell(known.keeper, "ended", clientId, known.event)
  }

  /** Moves the events whose keeper has changed, one for each step. */
  *rebalance(): Generator<void> {
    for (const [clientId, { event, keeper }] of this.own) {
      if (this.keeperOf(clientId) !== keeper) this.connected(clientId, event)
      yield
    }
  }

  /** The changes since the last call, each with the group that gets it. */
  *take(): Generator<readonly [groupId: number, word: PeerMessage]> {
    const { changesByGroup, space } = this
    if (changesByGroup.size === 0) return
    this.changesByGroup = new Map()
    // An end names its connection, so it can follow a later connection of the client, but must not precede its own.
    for (const list of ["connected", "kept", "ended", "reported"] as const) {
      for (const [groupId, changes] of changesByGroup) {
        for (let at = 0; at < changes[list].length; at += entriesPerWord) {
          const entries = changes[list].slice(at, at + entriesPerWord)
          yield [groupId, { is: "lastEvents", tenant: space.tenant, isOnlyCopy: groupId !== everyGroup, [list]: entries }]
        }
      }
    }
  }

  /** All events that the group keeps for this one. */
  *whole(groupId: number): Generator<PeerMessage> {
    const { tenant } = this.space
    for (const [clientId, { event, keeper }] of this.own) {
      if (keeper !== groupId && keeper !== everyGroup) continue
      yield { is: "lastEvents", tenant, kept: [entryOf(clientId, event)], isOnlyCopy: keeper !== everyGroup }
    }
  }

  learn(groupId: number, { connected = [], ended = [], isOnlyCopy = false, kept = [], reported = [] }: Word): void {
    const events = this.keptByGroup.getOrInsertComputed(groupId, () => new LargeMap())
    for (const [clientId, connection] of connected) this.cancel(clientId, connection)
    for (const [clientId, connection, topic, json] of kept) events.set(clientId, { connection, topic, json, isOnlyCopy })
    for (const [clientId, connection] of ended) if (events.get(clientId)?.connection === connection) events.delete(clientId)
    for (const [clientId] of reported) if (this.own.has(clientId)) this.onReported(clientId)
  }

  /** The group sends all its events again. */
  forget(groupId: number): void {
    this.keptByGroup.delete(groupId)
  }

  /** The group has gone offline, or has restarted. Of the events that every group has, only the lowest group publishes any. */
  publish(groupId: number, isLowest: boolean): void {
    const events = this.keptByGroup.get(groupId)
    this.keptByGroup.delete(groupId)
    if (events === undefined || events.size === 0) return
    this.lost.add(events)
    this.space.time.after(graceMs, () => runInSteps("messaging.last-events", this.workOff(events, isLowest)))
  }

  private *workOff(events: Map<string, KeptEvent>, isLowest: boolean): Generator<void> {
    const { space } = this
    for (const [clientId, event] of events) {
      if (space.streams.isStopped) break
      if (!event.isOnlyCopy && !isLowest) continue
      const nowMs = space.time.nowMs()
      const json = JSON.stringify({ ...JSON.parse(event.json), disconnected_at: nowMs, ts: nowMs })
      yield publishEvent(space, event.topic, json, () => {
        this.tell(everyGroup, "reported", clientId, event)
        if (this.own.has(clientId)) this.onReported(clientId)
      })
    }
    this.lost.delete(events)
  }

  /** The client has this connection now. */
  private cancel(clientId: string, connection: number): void {
    for (const events of this.lost) events.delete(clientId)
    for (const events of this.keptByGroup.values()) {
      if ((events.get(clientId)?.connection ?? connection) < connection) events.delete(clientId)
    }
  }

  private tell(groupId: number, list: List, clientId: string, { connection }: Pick<LastEvent, "connection">): void {
    this.changesFor(groupId)[list].push([clientId, connection])
  }

  private changesFor(groupId: number): Changes {
    this.mark()
    return this.changesByGroup.getOrInsertComputed(groupId, () => ({ connected: [], kept: [], ended: [], reported: [] }))
  }
}

const entryOf = (clientId: string, { connection, json, topic }: LastEvent): KeptEntry => [clientId, connection, topic, json]
