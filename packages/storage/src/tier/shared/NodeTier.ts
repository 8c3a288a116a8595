/**
 * The shared tier of one node: its replicas and primaries, and the three loops that work for all of them. One frees the disk, one uploads
 * and deletes, and one scrubs.
 */
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import * as Effect from "effect/Effect"
import type { RewriteProgress } from "../../encryption/Keyring.js"
import { ObjectStoreError } from "../../ObjectStore.js"
import type { Rewritten } from "../../ports/Rewrite.js"
import type { ShardEngineService } from "../../ShardEngine.js"
import type { GroupTier, GroupTierOptions, SharedTier } from "../../ports/SharedTier.js"
import { StorageError } from "../../StorageError.js"
import { dueInSteps, passPauseMs } from "../../shards/cleaningPasses.js"
import { runBytes } from "../../objects/Run.js"
import { isDamage, toStorageError } from "../../objectStores/StoreCalls.js"
import { Turns } from "../../shards/Turns.js"
import { type ScrubPace, scrubTier } from "./scrubTier.js"
import type { SharedShard } from "./SharedShard.js"
import { type PrimaryNode, TierPrimary } from "./TierPrimary.js"
import { TierReplica } from "./TierReplica.js"

export interface NodeTierParts extends PrimaryNode {
  /** The pause of the loops when nothing is due. */
  readonly intervalMs: number
  scrubPace(): ScrubPace
}

type Loop = "trim" | "upload" | "scrub"

const messageOf = (problem: unknown): string => (problem instanceof Error ? problem.message : String(problem))

/** A text is the reason why a replica cannot read an object. */
const isOfStore = (problem: unknown): boolean =>
  typeof problem === "string" || problem instanceof ObjectStoreError || (problem as Error).cause instanceof ObjectStoreError

const isEpochOver = (problem: unknown): boolean =>
  problem instanceof StorageError && (problem.reason === "not-owner" || problem.reason === "closed")

export class NodeTier implements SharedTier<ShardEngineService> {
  readonly isEnabled: boolean
  private readonly replicas: Array<TierReplica> = []
  private readonly primaries = new Set<TierPrimary>()
  /** An object is built in memory, so the node uploads one at a time. */
  private readonly uploads = new Turns()
  private readonly problemsByLoop = new Map<Loop, unknown>()

  constructor(private readonly node: NodeTierParts) {
    this.isEnabled = node.isEnabled
  }

  ofGroup(options: GroupTierOptions<ShardEngineService>): GroupTier<ShardEngineService> {
    const replica = new TierReplica(options, this.node)
    if (this.replicas.push(replica) === 1) this.start()
    return {
      engine: replica.engine,
      lead: (leadOptions) => {
        const primary = new TierPrimary(replica, leadOptions, this.node)
        this.primaries.add(primary)
        // The next step repeats this, and reports a failure.
        primary.prepare().catch(() => {})
        const close = () => {
          this.primaries.delete(primary)
          return primary.writer.close()
        }
        return { engine: primary.engine, close }
      }
    }
  }

  /** Whether this node, or one of its groups, runs on a copy of another cluster's data. */
  isCopy(): boolean {
    return this.node.writers.keepsInherited?.() === true || this.replicas.some(({ catalog }) => catalog.keepers.length > 0)
  }

  damage(): string | undefined {
    const [first, ...others] = [...this.primaries].flatMap(({ replica }) => [...replica.damage.current().messagesByRow])
    if (first === undefined) return undefined
    const [{ run, shard }, message] = first
    const more = others.length > 0 ? `, and ${others.length} more objects are damaged` : ""
    return `offsets ${run.firstOffset} to ${run.endOffset - 1} of ${shard} are damaged in the tier: ${message}${more}`
  }

  /** Why records stay on the disk, if the store is the cause. */
  fault(): string | undefined {
    const problem = [this.problemsByLoop.get("upload"), this.problemsByLoop.get("trim")].find((one) => one && isOfStore(one))
    return problem === undefined ? undefined : messageOf(problem)
  }

  /** Gives the current key to all objects of the groups that this node leads, and deletes the old objects. */
  rewrite({ advance, generation, isRepeated, plan }: RewriteProgress): Effect.Effect<Rewritten, StorageError> {
    const rewrite = async () => {
      const staleOf = ({ replica }: TierPrimary) =>
        [...replica.shardsByName.values()].flatMap(({ tiered }) => tiered.rows.filter((row) => row.generation < generation))
      for (const { replica } of this.primaries) await replica.options.openAll?.()
      // An upload that is running may have the old key.
      if (!isRepeated) await this.uploads.take(() => {})
      const work = [...this.primaries].map((primary) => ({ primary, rows: staleOf(primary) }))
      const bytes = work.flatMap(({ rows }) => rows).reduce((sum, { run }) => sum + runBytes(run), 0)
      if (bytes > 0) plan(bytes)
      const damage: Array<unknown> = []
      for (const { primary, rows } of work) {
        for (const row of rows) {
          await this.uploads
            .take(() => primary.reencrypt(row))
            .catch((error) => (isDamage(error) ? damage.push(error) : Promise.reject(error)))
          await advance(runBytes(row.run))
        }
        if (!primary.replica.catalog.isBegun || (isRepeated && rows.length === 0)) continue
        await this.uploads.take(() => primary.writer.markUnused().then(() => primary.writer.deleteUnused()))
      }
      if (damage.length > 0) throw damage[0]
      return {}
    }
    return Effect.tryPromise({ try: rewrite, catch: (cause) => toStorageError("rewriting the tier", cause) })
  }

  private start(): void {
    const { intervalMs, scrubPace } = this.node
    const shardCount = () => this.replicas.reduce((count, { shardsByName }) => count + shardsByName.size, 0)
    const pauseMs = () => passPauseMs(intervalMs, shardCount())
    void this.repeat("trim", pauseMs, this.trimAll)
    void this.repeat("upload", pauseMs, this.stepAll)
    void this.repeat(
      "scrub",
      () => scrubPace().intervalMs,
      () => scrubTier(this.primaries, this.node, scrubPace)
    )
  }

  /** `pass` returns whether more is due at once. Each problem is logged when it begins. */
  private async repeat(loop: Loop, pauseMs: () => number, pass: (problems: Array<unknown>) => Promise<boolean>): Promise<void> {
    const { calls } = this.node
    for (let isDue = false; ;) {
      await calls.sleep(isDue ? 1 : pauseMs()).catch(() => {})
      if (calls.isStopped) return
      const problems: Array<unknown> = []
      isDue = await pass(problems).catch((error) => {
        problems.push(error)
        return false
      })
      const lasting = problems.filter((one) => !isEpochOver(one))
      const [problem, before] = [lasting.find(isOfStore) ?? lasting[0], this.problemsByLoop.get(loop)]
      this.problemsByLoop.set(loop, problem)
      if ((problem === undefined) === (before === undefined) || calls.isStopped) continue
      const line =
        problem === undefined
          ? Effect.logInfo("the shared tier works again")
          : Effect.logWarning(`work in the shared tier failed; retrying: ${messageOf(problem)}`)
      calls.tell(Effect.annotateLogs(line, { work: loop }))
    }
  }

  private readonly trimAll = async (problems: Array<unknown>): Promise<boolean> => {
    const [limits, steps] = [this.node.limits(), new Steps("storage.node-tier")]
    for (const replica of this.replicas) {
      const isDue = (shard: SharedShard, nowMs: number) => replica.mayNeedTrim(shard, limits, nowMs)
      for await (const shard of dueInSteps(replica.shardsByName.values(), isDue, this.node.now, steps)) {
        const problem = await replica.trimLocal(shard).catch((error: unknown) => error)
        if (problem !== undefined) problems.push(problem)
      }
    }
    return false
  }

  private readonly stepAll = async (problems: Array<unknown>): Promise<boolean> => {
    let isDue = false
    const steps = new Steps("storage.node-tier")
    for (const primary of [...this.primaries]) {
      const { errors, hasCopied } = await this.uploads
        .take(() => primary.step(steps))
        .catch((error) => ({ hasCopied: false, errors: [error] }))
      problems.push(...errors)
      isDue ||= hasCopied
    }
    return isDue
  }
}
