/**
 * The consumer groups of one tenant in one shard group: their members, positions, locks and readers.
 *
 * Members are not stored. Each node reports those that are connected to it again and again, and a report that is not repeated ends.
 */
import { type Image, topicWithId } from "@effectmq/metadata/core/image/Image"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { type CallOf, type ConsumerRefused, type Member, refused } from "@effectmq/schemas/rpc/ConsumerRpcs"
import type { CarriedLeases } from "@effectmq/schemas/rpc/Handover"
import * as Effect from "effect/Effect"
import type { Calls, ConsumerPorts } from "./ConsumerPorts.js"
import { type Cursor, type CursorPlace, type Cursors, moveCursor, stateOf } from "./Cursors.js"
import { noRoom } from "./noRoom.js"
import { SharedReader } from "./SharedReader.js"

interface NodeReport {
  readonly members: ReadonlyArray<Member>
  readonly atMs: number
}

export type GroupCall = "Report" | "Commit" | "Position" | "Lock" | "Receive" | "Settle" | "Describe" | "Reset"

const reportMsMax = 10_000
const lockMsMax = 60_000
/** The pause between two warnings about refused offsets. */
const quietMs = 60_000
const uptimeMs = () => performance.now()

export class Coordinator implements Calls<GroupCall> {
  private readonly reportsByGroup = new Map<string, Map<number, NodeReport>>()
  private readonly readersByGroup = new Map<string, Map<number, SharedReader>>()
  /** The holders of the leases that came with a move. Those that no node has reported by `carriedUntilMs` have left. */
  private readonly carriedHoldersByGroup = new Map<string, Set<string>>()
  private carriedUntilMs = 0
  private quietUntilMs = 0

  constructor(
    private readonly tenant: string,
    private readonly cursors: Cursors,
    private readonly ports: ConsumerPorts
  ) {}

  groups(): ReadonlySet<string> {
    return new Set([...this.cursors.groups(), ...this.reportsByGroup.keys()])
  }

  hasPositionIn(group: string, topic: string): boolean {
    return this.cursors.of(group).some((cursor) => cursor.topic === topic && stateOf(cursor).end >= 0)
  }

  Report({ group, members, nodeId }: CallOf<"Report">) {
    const groupsMax = this.ports.rules.groupsMax()
    if (!this.reportsByGroup.has(group) && this.reportsByGroup.size >= groupsMax) return noRoom.forGroup
    this.replaceReport(group, nodeId, members)
    return Effect.succeed(this.clientIdsOf(group))
  }

  Commit(call: CallOf<"Commit">): Effect.Effect<void, ConsumerRefused> {
    const cursor = this.moved(call)
    if (cursor === undefined) return noRoom.forOffset
    return call.isLazy ? Effect.succeed(this.cursors.saveLazily(cursor)) : this.cursors.save([cursor])
  }

  Position(call: CallOf<"Position">): Effect.Effect<number, ConsumerRefused> {
    const position = this.positionOf(call)
    // If the partition has been trimmed, a pull at 0 is told where it begins.
    return Effect.succeed(position < 0 && this.cursors.isAdded(call) ? 0 : position)
  }

  /** A lock is stored, so that it holds over a failover. */
  Lock({ clientId, isWanted, partitions, ...topic }: CallOf<"Lock">) {
    const own: Array<Cursor> = []
    for (const partition of partitions) {
      const place = { ...topic, partition }
      const cursor = isWanted ? this.cursors.findOrAdd(place) : this.cursors.find(place)
      if (cursor === undefined) continue
      const isFree = cursor.lockedBy === undefined || uptimeMs() - cursor.lockedAtMs > lockMsMax
      if (!isFree && cursor.lockedBy !== clientId) continue
      cursor.lockedBy = isWanted ? clientId : undefined
      cursor.lockedAtMs = uptimeMs()
      own.push(cursor)
    }
    return Effect.as(this.cursors.save(own), isWanted ? own.map(({ partition }) => partition) : [])
  }

  Receive(call: CallOf<"Receive">) {
    return Effect.flatMap(this.readerOf(call), (reader) => reader.receive(call))
  }

  Settle(call: CallOf<"Settle">) {
    const reader = this.readersByGroup.get(call.group)?.get(call.topicId)
    return reader?.settle(call) ?? Effect.succeed(call.receipts.map(() => false))
  }

  Describe({ group }: CallOf<"Describe">) {
    const cursors = this.cursors.of(group).flatMap((cursor) => {
      const { partition, pass = 0, topic, topicId } = cursor
      const { end, runs } = stateOf(cursor)
      const pending = runs.reduce((sum, { from, to }) => sum + to - from, 0)
      return end < 0 ? [] : [{ topic, topicId, partition, offset: end, pending, pass }]
    })
    return Effect.succeed({ members: this.membersOf(group), cursors })
  }

  Reset({ cursors, group }: CallOf<"Reset">): Effect.Effect<void, ConsumerRefused> {
    if (this.reportsByGroup.has(group)) return Effect.fail(refused("inUse", `the group ${group} has consumers: stop them first`))
    if (cursors === undefined) return this.remove(this.cursors.of(group))
    const moved = cursors.flatMap((place) => this.moved({ group, ...place }) ?? [])
    return moved.length < cursors.length ? noRoom.forOffset : this.cursors.save(moved)
  }

  /** Ends old reports, and stores what was changed lazily. */
  maintain(): void {
    for (const [group, reports] of this.reportsByGroup) {
      for (const [nodeId, { atMs }] of reports) if (uptimeMs() - atMs > reportMsMax) this.replaceReport(group, nodeId, [])
    }
    if (uptimeMs() > this.carriedUntilMs) this.releaseCarriedHolders()
    this.cursors.flush()
    this.logRefusals()
  }

  /** Yields the leases of all groups for the shard group's next owner. */
  *leave(): Generator<CarriedLeases> {
    for (const readers of this.readersByGroup.values()) for (const reader of readers.values()) yield* reader.leave()
  }

  continueLeases(carried: CarriedLeases): void {
    const { group, leases, life, topic: name, topicId } = carried
    const topic = topicWithId(this.ports.metadata.image(), this.tenant, name, topicId)
    if (topic === undefined) return
    this.readerIn(topic, group, life).continueLeases(carried)
    const holders = this.carriedHoldersByGroup.get(group) ?? new Set<string>()
    // The leases of simple consumers have no holder, and end only by time.
    for (const [, holder] of leases) if (holder !== "") holders.add(holder)
    this.carriedHoldersByGroup.set(group, holders)
    this.carriedUntilMs = uptimeMs() + reportMsMax
  }

  private releaseCarriedHolders(): void {
    for (const [group, holders] of this.carriedHoldersByGroup) this.releaseAbsent(group, holders)
    this.carriedHoldersByGroup.clear()
  }

  private releaseAbsent(group: string, clientIds: Iterable<string>): void {
    const present = new Set(this.clientIdsOf(group))
    for (const clientId of clientIds) {
      if (!present.has(clientId)) for (const reader of this.readersByGroup.get(group)?.values() ?? []) reader.release(clientId)
    }
  }

  /** Most commits get no answer, and a refused lock has no reason, so only the log can tell of the limit. */
  private logRefusals(): void {
    const { refusedCount } = this.cursors
    if (refusedCount === 0 || uptimeMs() < this.quietUntilMs) return
    this.cursors.refusedCount = 0
    this.quietUntilMs = uptimeMs() + quietMs
    const line = Effect.logWarning("RocketMQ consumer offsets were refused: rocketmq.groups.offsetsMax is reached")
    this.ports.run(Effect.annotateLogs(line, { tenant: this.tenant, count: refusedCount }))
  }

  /** Forgets the positions in deleted topics. */
  readonly sweep: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    const { metadata } = this.ports
    const isGoneIn = (image: Image) => (cursor: Cursor) =>
      topicWithId(image, this.tenant, cursor.topic, cursor.topicId) === undefined
    const suspects = [...this.cursors.all()].filter(isGoneIn(metadata.image()))
    // Old metadata would make a new topic look deleted.
    if (suspects.length > 0) yield* this.remove(suspects.filter(isGoneIn(yield* metadata.sync)))
  }).pipe(Effect.ignore)

  private positionOf(place: CursorPlace): number {
    const cursor = this.cursors.find(place)
    const state = cursor && stateOf(cursor)
    return state?.runs[0]?.from ?? state?.end ?? -1
  }

  private remove(cursors: ReadonlyArray<Cursor>): Effect.Effect<void, ConsumerRefused> {
    for (const cursor of cursors) {
      this.cursors.remove(cursor)
      const readers = this.readersByGroup.get(cursor.group)
      if (readers?.delete(cursor.topicId) === true && readers.size === 0) this.readersByGroup.delete(cursor.group)
    }
    return this.cursors.save(cursors)
  }

  private moved(place: CursorPlace & { readonly offset: number }): Cursor | undefined {
    const cursor = this.cursors.findOrAdd(place)
    if (cursor === undefined) return undefined
    cursor.topicPartitions ??= topicWithId(this.ports.metadata.image(), this.tenant, place.topic, place.topicId)?.partitions
    return moveCursor(cursor, place.offset)
  }

  private readerOf({ group, topic: name, topicId }: CallOf<"Receive">): Effect.Effect<SharedReader, ConsumerRefused> {
    const topic = topicWithId(this.ports.metadata.image(), this.tenant, name, topicId)
    if (topic === undefined) return Effect.fail(refused("elsewhere", `topic ${name} is not available`))
    // A reader goes with its cursors, so their limit is its limit too.
    if (this.cursors.findOrAdd({ group, topic: name, topicId, partition: 0 }) === undefined) return noRoom.forOffset
    return Effect.succeed(this.readerIn(topic, group))
  }

  private readerIn(topic: Topic, group: string, life?: number): SharedReader {
    const readers = this.readersByGroup.get(group) ?? new Map<number, SharedReader>()
    const reader = readers.get(topic.topicId) ?? new SharedReader(topic, group, this.cursors, this.ports, life)
    this.readersByGroup.set(group, readers.set(topic.topicId, reader))
    reader.topic = topic
    return reader
  }

  private membersOf(group: string): ReadonlyArray<Member> {
    return [...(this.reportsByGroup.get(group)?.values() ?? [])].flatMap(({ members }) => members)
  }

  private clientIdsOf(group: string): ReadonlyArray<string> {
    return [...new Set(this.membersOf(group).map(({ clientId }) => clientId))].sort()
  }

  private replaceReport(group: string, nodeId: number, members: ReadonlyArray<Member>): void {
    const reports = this.reportsByGroup.get(group) ?? new Map<number, NodeReport>()
    const before = reports.get(nodeId)?.members ?? []
    if (members.length > 0) reports.set(nodeId, { members, atMs: uptimeMs() })
    else reports.delete(nodeId)
    if (reports.size > 0) this.reportsByGroup.set(group, reports)
    else this.reportsByGroup.delete(group)
    this.releaseAbsent(
      group,
      before.map(({ clientId }) => clientId)
    )
  }
}
