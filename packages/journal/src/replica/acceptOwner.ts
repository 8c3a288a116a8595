/**
 * A replica's side of `journal/1`: takes an owner's messages one after the other, and reports what is synced.
 */
import type { NodeLink, NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import { decodeCommit, encodeSynced } from "@effectmq/schemas/journal/CompactMessage"
import { entryIndex } from "@effectmq/schemas/journal/JournalEntry"
import { OwnerMessage, type ReplicaMessage, replicaAbilities, type ShardState } from "@effectmq/schemas/journal/JournalMessage"
import { Ticker } from "@effectmq/runtime/clock/Ticks"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import { reportedRoom } from "../core/groupRoom.js"
import { asStorageError } from "../storageCalls.js"
import { MessageLink } from "../MessageLink.js"
import type { Replica } from "./Replica.js"
import type { ReplicaWriter } from "./ReplicaOptions.js"

export interface ReplicaHost {
  /** undefined unless the metadata name that owner in that epoch, and this node as a replica. They must be no older than this process. */
  replicaFor(groupId: number, epoch: number, ownerNodeId: number): Promise<Replica | undefined>
  canOwn(groupId: number): boolean
  /** Whether the metadata name a later epoch. */
  isPast(groupId: number, epoch: number): boolean
}

type Message = OwnerMessage | Buffer
type Link = MessageLink<ReplicaMessage, OwnerMessage>

/** A commit also starts the replica's periodic work, such as checkpoints. An idle owner sends none, so the last one is repeated here. */
const repeatCommitMs = 1_000

class RemoteOwner implements ReplicaWriter {
  readonly reportsCleaning = true
  private isFollowing = false
  private copyBeganMs = 0
  /** What the messages `shards` have brought. */
  private readonly firstShards: Array<ReadonlyArray<ShardState>> = []
  private reported = ""
  private reportedRoom: { readonly bytes: number | undefined; readonly isExhausted: boolean } = {
    bytes: undefined,
    isExhausted: false
  }
  /** Entries get their credit when they are synced. */
  readonly unsynced: Array<{ readonly index: number; readonly release: () => void }> = []

  constructor(
    readonly epoch: number,
    readonly replica: Replica,
    private readonly link: Link,
    private readonly canOwn: () => boolean
  ) {}

  progressed(): void {
    if (!this.isFollowing) return
    const { fault, isWhole, synced: index } = this.replica
    while (this.unsynced[0] !== undefined && this.unsynced[0].index <= index) this.unsynced.shift()?.release()
    this.reportRoom()
    const canOwn = fault === undefined && this.canOwn()
    const report = `${index} ${isWhole} ${canOwn}`
    if (report === this.reported) return
    this.link.send(encodeSynced({ is: "synced", index, isWhole, canOwn }))
    this.reported = report
  }

  private reportRoom(): void {
    const { space } = this.replica.options.logEngine
    if (space === undefined) return
    const [bytes, isExhausted] = [reportedRoom(space.roomBytes()), space.isExhausted()]
    if (bytes === this.reportedRoom.bytes && isExhausted === this.reportedRoom.isExhausted) return
    this.reportedRoom = { bytes, isExhausted }
    this.link.send({ is: "room", bytes, isExhausted })
  }

  evicted(): void {
    this.link.close("the replica has another writer")
  }

  private withFirstShards(last: ReadonlyArray<ShardState>): ReadonlyArray<ShardState> {
    return [...this.firstShards.splice(0), last].flat()
  }

  async take(message: Message): Promise<void> {
    const { link, replica } = this
    if (Buffer.isBuffer(message)) {
      if (entryIndex(message) > 0) return replica.append(message)
      await replica.storeCopied(this, this.isFollowing ? replica.volatile : replica.shards, message)
      return link.send({ is: "stored" })
    }
    switch (message.is) {
      case "commit":
        replica.commit(message.index, message.floor)
        return this.progressed()
      case "ping":
        // A later epoch would have closed the link.
        return link.send({ is: "pong", number: message.number })
      case "shards":
        return void this.firstShards.push(message.shards)
      case "copy":
        this.copyBeganMs = agreedNowMs()
        return link.send({
          is: "have",
          ends: await replica.beginCopy(this, message.lineage, this.withFirstShards(message.shards))
        })
      case "follow":
        if (message.wholeAt === undefined) replica.cutAfter(message.after.index)
        else await replica.endCopy(this, message.after, message.wholeAt, this.copyBeganMs)
        this.isFollowing = true
        return this.progressed()
      case "cleaned":
        // The trims start when a copy has begun, or with the next commit, which is repeated every second.
        return replica.shards.primary.note(message.shards)
      case "volatile":
        return link.send({
          is: "have",
          ends: await replica.beginVolatileCopy(this, this.epoch, this.withFirstShards(message.shards))
        })
      default:
        throw new Error(`the owner sent "${message.is}" out of turn`)
    }
  }
}

export const acceptOwner = (host: ReplicaHost, nodeLink: NodeLink): NodeLinkHandler => {
  let owner: RemoteOwner | undefined
  let turns = Promise.resolve()
  let lastCommit: Message
  let repeater: Ticker | undefined
  const greet = async (hello: Message): Promise<void> => {
    if (Buffer.isBuffer(hello) || hello.is !== "hello") return link.close("the owner must name its group first")
    const replica = await host.replicaFor(hello.groupId, hello.epoch, nodeLink.peerNodeId)
    // It may not hear of that otherwise, and would go on serving what it has.
    if (replica === undefined && host.isPast(hello.groupId, hello.epoch)) return link.send({ is: "superseded" })
    if (replica === undefined || link.isClosed) return link.close("this node is not a replica in that epoch")
    owner = new RemoteOwner(hello.epoch, replica, link, () => host.canOwn(hello.groupId))
    await replica.admit(owner)
    link.send({
      is: "position",
      position: replica.position,
      ...replicaAbilities,
      ...(replica.sharesTier ? { sharesTier: true } : {})
    })
  }
  const failed = (cause: unknown): void => {
    const { message } = asStorageError(cause)
    if (!link.isClosed) owner?.replica.options.warn(`a replica cannot follow its owner: ${message}`)
    link.close(message)
  }
  const takeInTurn = (message: Message): void => {
    turns = turns.then(() => (link.isClosed ? undefined : (owner?.take(message) ?? greet(message)))).catch(failed)
  }
  const link: Link = new MessageLink(
    nodeLink,
    OwnerMessage,
    (message) => {
      const index = Buffer.isBuffer(message) ? entryIndex(message) : 0
      if (index > 0) owner?.unsynced.push({ index, release: link.stream.hold() })
      takeInTurn(message)
      if (Buffer.isBuffer(message) || message.is !== "commit" || link.isClosed) return
      lastCommit = message
      repeater ??= new Ticker(repeatCommitMs, () => takeInTurn(lastCommit))
    },
    (problem) => {
      repeater?.stop()
      if (problem !== undefined) owner?.replica.options.warn(`a replica cannot follow its owner: ${problem}`)
      owner?.replica.leave(owner)
    },
    { decodeCompact: decodeCommit }
  )
  return link
}
