/**
 * The wills of one tenant that other shard groups keep for this group's clients, and those that this group keeps for theirs.
 *
 * A will goes to one group on another node, chosen like the owner of the client id. That group publishes it if the client's group goes offline.
 * If every other group could go offline together with the client's, every group gets every will, and the lowest online group publishes them.
 */
import type { ExternalIdentity } from "@effectmq/schemas/metadata/ExternalIdentity"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { PeerMessage, WillChange } from "@effectmq/schemas/rpc/PeerMessages"
import { runInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import { Message } from "../../messages/Message.js"
import { appendMessage, readMessages } from "../../messages/MessageRecord.js"
import { passWill } from "../../pipeline/passWill.js"
import type { Acknowledger } from "../../routing/Publish.js"
import type { KeptWill } from "../../SpacePeers.js"
import type { TenantSpace } from "../../space/TenantSpace.js"
import { HandledWills, type WillAttempt } from "./HandledWills.js"
import type { WillRecords } from "./WillRecords.js"

export type { WillChange }

/** In the place of a group id. */
export const everyGroup = 0
export const noGroup = -1

const willsPerWord = 100

function* chunksOf<A>(items: Iterable<A>, length: number): Generator<ReadonlyArray<A>> {
  let chunk: Array<A> = []
  for (const item of items) {
    if (chunk.push(item) < length) continue
    yield chunk
    chunk = []
  }
  if (chunk.length > 0) yield chunk
}

const changeOf = (clientId: string, will: KeptWill | undefined): WillChange => {
  if (will === undefined) return [clientId, null, 0]
  const builder = new RecordBatchBuilder()
  appendMessage(builder, will.message)
  const change = [clientId, builder.finish().toString("base64"), will.delaySeconds] as const
  if (will.user === undefined) return change
  return will.external === undefined ? [...change, will.user] : [...change, will.user, will.external]
}

/** The time from a group's going offline until it returns. */
interface Absence {
  /** The group is back, and publishes the rest of its wills itself. */
  isOver: boolean
}

/** The will of an offline group's client, waiting for its delay to pass. */
interface Due {
  /** The client's group. */
  readonly groupId: number
  /** Once this is over, the will counts as absent, although its timer may not have been stopped yet. */
  readonly absence: Absence
  readonly connection: number
  readonly stop: () => void
  readonly publish: () => void
}

type LearnedWill = KeptWill & { readonly isOnlyCopy: boolean }

/** The wills of an offline group that `publish` has not reached yet. */
interface Backlog {
  readonly groupId: number
  readonly isLowest: boolean
  readonly wills: Map<string, LearnedWill>
  readonly absence: Absence
}

/** Timers take no longer ones. */
const delayMsMax = 2 ** 31 - 1

/** As published now: its expiry interval begins here too [MQTT5 3.1.3.2.4]. */
const renewed = (message: Message, nowMs: number, topic = message.topic): Message => {
  const { payload, qos, retain, properties, publisher, origin } = message
  const expiresAtMs = message.expiresAtMs === 0 ? 0 : nowMs + message.expiresAtMs - message.publishedAtMs
  return new Message(topic, payload, 0, payload.length, qos, retain, properties, nowMs, expiresAtMs, publisher, origin)
}

export class PeerWills {
  private readonly own = new LargeMap<string, { readonly will: KeptWill; keeper: number }>()
  /** By client id, the group that had the will before its change. */
  private readonly changed = new Map<string, number>()
  private readonly willsByGroup = new Map<number, Map<string, LearnedWill>>()
  private readonly absencesByGroup = new Map<number, Absence>()
  private readonly backlogs = new Set<Backlog>()
  private readonly dueByClientId = new LargeMap<string, Due>()
  private readonly handledByGroup = new Map<number, HandledWills>()

  constructor(
    private readonly space: TenantSpace,
    /** The group that keeps a client's will now. */
    private readonly keeperOf: (clientId: string) => number,
    /** There are changes to `take`. */
    private readonly mark: () => void,
    private readonly records?: WillRecords
  ) {
    for (const [groupId, handled] of records?.takeRecalled() ?? []) this.handledByGroup.set(groupId, handled)
  }

  /** It keeps no will of any group, and has nothing to report. */
  get isEmpty(): boolean {
    const { backlogs, changed, dueByClientId, handledByGroup, own, willsByGroup } = this
    return [own, changed, backlogs, dueByClientId, handledByGroup, ...willsByGroup.values()].every(({ size }) => size === 0)
  }

  /** Sets or withdraws the will of a client of this group. */
  set(clientId: string, will: KeptWill | undefined): void {
    const before = this.own.get(clientId)
    if (will !== undefined) this.own.set(clientId, { will, keeper: this.keeperOf(clientId) })
    else if (!this.own.delete(clientId)) return
    if (!this.changed.has(clientId)) this.changed.set(clientId, before?.keeper ?? noGroup)
    this.mark()
  }

  /** Moves the wills whose keeper has changed, one for each step. */
  *rebalance(): Generator<void> {
    for (const [clientId, { keeper, will }] of this.own) {
      if (this.keeperOf(clientId) !== keeper) this.set(clientId, will)
      yield
    }
  }

  /** The changes since the last call, each with the group that gets it. Withdrawals from former keepers come first. */
  *take(): Generator<readonly [groupId: number, word: PeerMessage]> {
    const [withdrawn, current] = [new Map<number, Array<WillChange>>(), new Map<number, Array<WillChange>>()]
    const add = (byGroup: typeof current, groupId: number, change: WillChange) =>
      byGroup.get(groupId)?.push(change) ?? byGroup.set(groupId, [change])
    for (const [clientId, former] of this.changed) {
      const now = this.own.get(clientId)
      if (former !== now?.keeper) add(withdrawn, former, changeOf(clientId, undefined))
      if (now !== undefined) add(current, now.keeper, changeOf(clientId, now.will))
    }
    this.changed.clear()
    for (const [groupId, changes] of [...withdrawn, ...current]) {
      for (let at = 0; at < changes.length; at += willsPerWord)
        yield [groupId, this.word(groupId, changes.slice(at, at + willsPerWord))]
    }
  }

  /** All wills that the group keeps for this one. */
  *whole(groupId: number): Generator<PeerMessage> {
    for (const [clientId, { keeper, will }] of this.own) {
      if (keeper === groupId || keeper === everyGroup) yield this.word(keeper, [changeOf(clientId, will)])
    }
  }

  private word(keeper: number, changes: ReadonlyArray<WillChange>): PeerMessage {
    return { is: "wills", tenant: this.space.tenant, changes, isOnlyCopy: keeper !== everyGroup, namesConnections: true }
  }

  learn(groupId: number, changes: ReadonlyArray<WillChange>, isOnlyCopy: boolean): void {
    let wills = this.willsByGroup.get(groupId)
    if (wills === undefined) this.willsByGroup.set(groupId, (wills = new LargeMap()))
    for (const [clientId, batch, delaySeconds, user, external] of changes) {
      if (batch === null) wills.delete(clientId)
      else
        readMessages(Buffer.from(batch, "base64"), undefined, (message) =>
          wills.set(clientId, { message, delaySeconds, user, external, isOnlyCopy })
        )
    }
  }

  /** The group sends all its wills again, or has left the cluster. */
  forget(groupId: number): void {
    this.willsByGroup.delete(groupId)
  }

  /** The group has gone offline. Returns the job that publishes its wills, one for each step. */
  publish(groupId: number, isLowest: boolean): Generator<void> {
    const absence = this.absencesByGroup.get(groupId) ?? { isOver: false }
    this.absencesByGroup.set(groupId, absence)
    const backlog = { groupId, isLowest, wills: this.willsByGroup.get(groupId) ?? new Map(), absence }
    this.willsByGroup.delete(groupId)
    this.backlogs.add(backlog)
    return this.workOff(backlog)
  }

  private *workOff(backlog: Backlog): Generator<void> {
    for (const clientId of backlog.wills.keys()) yield this.begin(backlog, clientId)
    this.backlogs.delete(backlog)
  }

  /** Publishes a will of the backlog, or starts its delay. */
  private begin({ absence, groupId, isLowest, wills }: Backlog, clientId: string): void {
    const { space } = this
    const will = wills.get(clientId)
    if (will === undefined) return
    wills.delete(clientId)
    const { message, delaySeconds, user, external, isOnlyCopy } = will
    if (!isOnlyCopy && !isLowest) return
    if (absence.isOver) return
    const connection = message.publishedAtMs
    if (this.handledOf(groupId).resume(clientId, connection)) return
    const publish = () => {
      if (absence.isOver) return
      this.dueByClientId.delete(clientId)
      const attempt = this.handledOf(groupId).begin(clientId, connection)
      this.publishOne(renewed(message, space.time.nowMs()), user, external, attempt)
    }
    if (delaySeconds === 0) publish()
    else {
      const stop = space.time.after(Math.min(delaySeconds * 1000, delayMsMax), publish)
      this.dropIfHandedBack(clientId)
      this.dueByClientId.set(clientId, { absence, groupId, connection, stop, publish })
    }
  }

  /** The group is back, so no further will of it is published here. `settled` is called once those that are being stored have an outcome. */
  stopPublishing(groupId: number, settled: () => void): void {
    const absence = this.absencesByGroup.get(groupId)
    this.absencesByGroup.delete(groupId)
    if (absence !== undefined) {
      absence.isOver = true
      runInSteps("messaging.peer-wills", this.dropHandedBack())
    }
    const handled = this.handledByGroup.get(groupId)
    if (handled === undefined) settled()
    else handled.whenSettled(settled)
  }

  private *dropHandedBack(): Generator<void> {
    for (const clientId of this.dueByClientId.keys()) yield this.dropIfHandedBack(clientId)
  }

  private dropIfHandedBack(clientId: string): void {
    const due = this.dueByClientId.get(clientId)
    if (due === undefined || !due.absence.isOver) return
    due.stop()
    this.dueByClientId.delete(clientId)
  }

  /**
   * Follows `stopPublishing`. The group learns which wills are done, and takes over the others. A step that finds no handled will
   * yields undefined. The caller must not continue once the group has gone offline again.
   */
  *handBack(groupId: number): Generator<PeerMessage | undefined> {
    const handled = this.handledByGroup.get(groupId)
    if (handled === undefined) return
    for (const visited of chunksOf(handled.report(), willsPerWord)) {
      const part = visited.filter((will) => will !== undefined)
      const clientIds = part.map(([clientId]) => clientId)
      const connections = part.map(([, connection]) => connection)
      yield part.length === 0 ? undefined : { is: "willsHandled", tenant: this.space.tenant, clientIds, connections }
    }
  }

  /** The group has received what `handBack` gave. */
  handedBack(groupId: number): void {
    const handled = this.handledByGroup.get(groupId)
    this.handledByGroup.delete(groupId)
    if (handled !== undefined) runInSteps("messaging.peer-wills", handled.close())
  }

  /** Drops the handled wills of groups that left the cluster while this group was down. */
  forgetRemoved(known: { has(groupId: number): boolean }): void {
    for (const groupId of this.handledByGroup.keys()) if (!known.has(groupId)) this.handedBack(groupId)
  }

  /** A client has connected somewhere. Its delayed will is cancelled, or published at once if the client starts a new session. */
  clientCame(clientId: string, startsNew: boolean): void {
    // A late will would overwrite what the client publishes now.
    for (const backlog of this.backlogs) this.begin(backlog, clientId)
    this.dropIfHandedBack(clientId)
    const due = this.dueByClientId.get(clientId)
    if (due === undefined) return
    due.stop()
    this.dueByClientId.delete(clientId)
    if (startsNew) due.publish()
    else this.handledOf(due.groupId).cancel(clientId, due.connection)
  }

  private handledOf(groupId: number): HandledWills {
    return this.handledByGroup.getOrInsertComputed(groupId, () => new HandledWills(groupId, this.records))
  }

  private publishOne(
    will: Message,
    user: string | undefined,
    external: ExternalIdentity | undefined,
    attempt: WillAttempt
  ): void {
    const { space } = this
    const { delayed, pipeline, rules, tenant } = space
    // Where MQTT has not opened the tenant, nobody can say.
    const mayPublish = (topic: string) =>
      delayed.mayPublish?.(
        renewed(will, will.publishedAtMs, topic),
        { user, external, receivedAtMs: will.publishedAtMs },
        true
      ) === true
    const passed = passWill(pipeline, will, { tenant, user, rules, mayPublish })
    // A refused will may be on its way to a dead-letter topic.
    if (passed === undefined) return attempt.end("volatile")
    const { message, trace } = passed
    // These wills do not wait for the rate, because their number cannot grow. Later publishes wait for them instead.
    space.account?.reserve(space.time.nowMs(), message.payload.length)
    space.account?.received(1, message.payload.length)
    // At QoS 0, nothing reports when a held will is published, or when the holders of a retained will have stored it.
    if (message.qos === 0) attempt.end(message.retain || space.peers?.isHolding(message, false) === true ? "volatile" : "stored")
    const acknowledged: Acknowledger["acknowledged"] = (_, error) => attempt.end(error === undefined ? "stored" : "failed")
    const publishedWill = { isOfOtherGroup: true, isWithdrawn: attempt.isWithdrawn }
    const acknowledger = message.qos === 0 ? undefined : { publishedWill, acknowledged }
    if (trace === undefined) space.publish(message, acknowledger)
    else trace.around(message, acknowledger, (traced) => space.publish(message, traced))
  }
}
