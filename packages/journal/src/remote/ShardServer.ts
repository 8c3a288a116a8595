/**
 * The primary's side of `shards/1`: lends a group's engines to an owner on another node.
 *
 * Invariant: the owner gives the offsets, and an append is stored only at the offset that it was given. So after one has failed, all that were sent
 * behind it fail too.
 */
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import { Ticker } from "@effectmq/runtime/clock/Ticks"
import type { NodeLink, NodeLinkAcceptor } from "@effectmq/network/nodes/NodeTransport"
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { encodeEntry, entryOperations, type Operation } from "@effectmq/schemas/journal/JournalEntry"
import { DropRange, OpenOptions, TrimOffset } from "@effectmq/schemas/journal/JournalState"
import {
  type Call,
  type PrimaryMessage,
  type Progress,
  type Readiness,
  RemoteOwnerMessage,
  type RemoteShardState
} from "@effectmq/schemas/journal/RemoteShards"
import { batchBaseOffset } from "@effectmq/schemas/record/RecordBatch"
import type { Shard, ShardOptions } from "@effectmq/storage/Shard"
import { appendStored } from "@effectmq/storage/shards/appendStored"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { OffsetOutOfRange, type StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Effect from "effect/Effect"
import { reportedRoom } from "../core/groupRoom.js"
import { keyOf, placeOf, type Run, toFailure } from "../storageCalls.js"
import { MessageLink } from "../MessageLink.js"

export interface ShardServerOptions {
  readonly groupId: number
  readonly epoch: number
  readonly engines: ReadonlyArray<ShardEngineService>
  readonly run: Run
  /** `isServing` or `isClosed` has changed. */
  readonly changed: () => void
  /** See `Owner.readBarrier`. */
  readonly readBarrier: () => Promise<boolean>
}

interface Lent {
  readonly key: string
  readonly shard: Shard
  /** Appends that the engine has not answered. */
  open: number
  /** Outcomes that wait for them. */
  readonly later: Array<Progress["outcomes"][number]>
  reported: RemoteShardState | undefined
}

const tickMs = 125
/** A scan notices retention and tiering. It looks at some shards, and the next one continues behind them. */
const ticksPerScan = 8
const looksPerScanMin = 256
/** So many scans reach every shard, however many there are. */
const scansPerPassMax = 30
const outOfTurn = definiteError({ reason: "io", message: "an earlier append to the shard has failed" })

const stateOf = ({ key, shard }: Lent): RemoteShardState => ({
  key,
  start: shard.startOffset(),
  committed: shard.committedOffset(),
  localStart: shard.localStartOffset?.() ?? shard.startOffset(),
  tieredEnd: shard.tieredEndOffset?.() ?? 0,
  tieredTimestampMsMax: shard.tieredTimestampMsMax?.() ?? -1,
  sizeBytes: shard.sizeBytes()
})

const hasChanged = ({ reported, shard }: Lent): boolean =>
  reported?.start !== shard.startOffset() ||
  reported.sizeBytes !== shard.sizeBytes() ||
  reported.localStart !== (shard.localStartOffset?.() ?? reported.start) ||
  reported.tieredEnd !== (shard.tieredEndOffset?.() ?? 0)

/** Asks once, and ends the link. */
export const probe =
  (groupId: number, done: (readiness: Readiness | undefined) => void): NodeLinkAcceptor =>
  (nodeLink) => {
    let readiness: Readiness | undefined
    const link: MessageLink<PrimaryMessage, RemoteOwnerMessage> = new MessageLink(
      nodeLink,
      RemoteOwnerMessage,
      (message) => {
        if (!Buffer.isBuffer(message) && message.is === "probed") readiness = message.readiness
        link.close("the probe is answered")
      },
      () => done(readiness)
    )
    link.send({ is: "probe", groupId })
    return link
  }

export class ShardServer {
  /** The owner has activated the group. */
  isServing = false
  readonly link: MessageLink<PrimaryMessage, RemoteOwnerMessage>
  private readonly lent = new Map<string, Lent>()
  private readonly touched = new Set<Lent>()
  private readonly congested = new Set<Lent>()
  private outcomes: Array<Progress["outcomes"][number]> = []
  private operations = 0
  private ticks = 0
  /** The shards that the scans of the current pass have not reached yet. */
  private unscanned: Iterator<Lent> = this.lent.values()
  private standing = ""
  private readonly timer = new Ticker(tickMs, () => this.tick())

  constructor(
    nodeLink: NodeLink,
    private readonly options: ShardServerOptions
  ) {
    const closed = (problem?: string) => {
      const warning = Effect.logWarning("the link to the owner of a shard group ends")
      if (problem !== undefined) void options.run(Effect.annotateLogs(warning, { group: options.groupId, cause: problem }))
      this.timer.stop()
      options.changed()
    }
    this.link = new MessageLink(nodeLink, RemoteOwnerMessage, (message) => this.received(message), closed)
  }

  async offer(): Promise<void> {
    const { epoch, groupId, run } = this.options
    const keys: Array<string> = []
    for (const { list, name } of this.options.engines) for (const id of await run(list)) keys.push(keyOf(name, id))
    const engines = this.options.engines.map(({ batchBytesMax, hasTier = false, name }) => ({ name, batchBytesMax, hasTier }))
    this.link.send({ is: "offer", groupId, epoch, engines, keys, hasReadBarrier: true })
  }

  private received(message: RemoteOwnerMessage | Buffer): void {
    if (Buffer.isBuffer(message)) {
      for (const operation of entryOperations(message)) this.apply(operation, ++this.operations)
    } else if (message.is === "call") {
      const { call, id } = message
      this.answer(call, id).catch((cause) => this.link.send({ is: "answer", id, failure: toFailure(cause) }))
    } else {
      this.isServing = true
      this.options.changed()
    }
  }

  private apply(operation: Operation, number: number): void {
    const lent = this.lent.get(operation.key)
    const done = (error?: unknown) => this.finished(lent, error === undefined ? number : { number, ...toFailure(error) })
    if (operation.kind !== "append") {
      const changed = () => {
        if (lent !== undefined && operation.kind !== "remove") this.look(lent)
        done()
      }
      return void this.change(operation).then(changed, done)
    }
    const { payload } = operation
    if (lent === undefined || batchBaseOffset(payload) !== lent.shard.endOffset()) return queueMicrotask(() => done(outOfTurn))
    const stored = (error: StorageError | undefined) => {
      if (!isTaken) return done(error)
      this.finished(undefined, error === undefined ? number : { number, ...toFailure(error) })
      this.touched.add(lent)
      if (--lent.open === 0) this.outcomes.push(...lent.later.splice(0))
    }
    const { shard } = lent
    const isTaken: boolean = appendStored(shard, payload, stored) >= 0
    if (isTaken) lent.open++
  }

  /** `behind`: the shard whose open appends it waits for. Only a failure has to: the owner then gives those offsets again. */
  private finished(behind: Lent | undefined, outcome: Progress["outcomes"][number]): void {
    if (behind !== undefined && behind.open > 0 && (typeof outcome !== "number" || this.lent.get(behind.key) !== behind))
      behind.later.push(outcome)
    else if (this.outcomes.push(outcome) === 1) setImmediate(this.report)
  }

  private async change({ key, kind, payload }: Operation): Promise<void> {
    const { run } = this.options
    if (kind === "open") await this.open(key, parseChecked(OpenOptions, payload))
    else if (kind === "trim") await run(this.shardOf(key).shard.trim(parseChecked(TrimOffset, payload)))
    else if (kind === "drop") this.shardOf(key).shard.drop?.(...parseChecked(DropRange, payload))
    else {
      this.lent.delete(key)
      const { engine, id } = placeOf(key)
      await run(this.engineOf(engine).remove(id))
    }
  }

  private async answer(call: Call, id: number): Promise<void> {
    const { run } = this.options
    const send = (value: number | RemoteShardState | null) => this.link.send({ is: "answer", id, value })
    if (call.of === "barrier") return send((await this.options.readBarrier()) ? 1 : 0)
    if (call.of === "clean") {
      await run(this.engineOf(call.engine).clean)
      await this.scanAll()
      return send(null)
    }
    if (call.of === "open") return send(stateOf(await this.open(call.key, call.options)))
    const lent = this.shardOf(call.key)
    if (call.of === "find") return send(await run(lent.shard.offsetForTimestamp(call.timestampMs)))
    try {
      const { batches, nextOffset } = await run(
        lent.shard.read(call.offset, { bytesMax: call.bytesMax, keyPatterns: call.keyPatterns })
      )
      this.link.send(
        encodeEntry(
          0,
          0,
          batches.map((payload) => ({ kind: "append", key: "", payload }))
        )
      )
      send(nextOffset)
    } catch (error) {
      if (!(error instanceof OffsetOutOfRange)) throw error
      send(stateOf(lent))
    }
  }

  private async open(key: string, options: ShardOptions): Promise<Lent> {
    const { engine, id } = placeOf(key)
    const known = this.lent.get(key)
    const shard = await this.options.run(this.engineOf(engine).open(id, options))
    if (known !== undefined) return known
    const lent = { key, shard, open: 0, later: [], reported: undefined }
    this.lent.set(key, lent)
    return lent
  }

  private shardOf(key: string): Lent {
    const lent = this.lent.get(key)
    if (lent === undefined) throw definiteError({ reason: "closed", message: `shard ${key} is not open` })
    return lent
  }

  private engineOf(name: string): ShardEngineService {
    const engine = this.options.engines.find((one) => one.name === name)
    if (engine === undefined) throw definiteError({ reason: "no-engine", message: `the primary has no engine ${name}` })
    return engine
  }

  private tick(): void {
    if (!this.isServing) return
    if (++this.ticks % ticksPerScan === 0) this.scan()
    else this.report()
  }

  private scan(): void {
    const { size } = this.lent
    // An iterator that stands still would keep the deleted entries alive.
    if (size === 0) this.unscanned = this.lent.values()
    for (let left = Math.min(size, Math.max(looksPerScanMin, Math.ceil(size / scansPerPassMax))); left > 0;) {
      const next = this.unscanned.next()
      if (next.done === true) this.unscanned = this.lent.values()
      else {
        this.look(next.value)
        left--
      }
    }
    this.report()
  }

  private async scanAll(): Promise<void> {
    const steps = new Steps("journal.shard-server")
    for (const lent of [...this.lent.values()]) {
      this.look(lent)
      if (this.touched.size >= looksPerScanMin) this.report()
      if (steps.isDue()) await steps.pause()
    }
    this.report()
  }

  private look(lent: Lent): void {
    if (hasChanged(lent)) this.touched.add(lent)
  }

  private readonly report = (): void => {
    const { congested, outcomes, touched } = this
    for (const lent of touched) congested.add(lent)
    for (const lent of congested) if (lent.shard.isCongested?.() !== true) congested.delete(lent)
    const faults = Object.fromEntries(
      this.options.engines.flatMap((engine) => {
        const fault = engine.fenced()
        return fault === undefined ? [] : [[engine.name, toFailure(fault)]]
      })
    )
    const isCongested = congested.size > 0
    const rooms = this.options.engines.map(({ space }) => space?.roomBytes() ?? Number.POSITIVE_INFINITY)
    const roomBytes = reportedRoom(Math.min(...rooms))
    const standing = `${isCongested} ${roomBytes} ${Object.keys(faults)}`
    if (outcomes.length === 0 && touched.size === 0 && standing === this.standing) return
    this.standing = standing
    this.outcomes = []
    const shards = [...touched].flatMap((lent) => (this.lent.get(lent.key) === lent ? [(lent.reported = stateOf(lent))] : []))
    touched.clear()
    this.link.send({ is: "progress", outcomes, shards, faults, isCongested, roomBytes })
  }
}
