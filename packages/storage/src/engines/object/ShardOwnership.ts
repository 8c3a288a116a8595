/**
 * Makes shards this node's own, releases them to other nodes, and removes them.
 *
 * Invariant: the log of a shard's former owner is ended before the shard's manifest is replaced or deleted.
 */
import { type ShardId, shardIdFromString, shardIdToString } from "@effectmq/schemas/ShardId"
import { keyProblem, type ObjectVersion } from "../../ObjectStore.js"
import type { ShardOptions } from "../../Shard.js"
import { definiteError } from "../../WriteOutcome.js"
import { isOfLog, manifestKey } from "../../objects/ObjectNames.js"
import { closedError, hasReason, isDamage, type StoreCalls } from "../../objectStores/StoreCalls.js"
import type { EndedLogs } from "./LogRecovery.js"
import { firstManifest, inheritedManifest, readManifest, withKeyGeneration, writeManifest } from "./Manifest.js"
import type { Sharing } from "./ObjectLogOptions.js"
import { ObjectShard, type ShardHost } from "./ObjectShard.js"
import { deleteShard } from "./StoredShards.js"

export interface OwnershipHost extends ShardHost {
  readonly calls: StoreCalls
  readonly endedLogs: EndedLogs
  readonly shardsByName: Map<string, ObjectShard>
  readonly isClosed: boolean
  /** The name of the log that this node writes now. */
  readonly logName: string
  options(): { readonly gatherMs: number }
  nextClaim(): number
  /** Notes that objects of earlier logs may have become unused. */
  wantSweep(): void
}

const settleMsMax = 5000

export class ShardOwnership {
  private readonly opening = new Map<string, Promise<ObjectShard>>()
  /** The shards in `opening` that were released after their last open. */
  private readonly releasedEarly = new Set<string>()
  /** Shards that were removed here, but whose manifests may still be stored. */
  private readonly removing = new Map<string, ObjectShard>()

  constructor(
    private readonly host: OwnershipHost,
    private readonly sharing: Sharing | undefined
  ) {}

  async open(id: ShardId, options: ShardOptions): Promise<ObjectShard> {
    const name = shardIdToString(id)
    if (this.host.isClosed) throw closedError()
    if (shardIdFromString(name) === undefined || keyProblem(manifestKey(id)) !== undefined)
      throw definiteError({ reason: "malformed", message: `invalid shard name: ${name}` })
    if (this.removing.has(name)) await this.remove(id)
    const known = this.host.shardsByName.get(name)
    if (known?.isReleased === true) {
      const { releaseCount } = known
      // Storing its manifest shows whether another node has had it.
      await this.host.store(known, () => known.nextManifest())
      // The next user rebuilds its state from the committed batches, so none of the former user's may still be on their way.
      if (known.fault === undefined && known.endOffset() > known.committedOffset()) await this.settle(known)
      if (known.releaseCount === releaseCount) known.isReleased = false
    }
    // One that another owner has taken is taken back.
    const shard = known !== undefined && known.fault === undefined ? known : await this.openNow(name, id, options)
    shard.options = options
    return shard
  }

  /** Callers open their shards in turn, so an outage of the store must not keep them waiting. */
  private async settle(shard: ObjectShard): Promise<void> {
    const deadline = this.host.calls.sleep(settleMsMax + this.host.options().gatherMs).then(() => true)
    if (await Promise.race([shard.settleAppends(), deadline]))
      throw definiteError({ reason: "io", message: `earlier appends to ${shardIdToString(shard.id)} are not stored yet` })
  }

  release(id: ShardId): void {
    const name = shardIdToString(id)
    if (this.opening.has(name)) this.releasedEarly.add(name)
    const shard = this.host.shardsByName.get(name)
    if (shard === undefined) return
    shard.isReleased = true
    shard.releaseCount++
  }

  private openNow(name: string, id: ShardId, options: ShardOptions): Promise<ObjectShard> {
    this.releasedEarly.delete(name)
    const known = this.opening.get(name)
    if (known !== undefined) return known
    const opening = this.claim(id, options).finally(() => this.opening.delete(name))
    this.opening.set(name, opening)
    return opening
  }

  /** Takes the shard over from its previous owner, if it had one. */
  private async claim(id: ShardId, options: ShardOptions): Promise<ObjectShard> {
    for (;;) {
      const found = await readManifest(this.host.calls, id)
      if (found?.manifest.keyGeneration !== undefined && options.cipher === undefined) {
        const message = `${shardIdToString(id)} is encrypted, and this node has no master key: see encryption.keyFile`
        throw definiteError({ reason: "unsupported", message })
      }
      const { sharing } = this
      // Between reading and replacing: a node that is given the shard after this answer makes the put fail, or comes after it.
      if (sharing !== undefined && found !== undefined && found.manifest.nodeId !== sharing.nodeId)
        await this.host.calls.run(sharing.mayTake(id))
      const log = this.host.logName
      const owner = { log, claim: this.host.nextClaim(), nodeId: sharing?.nodeId }
      const before = found?.manifest
      const states = before === undefined || before.log === log ? undefined : await this.host.endedLogs.end(before.log, log)
      if (states !== undefined) this.host.wantSweep()
      const claimed = before === undefined ? firstManifest(owner) : inheritedManifest(before, owner, states?.get(before.claim))
      const manifest = withKeyGeneration(claimed, options.cipher?.generation)
      let version: ObjectVersion
      try {
        version = await writeManifest(this.host.calls, id, manifest, found === undefined ? "absent" : { version: found.version })
      } catch (error) {
        if (hasReason(error, "conflict")) continue
        throw error
      }
      // Ended meanwhile: what is appended now would be in no log that the manifest names.
      if (this.host.logName !== log) continue
      const shard = new ObjectShard(this.host, id, options, manifest, version)
      shard.isReleased = this.releasedEarly.delete(shardIdToString(id))
      this.host.shardsByName.set(shardIdToString(id), shard)
      return shard
    }
  }

  async remove(id: ShardId): Promise<void> {
    const name = shardIdToString(id)
    await this.opening.get(name)?.catch(() => {})
    const shard = this.host.shardsByName.get(name) ?? this.removing.get(name)
    const isOwned = shard?.isOwned === true
    this.host.shardsByName.delete(name)
    if (shard !== undefined) {
      shard.removed = true
      this.removing.set(name, shard)
      await shard.turns.take(() => {})
    }
    if (!isOwned) await this.endLogOf(id)
    await deleteShard(this.host.calls, id)
    if (!isOwned) this.host.wantSweep()
    if (shard === undefined || this.removing.get(name) !== shard) return
    this.removing.delete(name)
    const doubtfulRuns = shard.doubtfulChanges.flatMap(({ outputs }) => outputs)
    const shared = [...shard.runs, ...doubtfulRuns].filter(({ object }) => isOfLog(object))
    this.host.release(shard, shared)
  }

  /** Ends the log of the shard's last owner, which would otherwise keep the shard's runs for as long as it writes that log. */
  private async endLogOf(id: ShardId): Promise<void> {
    if (keyProblem(manifestKey(id)) !== undefined) return
    try {
      const log = (await readManifest(this.host.calls, id))?.manifest.log
      if (log !== undefined && log !== this.host.logName) await this.host.endedLogs.end(log, this.host.logName)
    } catch (error) {
      // A damaged shard can be removed too.
      if (!isDamage(error)) throw error
    }
  }
}
