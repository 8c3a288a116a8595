/**
 * After its start, a node creates the cluster if there is none, waits for the migration of older data, and registers. It retries, since a
 * node may start while no majority is there.
 */
import { newestLevel } from "@effectmq/schemas/metadata/CompatibilityLevel"
import { type MetadataError, MetadataUnavailable } from "@effectmq/schemas/metadata/MetadataError"
import { defaultTenant } from "@effectmq/schemas/Ids"
import type { Node } from "@effectmq/schemas/metadata/Node"
import { version } from "@effectmq/schemas/Version"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type { ClusterPeersService } from "../ClusterPeers.js"
import { type ControllerService, randomId, stamp } from "../Controller.js"
import { keyDemandOf } from "../core/cluster/admission.js"
import { levelOf, needsMigration, UnknownLevel } from "../core/cluster/compatibility.js"
import type { Image } from "../core/image/Image.js"
import { KeyCheck } from "./KeyCheck.js"
import type { MetadataService } from "../Metadata.js"
import type { MembershipState } from "./MembershipState.js"

export interface RegistrationParts {
  readonly metadata: MetadataService
  readonly controller: ControllerService
  readonly peers: ClusterPeersService
  readonly node: Omit<Node, "registeredAtMs">
  /** Of a cluster that is made now. */
  readonly clusterId?: string | undefined
  /** Makes the cluster where there is none. */
  readonly makesCluster: boolean
  /** Whether this node, which takes no part now, may be taken in again. */
  readonly mayReturn?: () => boolean
  /** Called with what has to happen first; undefined once it has. */
  readonly waitsFor?: (what: string | undefined) => void
}

const noCluster = new MetadataUnavailable({ reason: "no-leader", message: "the cluster has not formed yet" })
const againMs = 200
const tellMs = 5_000

type Stamp = Effect.Success<typeof stamp>

const demandKnownLevel = (image: Image, nodeId: number): Effect.Effect<void, UnknownLevel> =>
  levelOf(image) > newestLevel ? Effect.fail(new UnknownLevel(levelOf(image), nodeId)) : Effect.void

const once = (
  { metadata, controller, peers, node, clusterId, makesCluster }: RegistrationParts,
  stamped: Stamp
): Effect.Effect<void, MetadataError> =>
  Effect.gen(function* () {
    const image = yield* metadata.sync
    yield* demandKnownLevel(image, node.nodeId)
    const demand = keyDemandOf(image, node.nodeId)
    if (demand !== undefined) yield* (yield* KeyCheck)(node.nodeId, demand)
    if (needsMigration(image)) {
      const { migrate } = yield* Effect.promise(() => import("../migration/migrate.js"))
      yield* migrate({ metadata, controller, peers, nodeId: node.nodeId })
    }
    if (image.cluster === undefined) {
      if (!makesCluster) return yield* Effect.fail(noCluster)
      // A composition can give its node any version, so the compatibility level follows from the version of this library.
      const create = { _tag: "CreateCluster", ...(yield* stamp), clusterId: clusterId ?? randomId(), release: version } as const
      // Nodes that start together race, one of them makes it.
      yield* Effect.catchTag(controller.submit(create), "ClusterExists", () => Effect.void)
    }
    if (!image.tenantsById.has(defaultTenant)) {
      const create = { _tag: "CreateTenant", ...(yield* stamp), tenant: defaultTenant, quota: {} } as const
      yield* Effect.catchTag(controller.submit(create), "TenantExists", () => Effect.void)
    }
    // What listens is told once it does: until then the others go by what they know.
    const known = image.nodesById.get(String(node.nodeId))
    const addresses = node.addresses.length === 0 && node.roles.includes("broker") ? (known?.addresses ?? []) : node.addresses
    yield* controller.submit({ _tag: "RegisterNode", ...stamped, ...node, addresses })
  })

/** It may have been carried out: tried again as the same command, it is carried out once. */
const isUnknown = (outcome: Result.Result<void, MetadataError>): boolean =>
  Result.isFailure(outcome) &&
  outcome.failure._tag === "MetadataUnavailable" &&
  (outcome.failure.reason === "unknown" || outcome.failure.reason === "timeout")

/** Completes `registered` when the node is registered, or refused for good. */
export const register = (parts: RegistrationParts, registered: Deferred.Deferred<void, MetadataError>): Effect.Effect<void> =>
  Effect.gen(function* () {
    let kept: Stamp | undefined
    for (let waitedMs = 0; ; waitedMs += againMs) {
      const stamped: Stamp = kept ?? (yield* stamp)
      const outcome = yield* Effect.result(once(parts, stamped))
      const isOut = parts.mayReturn?.() === true
      // Who takes a node out takes it off the list: what it was registered with is over.
      if (isOut) kept = undefined
      else if (isUnknown(outcome)) kept = stamped
      const isFinal =
        outcome._tag === "Success" ||
        outcome.failure._tag !== "MetadataUnavailable" ||
        (outcome.failure.reason === "fenced" && !isOut) ||
        outcome.failure.reason === "closed"
      if (isFinal) {
        parts.waitsFor?.(undefined)
        return yield* Deferred.complete(registered, Effect.fromResult(outcome))
      }
      parts.waitsFor?.(`${isOut ? "a place in the cluster" : "its registration with the cluster"}: ${outcome.failure.message}`)
      if (waitedMs % tellMs === 0 && waitedMs > 0 && !isOut) {
        yield* Effect.logInfo(`this node is not registered with the cluster yet: ${outcome.failure.message}`)
      }
      yield* Effect.sleep(againMs)
    }
  }).pipe(Effect.asVoid)

/** A node that knows its cluster may serve what it knows after this time, although it could not register. */
const graceMs = 2_000
/** Who others are led by is heard of in this time, or its own going is. */
const doubtMsMax = 10_000

/**
 * `membershipState`: of a member. One that was taken out does not begin to serve, nor one that may have been, as long as that can be found out.
 * A node never serves data that still need the migration.
 * `isReplaying`: the node has not applied all entries that it knows to be committed. Its last known state includes those, however long they take.
 */
export const usable = (
  nodeId: number,
  metadata: MetadataService,
  registered: Deferred.Deferred<void, MetadataError>,
  membershipState?: Pick<MembershipState, "reason" | "mayBeOut">,
  isReplaying: () => boolean = () => false
): Effect.Effect<void, MetadataError> =>
  Effect.suspend(() => {
    const { cluster, tenantsById } = metadata.image()
    if (cluster === undefined || !tenantsById.has(defaultTenant)) return Deferred.await(registered)
    const isHeldBack = (waitedMs: number) =>
      needsMigration(metadata.image()) ||
      (membershipState !== undefined &&
        (membershipState.reason !== undefined || (membershipState.mayBeOut && waitedMs < doubtMsMax)))
    const grace = Effect.gen(function* () {
      for (let waitedMs = 0; waitedMs < graceMs || isHeldBack(waitedMs); waitedMs = isReplaying() ? 0 : waitedMs + againMs)
        yield* Effect.sleep(againMs)
      yield* demandKnownLevel(metadata.image(), nodeId)
      yield* Effect.logWarning("no majority is reachable yet: this node serves its last known state, which may be stale")
    })
    return Effect.raceFirst(Deferred.await(registered), grace)
  })
