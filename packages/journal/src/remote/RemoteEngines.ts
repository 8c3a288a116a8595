/**
 * The owner's side of `shards/1`: the engines of a group whose shards are all on other nodes. It keeps nothing but the newest batches, in memory.
 *
 * Invariant: an operation succeeds only when the primary says so. When the link ends, the outcome of the open ones is unknown, and no other is taken.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { NodeLink, NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { encodeEntry, entryOperations, type Operation } from "@effectmq/schemas/journal/JournalEntry"
import { OpenOptions } from "@effectmq/schemas/journal/JournalState"
import {
  type Call,
  type Offer,
  PrimaryMessage,
  type Progress,
  type Readiness,
  type RemoteOwnerMessage,
  type RemoteShardState
} from "@effectmq/schemas/journal/RemoteShards"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import { inFlightBytesFor } from "@effectmq/storage/disk/DiskReserve"
import { compacts, type ShardOptions } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { type StorageError, withUnknownOutcome } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Effect from "effect/Effect"
import { congestedBytes, entryBytes, pendingBytesMax } from "../limits.js"
import { fromFailure, type Run } from "../storageCalls.js"
import type { Done, JournalWriter } from "../owner/JournalShard.js"
import { journalEngine, type ShardCopies } from "../owner/journalEngine.js"
import { MessageLink } from "../MessageLink.js"
import { type Answer, RemoteCopy } from "./RemoteCopy.js"

export interface RemoteOwnerHost {
  readiness(groupId: number): Readiness
  /** Returns what to call when `mustLeave` is set or the link ends. That is before any write fails. */
  offered(remote: RemoteEngines, primaryNodeId: number): () => void
  readonly run: Run
}

type Link = MessageLink<RemoteOwnerMessage, PrimaryMessage>

interface Pending {
  operation: Operation
  readonly done: Done
}

const recentBytesMax = 16 * 1024 * 1024
/** What a batch in memory costs besides its bytes. */
const overheadBytes = 256
/** Bounds the answers that wait on the primary. */
const readsAtOnce = 16
/** Longer than the primary waits for its replicas. */
const barrierMsMax = 1_500

export class RemoteEngines implements JournalWriter, ShardCopies {
  readonly engines: ReadonlyArray<ShardEngineService>
  readonly held: Set<string>
  readonly groupId: number
  readonly epoch: number
  mustLeave = false
  failure: StorageError | undefined
  changed = () => {}
  private readonly copies = new Map<string, RemoteCopy>()
  private readonly pending = new Map<number, Pending>()
  private pendingBytes = 0
  private gathered: Array<Pending> = []
  private gatheredBytes = 0
  private operations = 0
  private readonly answers = new Map<number, (answer: Effect.Effect<Answer, StorageError>) => void>()
  private calls = 0
  private readonly inTurn = inTurns(readsAtOnce)
  private batches: Answer["batches"] = []
  private standing: Pick<Progress, "faults" | "isCongested" | "roomBytes"> = { faults: {}, isCongested: false }
  private readonly afterRound = new Set<() => void>()
  /** The copy of each recent batch, oldest first. */
  private readonly recent: Array<RemoteCopy> = []
  private recentBytes = 0

  constructor(
    offer: Offer,
    private readonly link: Link,
    private readonly run: Run
  ) {
    this.groupId = offer.groupId
    this.epoch = offer.epoch
    this.held = new Set(offer.keys)
    this.engines = offer.engines.map((offered) => {
      const fenced = () => {
        const fault = this.standing.faults[offered.name]
        return fault && fromFailure(fault)
      }
      return journalEngine(
        { ...offered, fenced, clean: Effect.asVoid(this.call({ of: "clean", engine: offered.name })) },
        this,
        this
      )
    })
  }

  get isWriting(): boolean {
    return this.pending.size > 0
  }

  serving(): void {
    this.link.send({ is: "serving" })
  }

  close(reason: string): void {
    this.link.close(reason)
  }

  /** Has the primary run `Owner.readBarrier`. A primary that has given the group to another owner has ended this link. */
  readBarrier(): Promise<boolean> {
    return new Promise((resolve) => {
      const timer = setTimeout(() => resolve(false), barrierMsMax)
      const hasPassed = Effect.match(this.call({ of: "barrier" }), {
        onSuccess: ({ value }) => value === 1,
        onFailure: () => false
      })
      void this.run(hasPassed)
        .then(resolve)
        .finally(() => clearTimeout(timer))
    })
  }

  async copyOf(key: string, options: ShardOptions) {
    const { value } = await this.run(this.call({ of: "open", key, options }))
    const shard = new RemoteCopy(value as RemoteShardState, (call) => this.call(call))
    shard.mayBeCompacted = compacts(options.cleanup)
    this.copies.set(key, shard)
    this.held.add(key)
    return { shard, options }
  }

  refusal(): StorageError | undefined {
    if (this.failure !== undefined || this.pendingBytes < pendingBytesMax) return this.failure
    return definiteError({ reason: "full", message: `${pendingBytesMax} bytes wait for the primary already` })
  }

  roomBytes(): number {
    return Math.max(0, (this.standing.roomBytes ?? Number.POSITIVE_INFINITY) - this.pendingBytes)
  }

  isCongested(): boolean {
    return this.pendingBytes > Math.min(congestedBytes, inFlightBytesFor(this.roomBytes())) || this.standing.isCongested
  }

  submit(operation: Operation, done: Done): void {
    const { failure } = this
    if (failure !== undefined) return queueMicrotask(() => done(failure))
    const pending = { operation, done }
    this.pending.set(++this.operations, pending)
    this.pendingBytes += operation.payload.length
    this.gatheredBytes += operation.payload.length
    if (this.gathered.push(pending) === 1) setImmediate(this.flush)
    if (this.gatheredBytes >= entryBytes) this.flush()
  }

  afterCallbacks(task: () => void): void {
    this.afterRound.add(task)
  }

  received(message: PrimaryMessage | Buffer): void {
    if (Buffer.isBuffer(message)) this.batches = entryOperations(message).map(({ payload }) => payload)
    else if (message.is === "progress") this.progressed(message)
    else if (message.is === "answer") {
      const { failure, id, value } = message
      const resume = this.answers.get(id)
      const { batches } = this
      this.answers.delete(id)
      this.batches = []
      resume?.(failure === undefined ? Effect.succeed({ value, batches }) : Effect.fail(fromFailure(failure)))
    } else {
      this.mustLeave = true
      this.changed()
    }
  }

  closed(problem?: string): void {
    const message = `this node no longer owns shard group ${this.groupId}${problem === undefined ? "" : `: ${problem}`}`
    const failure = definiteError({ reason: "not-owner", message })
    this.failure = failure
    this.changed()
    const unknown = withUnknownOutcome(failure)
    for (const number of this.pending.keys()) this.take(number)?.done(unknown)
    for (const resume of this.answers.values()) resume(Effect.fail(failure))
    this.answers.clear()
  }

  private call(call: Call): Effect.Effect<Answer, StorageError> {
    const asked = awaitCallback<Answer, StorageError>((resume) => {
      if (this.failure !== undefined) return resume(Effect.fail(this.failure))
      this.flush()
      this.answers.set(++this.calls, resume)
      this.link.send({ is: "call", id: this.calls, call })
    })
    return call.of === "read" ? this.inTurn(asked) : asked
  }

  private readonly flush = (): void => {
    const { gathered } = this
    if (gathered.length === 0) return
    this.gathered = []
    this.gatheredBytes = 0
    const entry = encodeEntry(
      0,
      this.epoch,
      gathered.map(({ operation }) => operation)
    )
    // The caller's batches are only lent.
    entryOperations(entry).forEach((operation, at) => {
      ;(gathered[at] as Pending).operation = operation
    })
    this.link.send(entry)
  }

  private take(number: number): Pending | undefined {
    const pending = this.pending.get(number)
    this.pending.delete(number)
    this.pendingBytes -= pending?.operation.payload.length ?? 0
    return pending
  }

  private progressed({ outcomes, shards, ...standing }: Progress): void {
    this.standing = standing
    for (const state of shards) {
      const copy = this.copies.get(state.key)
      if (copy !== undefined) copy.state = state
    }
    for (const outcome of outcomes) {
      const pending = this.take(typeof outcome === "number" ? outcome : outcome.number)
      if (pending === undefined) continue
      if (typeof outcome === "number") this.succeeded(pending)
      else this.failed(pending, fromFailure(outcome))
    }
    for (const task of this.afterRound) task()
    this.afterRound.clear()
  }

  private succeeded({ done, operation: { key, kind, payload } }: Pending): void {
    const copy = this.copies.get(key)
    if (kind === "remove") {
      this.copies.delete(key)
      this.held.delete(key)
    } else if (kind === "open" && copy !== undefined) copy.mayBeCompacted ||= compacts(parseChecked(OpenOptions, payload).cleanup)
    else if (kind === "append" && copy !== undefined) {
      copy.recent.push(payload)
      this.recent.push(copy)
      this.recentBytes += payload.length + overheadBytes
      while (this.recentBytes > recentBytesMax)
        this.recentBytes -= (this.recent.shift()?.recent.shift()?.length ?? 0) + overheadBytes
    }
    done(undefined)
  }

  /** Later appends to the shard have offsets that the primary refuses. They fail now, so that their offsets can be given again. */
  private failed({ done, operation: { key, kind } }: Pending, error: StorageError): void {
    const isBehind = ({ operation }: Pending) => kind === "append" && operation.kind === kind && operation.key === key
    this.flush()
    const behind = [...this.pending].flatMap(([number, pending]) => (isBehind(pending) ? [this.take(number) as Pending] : []))
    done(error)
    for (const pending of behind) pending.done(error)
  }
}

export const acceptPrimary = (host: RemoteOwnerHost, nodeLink: NodeLink): NodeLinkHandler => {
  let remote: RemoteEngines | undefined
  const received = (message: PrimaryMessage | Buffer): void => {
    if (remote !== undefined) return remote.received(message)
    if (Buffer.isBuffer(message) || (message.is !== "probe" && message.is !== "offer"))
      return link.close("the primary must name its group first")
    if (message.is === "probe") return link.send({ is: "probed", readiness: host.readiness(message.groupId) })
    remote = new RemoteEngines(message, link, host.run)
    remote.changed = host.offered(remote, nodeLink.peerNodeId)
  }
  const link: Link = new MessageLink(nodeLink, PrimaryMessage, received, (problem) => remote?.closed(problem))
  return link
}
