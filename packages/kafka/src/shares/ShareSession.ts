/**
 * The share session of one member on one connection: the partitions that it fetches, and those in which it may hold records. When it ends,
 * with its connection at the latest, the records are given out again.
 */
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { runInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import type { Call } from "../requests/Api.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { mayUseGroup } from "../access/groupRights.js"
import type { Session } from "../sessions/Session.js"
import { mayRead } from "../access/rights.js"
import { failed, type Outcome, succeeded } from "../admin/Administration.js"
import { admitRead } from "../requests/consistency.js"
import type { ShareSettings } from "../groups/groupConfigs.js"
import { openLed } from "../requests/openLed.js"
import { type AcknowledgementBatch, settlementsOf } from "./core/settlements.js"
import type { SharePartition } from "./SharePartition.js"
import type { SharesService } from "./Shares.js"

export interface SharePlace {
  readonly topicId: string
  readonly partitionIndex: number
}

export const placeKey = ({ partitionIndex, topicId }: SharePlace): string => `${topicId}/${partitionIndex}`

export const sessionEpochs = { open: 0, close: -1 } as const

const notHeld = failed(ErrorCode.invalidRecordState, "the member does not hold one of the records: its lock may have ended")

/** The measured memory of a partition in a session that waits for records. `kafka.groups.unsettledRecordsMax` limits that of its records. */
const sharePartitionBytes = 2048

let sessionCount = 0

export class ShareSession {
  /** The next one. */
  epoch = 1
  /** In the order in which they are tried. */
  readonly fetched = new Map<string, SharePlace>()
  /** Unique, so that a session that is still releasing its records cannot release those of the member's next session. */
  readonly holder = String(++sessionCount)
  private readonly entered = new LargeMap<string, SharePartition>()
  private chargedPlaces = 0
  private chargedBytes = 0
  private isClosed = false

  constructor(
    private readonly shares: SharesService,
    private readonly connection: Session,
    readonly groupId: string,
    private readonly key: string
  ) {}

  /** Counts its partitions in the memory budget. False: the session has grown beyond its limits, and is closed. */
  chargePlaces(): boolean {
    const more = Math.max(this.fetched.size, this.entered.size) - this.chargedPlaces
    if (more <= 0) return true
    const bytes = more * sharePartitionBytes
    if (this.chargedPlaces + more > this.connection.elementsMax || !this.connection.takeMemory(bytes)) {
      this.close()
      return false
    }
    this.chargedPlaces += more
    this.chargedBytes += bytes
    return true
  }

  /** The partition, if this node leads it and the client may read it, or an error code. */
  open(place: SharePlace, call: Call): Effect.Effect<SharePartition | number> {
    const { client } = call
    const topic = client.topics.byUuid(place.topicId)
    const key = placeKey(place)
    const known = this.entered.get(key)
    if (known?.partition.isClosed === true) {
      this.entered.delete(key)
      known.leave(this, this.holder)
    }
    if (topic === undefined) return Effect.succeed(ErrorCode.unknownTopicId)
    if (!mayRead(client, topic)) return Effect.succeed(ErrorCode.topicAuthorizationFailed)
    if (known?.partition.isClosed === false)
      return Effect.map(admitRead(known.partition, call), (admitted) => (typeof admitted === "number" ? admitted : known))
    return Effect.map(openLed(call, topic, place.partitionIndex), (partition) => {
      if (typeof partition === "number") return partition
      if (this.isClosed) return ErrorCode.shareSessionNotFound
      const share = this.shares.open(partition, this.groupId)
      share.enter(this)
      this.entered.set(key, share)
      return share
    })
  }

  /** Applies them now. The inner Effect waits until they are stored. */
  acknowledge(
    place: SharePlace & { readonly acknowledgementBatches: ReadonlyArray<AcknowledgementBatch> },
    mayRenew: boolean,
    settings: ShareSettings,
    call: Call
  ): Effect.Effect<Effect.Effect<Outcome>> {
    // The member's locks ended if the partition has been away, and another member may have accepted the records since.
    const hasLostLocks = this.entered.get(placeKey(place))?.partition.isClosed === true
    return Effect.map(this.open(place, call), (share) => {
      if (typeof share === "number") return Effect.succeed({ errorCode: share, errorMessage: null })
      const settlements = settlementsOf(place.acknowledgementBatches, mayRenew)
      if (typeof settlements === "string") return Effect.succeed(failed(ErrorCode.invalidRequest, settlements))
      if (!settings.mayRenew && settlements.some(({ outcome }) => outcome === "renew")) {
        return Effect.succeed(failed(ErrorCode.invalidRecordState, "the group's share.renew.acknowledge.enable is false"))
      }
      if (hasLostLocks && settlements.length > 0) return Effect.succeed(notHeld)
      const storing = share.acknowledge(this.holder, settlements, settings)
      if (storing === undefined) return Effect.succeed(notHeld)
      return Effect.map(storing, (outcome) => {
        if (outcome === "stored") return succeeded
        return outcome === "unavailable"
          ? failed(ErrorCode.coordinatorNotAvailable, "the group's state cannot be stored now")
          : notHeld
      })
    })
  }

  /** The member begins anew on the same connection. It keeps its records. */
  reopen(): void {
    this.epoch = 1
    this.fetched.clear()
    for (const share of this.entered.values()) share.enter(this)
  }

  /** A large session releases its records in steps. `done` is called after the last. */
  close(done?: () => void): void {
    this.isClosed = true
    this.connection.shares?.delete(this.key)
    this.connection.budget.memory.give(this.chargedBytes)
    this.chargedPlaces = 0
    this.chargedBytes = 0
    const entered = this.entered.valueArray()
    this.entered.clear()
    runInSteps("kafka.share-session", this.leaveAll(entered, done))
  }

  /** Closes it, and waits until other members can acquire its records. */
  closeAndWait(): Effect.Effect<void> {
    return awaitCallback((resume) => this.close(() => resume(Effect.void)))
  }

  private *leaveAll(entered: ReadonlyArray<SharePartition>, done: (() => void) | undefined): Generator<void> {
    for (const share of entered) {
      share.leave(this, this.holder)
      yield
    }
    done?.()
  }
}

/** The session that a request belongs to, with its epoch moved on. */
export const sessionOf = (
  shares: SharesService,
  request: { readonly groupId: string | null; readonly memberId: string | null; readonly shareSessionEpoch: number },
  call: Call
): ShareSession | Outcome => {
  const { client, session: connection } = call
  const { groupId, memberId, shareSessionEpoch: epoch } = request
  if (!groupId || !memberId) return failed(ErrorCode.invalidRequest, "the request must name its group and member")
  if (!mayUseGroup(client, groupId))
    return failed(ErrorCode.groupAuthorizationFailed, `not authorized to subscribe to $groups/${groupId}`)
  const key = JSON.stringify([groupId, memberId])
  connection.shares ??= new Map()
  const known = connection.shares.get(key) as ShareSession | undefined
  if (epoch === sessionEpochs.open) {
    if (known === undefined && connection.shares.size >= shares.sessionsMax()) {
      const why = `a connection has at most ${shares.sessionsMax()} share sessions: see kafka.groups.shareSessionsPerConnectionMax`
      call.log("warn", why, { groupId })
      return failed(ErrorCode.shareSessionLimitReached, why)
    }
    const session = known ?? new ShareSession(shares, connection, groupId, key)
    session.reopen()
    connection.shares.set(key, session)
    return session
  }
  if (known === undefined) return failed(ErrorCode.shareSessionNotFound, "the member has no session on this connection")
  if (epoch === sessionEpochs.close) return known
  if (epoch !== known.epoch) return failed(ErrorCode.invalidShareSessionEpoch, `the session's next epoch is ${known.epoch}`)
  known.epoch = epoch === 2 ** 31 - 1 ? 1 : epoch + 1
  return known
}
