/**
 * Moves the shards of a node to its new log, after another node has sealed the old one. Each shard needs a manifest that names the new log.
 *
 * Invariants
 * - The entries of a shard wait here, in order, until that manifest is stored. A later owner would not look for them in any other log.
 * - A shard whose manifest cannot be stored delays no other shard, and its entries do not count against the limit of the others.
 */
import { backoffMs } from "@effectmq/runtime/clock/Backoff"
import { shardIdToString } from "@effectmq/schemas/ShardId"
import * as Effect from "effect/Effect"
import { type StorageError, withUnknownOutcome } from "../../StorageError.js"
import { definiteError } from "../../WriteOutcome.js"
import { guard } from "../../shards/guard.js"
import { inParallel } from "./inParallel.js"
import type { Manifest } from "./Manifest.js"
import type { Entry, ObjectShard } from "./ObjectShard.js"
import { isDamage, type StoreCalls, toStorageError } from "../../objectStores/StoreCalls.js"

export interface RenewalHost {
  readonly calls: StoreCalls
  readonly shardsByName: ReadonlyMap<string, ObjectShard>
  readonly logName: string
  options(): { readonly reopenMs: number }
  nextClaim(): number
  store(shard: ObjectShard, next: () => Manifest | undefined): Promise<boolean>
  troubled(error: unknown): void
}

const manifestsAtOnce = 16
const retryMsMax = 10_000

export class Renewals {
  waitingBytes = 0
  private readonly entriesByShard = new Map<ObjectShard, Array<Entry>>()
  private readonly whenDrained: Array<() => void> = []

  constructor(
    private readonly host: RenewalHost,
    /** Gives an entry to the writer of the current log. */
    private readonly write: (entry: Entry) => void
  ) {}

  /** Whether new entries of the shard would wait here. */
  holds(shard: ObjectShard): boolean {
    return this.isBehind(shard) || this.entriesByShard.has(shard)
  }

  /** Whether no shard has reached the current log, as in an outage of the store. */
  get holdsAll(): boolean {
    return [...this.host.shardsByName.values()].every((shard) => !shard.isOwned || this.isBehind(shard))
  }

  push(entry: Entry): void {
    if (!this.holds(entry.shard)) return this.write(entry)
    const entries = this.entriesByShard.get(entry.shard) ?? []
    this.entriesByShard.set(entry.shard, entries)
    entries.push(entry)
    this.waitingBytes += entry.batch?.length ?? 0
  }

  /** Runs until every shard names the current log, or until that log is sealed too. */
  async run(firstWaitMs: number): Promise<void> {
    const { calls, logName, shardsByName } = this.host
    // A repeated request keeps its claim, so that a manifest whose answer was lost is recognised as this node's.
    const claims = new Map<ObjectShard, number>()
    const renew = (shard: ObjectShard) => {
      const claim = claims.get(shard) ?? this.host.nextClaim()
      claims.set(shard, claim)
      return this.renew(shard, logName, claim)
    }
    for (let waitMs = firstWaitMs, retries = 0; ; retries++) {
      await calls.sleep(waitMs).catch(() => {})
      if (calls.isStopped || this.host.logName !== logName) return
      const behind = [...shardsByName.values()].filter((shard) => this.isBehind(shard))
      await inParallel(behind, manifestsAtOnce, renew)
      for (const shard of [...this.entriesByShard.keys()]) this.release(shard)
      const failed = behind.filter((shard) => this.isBehind(shard))
      if (failed.length === 0 || calls.isStopped || this.host.logName !== logName) return
      if (this.holdsAll) this.host.troubled(failed[0].renewalFault)
      else if (retries % 30 === 0) {
        const warning = Effect.logWarning(
          "appends to partitions wait until their manifests can be stored",
          failed[0].renewalFault
        )
        calls.tell(Effect.annotateLogs(warning, { first: shardIdToString(failed[0].id), count: failed.length }))
      }
      waitMs = backoffMs({ firstMs: this.host.options().reopenMs, maxMs: retryMsMax }, retries)
    }
  }

  /** Resolves once no entry waits here. */
  drained(): Promise<void> {
    return this.entriesByShard.size === 0 ? Promise.resolve() : new Promise((resolve) => this.whenDrained.push(resolve))
  }

  /** Returns the waiting entries of the given shards, or of all, and forgets them. */
  take(shards: ReadonlyArray<ObjectShard> = [...this.entriesByShard.keys()]): ReadonlyArray<Entry> {
    const entries = shards.flatMap((shard) => this.entriesByShard.get(shard) ?? [])
    for (const shard of shards) this.entriesByShard.delete(shard)
    for (const { batch } of entries) this.waitingBytes -= batch?.length ?? 0
    if (this.entriesByShard.size === 0) for (const resolve of this.whenDrained.splice(0)) resolve()
    return entries
  }

  private isBehind({ fault, manifest, removed }: ObjectShard): boolean {
    return manifest.log !== this.host.logName && fault === undefined && !removed
  }

  /** The writer refuses the entries of a shard that was removed or taken over. */
  private release(shard: ObjectShard): void {
    if (!this.isBehind(shard)) for (const entry of this.take([shard])) this.write(entry)
  }

  private async renew(shard: ObjectShard, log: string, claim: number): Promise<void> {
    const { host } = this
    try {
      const next = () =>
        host.logName === log ? shard.nextManifest({ log, claim, endOffset: shard.committedOffset() }) : undefined
      await host.store(shard, next)
      shard.renewalFault = undefined
    } catch (cause) {
      if (host.calls.isStopped) return
      if (isDamage(cause)) {
        // The ended log keeps the runs of this shard.
        shard.fault ??= toStorageError("renewing a manifest", cause)
        host.calls.tell(Effect.logWarning("a partition in the object store has a damaged manifest and refuses appends", cause))
      } else {
        const message = `storing the manifest of ${shardIdToString(shard.id)}: ${cause instanceof Error ? cause.message : cause}`
        shard.renewalFault = definiteError({ reason: "io", message, cause })
        this.failTrims(shard, shard.renewalFault)
      }
    }
    this.release(shard)
  }

  /** Retention waits for the trims of all shards together, so a trim must not wait for long. It takes effect with the manifest. */
  private failTrims(shard: ObjectShard, error: StorageError): void {
    const entries = this.entriesByShard.get(shard)
    if (entries === undefined) return
    const appends = entries.filter(({ batch }) => batch !== undefined)
    if (appends.length === 0) this.take([shard])
    else this.entriesByShard.set(shard, appends)
    for (const { batch, done } of entries) if (batch === undefined) guard(() => done(withUnknownOutcome(error), -1))
  }
}
