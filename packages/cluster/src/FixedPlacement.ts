/**
 * Placement for a node among others whose composition has no `MovingGroups`: partitions and slots are spread over the nodes, and stay there.
 * The servers of Kafka and AMQP start it, since they need their slots placed.
 */
import { Controller } from "@effectmq/metadata/Controller"
import { sharesPartitions } from "@effectmq/metadata/core/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import { NodeTransport } from "@effectmq/network/NodeTransport"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Schedule from "effect/Schedule"
import type { Scope } from "effect/Scope"
import { claimStored } from "./internal/claimStored.js"
import { placePartitions } from "./internal/Reconciler.js"
import { areMoving } from "./ShardGroups.js"

const againMs = 250

export const start: Effect.Effect<void, never, Scope> = Effect.gen(function* () {
  const { serviceOption } = Effect
  const parts = Option.all(
    yield* Effect.all([
      serviceOption(NodeTransport),
      serviceOption(Metadata),
      serviceOption(Controller),
      serviceOption(ShardEngines)
    ])
  )
  if (Option.isNone(parts) || (yield* areMoving)) return
  const [{ nodeId }, metadata, controller, engines] = parts.value
  yield* Effect.gen(function* () {
    while (!sharesPartitions(metadata.image())) yield* Effect.sleep(againMs)
    yield* Effect.retry(claimStored(nodeId), Schedule.spaced(againMs))
    yield* placePartitions([])
  }).pipe(
    Effect.provide(
      Context.make(Metadata, metadata).pipe(Context.add(Controller, controller), Context.add(ShardEngines, engines))
    ),
    Effect.forkScoped
  )
})
