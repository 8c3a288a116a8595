/**
 * Migrates data from below the previous compatibility level, once, before any node serves them.
 *
 * Invariants
 * - Nothing is written while a node of an earlier release answers. The start is refused instead.
 * - Only the leader writes, and only within one term. After a crash, the next leader plans the steps that are left.
 * - The last step records the level. Until then no node registers or serves.
 */
import { previousLevel, previousRelease } from "@effectmq/schemas/metadata/CompatibilityLevel"
import { type MetadataError, MetadataUnavailable, UpgradeNeeded } from "@effectmq/schemas/metadata/MetadataError"
import type { Node } from "@effectmq/schemas/metadata/Node"
import { version } from "@effectmq/schemas/Version"
import * as Effect from "effect/Effect"
import type { ClusterPeersService } from "../ClusterPeers.js"
import { type ControllerService, stamp } from "../Controller.js"
import { levelOf, needsMigration } from "../core/cluster/compatibility.js"
import type { MetadataService } from "../Metadata.js"
import { ConfiguredKeys } from "./ConfiguredKeys.js"
import { migrationSteps } from "./core/migrationSteps.js"

export interface MigrationParts {
  readonly metadata: Pick<MetadataService, "sync">
  readonly controller: ControllerService
  readonly peers: ClusterPeersService
  readonly nodeId: number
}

/** The cluster is too old for a rolling upgrade. */
export class FullStopNeeded extends UpgradeNeeded {
  constructor(
    readonly level: number,
    running: Pick<Node, "nodeId" | "version">
  ) {
    super({ release: version, nodeId: running.nodeId, version: running.version })
  }

  override get message() {
    return [
      `node ${this.nodeId} still runs release ${this.version}, and the cluster has compatibility level ${this.level}.`,
      `A rolling upgrade starts from ${previousRelease} at level ${previousLevel}.`,
      `Either stop all nodes, install ${this.release} on each, and start them all, which migrates the data.`,
      `Or, from 0.6.0 on, install ${previousRelease} on this node and then on one node after the other,`,
      `run "effectmq cluster compatibility raise", and then upgrade in the same way.`,
      `That command makes all the changes that it lists, and pauses no connector`
    ].join(" ")
  }
}

const answerMsMax = 3_000

const awaitsLeader = new MetadataUnavailable({
  reason: "no-leader",
  message: "the leader has yet to migrate the data of an earlier release"
})

/** A node that does not answer counts as stopped. If it is only slow or cut off, it is fenced, and stays so until it is upgraded. */
const runsEarlierRelease = (peers: ClusterPeersService, { nodeId, rpcAddress }: Node): Effect.Effect<boolean> =>
  rpcAddress === undefined
    ? Effect.succeed(false)
    : peers
        .at({ nodeId, address: rpcAddress })
        .report.pipe(
          Effect.timeout(answerMsMax),
          Effect.match({ onSuccess: ({ release }) => release === undefined, onFailure: () => false })
        )

/** Fails with `MetadataUnavailable` while another node has yet to do the work. The caller then tries again. */
export const migrate = ({ controller, metadata, nodeId, peers }: MigrationParts): Effect.Effect<void, MetadataError> =>
  Effect.gen(function* () {
    const others = [...(yield* metadata.sync).nodesById.values()].filter((node) => node.nodeId !== nodeId)
    const [running] = yield* Effect.filter(others, (node) => runsEarlierRelease(peers, node), { concurrency: "unbounded" })
    // The image is read within the term, so it has all steps of earlier leaders.
    const leadership = controller.leadership()
    const image = yield* metadata.sync
    if (!needsMigration(image)) return
    if (running !== undefined) return yield* new FullStopNeeded(levelOf(image), running)
    if (leadership === undefined) return yield* awaitsLeader
    for (const step of migrationSteps(image, yield* ConfiguredKeys)) yield* leadership.submit({ ...step, ...(yield* stamp) })
    yield* Effect.logWarning(
      `migrated the data from compatibility level ${levelOf(image)} to ${previousLevel}: effectmq doctor names what needs a look`
    )
  })
