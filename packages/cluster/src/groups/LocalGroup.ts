/**
 * This node's part in one group, as the metadata say: its primary, a replica that waits for the primary's call, or none, in which case its copy is removed.
 */
import type { Replica } from "@effectmq/journal/replica/Replica"
import { groupOf } from "@effectmq/metadata/core/placement/Groups"
import type { GroupProgress } from "@effectmq/schemas/admin/ShardGroups"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import type { GroupTier } from "@effectmq/storage/ports/SharedTier"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import { isDirect } from "./core/ownerStep.js"
import { changeGroup, PrimaryEpoch, type PrimaryEpochHost } from "./PrimaryEpoch.js"
import { Wakeup } from "../Wakeup.js"

const idleMs = 5_000
/** After a failure the group is not handed to this node, nor by it, for so long: each try interrupts its clients. */
export const restMs = 15_000
const retryMs = 1_000

export const storesOn = ({ replicas, target }: ShardGroup, nodeId: number): boolean =>
  replicas.includes(nodeId) || target.includes(nodeId)

export class LocalGroup {
  primaryEpoch: PrimaryEpoch | undefined
  private problem: string | undefined
  private failedAtMs = Number.NEGATIVE_INFINITY
  private mayHaveCopy = true
  private readonly wakeup = new Wakeup()

  constructor(
    private readonly groupId: number,
    readonly replica: Replica,
    private readonly host: PrimaryEpochHost,
    private readonly incarnation: string,
    private readonly tier?: GroupTier<ShardEngineService> | undefined
  ) {}

  /** undefined unless this node is the primary. */
  get progress(): GroupProgress | undefined {
    if (this.group?.primary !== this.host.nodeId) return undefined
    if (this.primaryEpoch?.activation.isServing === true) this.problem = undefined
    const progress: GroupProgress = this.primaryEpoch?.progress ?? { groupId: this.groupId, followers: [] }
    // A copy would read `sizeBytes`, which is a sum over all shards.
    return Object.assign(progress, { problem: progress.problem ?? this.problem })
  }

  readonly hasFailed = (): boolean => performance.now() - this.failedAtMs < restMs

  /** Called within each change of the metadata. */
  follow(): void {
    const { group } = this
    this.mayHaveCopy ||= group !== undefined && storesOn(group, this.host.nodeId)
    if (this.primaryEpoch === undefined) this.replica.notifyWriter()
    else this.primaryEpoch.follow()
    this.wakeup.wake()
  }

  /** Ends when the node stops. */
  readonly run: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    while (!this.host.isStopping()) {
      const { group } = this
      const turn =
        group?.primary === this.host.nodeId ? this.own(group) : Effect.andThen(this.tidy(group), this.wakeup.sleep(idleMs))
      yield* Effect.catchCause(turn, (cause) => this.failed(cause))
    }
  })

  private get group(): ShardGroup | undefined {
    return groupOf(this.host.metadata.image(), this.groupId)
  }

  /** A journal's epoch is used once: by the first process that claims it, for one `PrimaryEpoch`. */
  private own(found: ShardGroup): Effect.Effect<void, unknown> {
    return Effect.gen({ self: this }, function* () {
      const { host, incarnation } = this
      if (!isDirect(found) || !found.isOpen || found.owner !== host.nodeId) {
        const epoch = found.epoch + (found.incarnation === "" ? 0 : 1)
        const isClaimed = yield* Effect.isSuccess(changeGroup(host, found, { epoch, incarnation, isOpen: false }))
        if (!isClaimed || this.group?.epoch !== epoch) return yield* this.wakeup.sleep(retryMs / 10)
        // It may have changed since, but not its replicas: only its primary does that within an epoch.
        this.primaryEpoch = new PrimaryEpoch(this.group, this.replica, host, this.wakeup, this.hasFailed, this.tier)
      } else this.primaryEpoch = new PrimaryEpoch(found, this.replica, host, this.wakeup, this.hasFailed, this.tier)
      yield* this.primaryEpoch.run
    }).pipe(Effect.ensuring(Effect.sync(() => void (this.primaryEpoch = undefined))))
  }

  private tidy(group: ShardGroup | undefined): Effect.Effect<void> {
    const { groupId, host, replica } = this
    const isUnneeded = (now: ShardGroup | undefined) => now?.isOpen === true && !storesOn(now, host.nodeId)
    return Effect.promise(async () => {
      if (group !== undefined && replica.volatileEpoch >= 0 && group.epoch >= replica.volatileEpoch) {
        replica.volatileEpoch = -1
        await replica.exclusively(undefined, () => replica.volatile.clear())
      }
      if (!this.mayHaveCopy || !isUnneeded(group)) return
      const confirmed = Effect.match(host.metadata.sync, {
        onSuccess: (image) => isUnneeded(groupOf(image, groupId)),
        onFailure: () => false
      })
      if (await replica.discard(() => replica.options.run(confirmed))) this.mayHaveCopy = !isUnneeded(this.group)
    })
  }

  private failed(cause: Cause.Cause<unknown>): Effect.Effect<void> {
    const problem = String(Cause.squash(cause))
    const line = problem === this.problem ? Effect.void : Effect.logError("a shard group failed on this node; retrying", cause)
    this.problem = problem
    this.failedAtMs = performance.now()
    return Effect.andThen(line, Effect.sleep(retryMs))
  }
}
