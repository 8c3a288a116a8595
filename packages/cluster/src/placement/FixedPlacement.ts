/**
 * Placement for a node among others whose composition has no `MovingGroups`: partitions and slots are spread over the nodes, and stay there.
 * The servers of Kafka and AMQP start it, since they need their slots placed.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { Controller } from "@effectmq/metadata/Controller"
import { servesKafka, sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import { Metadata, type MetadataService } from "@effectmq/metadata/Metadata"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Schedule from "effect/Schedule"
import type { Scope } from "effect/Scope"
import { claimStored } from "./claimStored.js"
import { claimMsMax, placePartitions } from "./Reconciler.js"
import { areMoving } from "../ShardGroups.js"

const againMs = 250
/** A node that serves Kafka is running, and claims at once. */
const servingClaimMs = 750

/** Waits until the node is one of several. */
export const whenShared = (metadata: MetadataService): Effect.Effect<void> =>
  awaitCallback((resume) => {
    if (sharesPartitions(metadata.image())) return resume(Effect.void)
    const stop = metadata.onChange(({ after }) => {
      if (!sharesPartitions(after)) return
      stop()
      resume(Effect.void)
    })
    return Effect.sync(stop)
  })

export const start = (nodeId: number): Effect.Effect<void, never, Scope> =>
  Effect.gen(function* () {
    const parts = Option.all(
      yield* Effect.all([Effect.serviceOption(Metadata), Effect.serviceOption(Controller), Effect.serviceOption(ShardEngines)])
    )
    if (Option.isNone(parts) || (yield* areMoving)) return
    const [metadata, controller, engines] = parts.value
    yield* Effect.gen(function* () {
      yield* whenShared(metadata)
      yield* Effect.retry(claimStored(nodeId), Schedule.spaced(againMs))
      yield* placePartitions([], ({ nodesById }) => ([...nodesById.values()].every(servesKafka) ? servingClaimMs : claimMsMax))
    }).pipe(
      Effect.provide(
        Context.make(Metadata, metadata).pipe(Context.add(Controller, controller), Context.add(ShardEngines, engines))
      ),
      Effect.forkScoped
    )
  })
