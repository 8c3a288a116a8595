/**
 * Tells the node's engines of the tenants that have the name of a deleted one, so that the engines erase the records of that predecessor.
 */
import type { Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import { forEachInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { deletedTenantName, deletedTenants } from "@effectmq/schemas/metadata/DeletedTenant"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Layer from "effect/Layer"

const hasPredecessor = (image: Image, tenant: string): boolean =>
  Definitions.get(image, deletedTenants, defaultTenant, deletedTenantName(tenant)) !== undefined

export const layer: Layer.Layer<never, never, Metadata | ShardEngines> = Layer.effectDiscard(
  Effect.gen(function* () {
    const [metadata, engines] = [yield* Metadata, yield* ShardEngines]
    const fork = yield* FiberSet.makeRuntime<never, void, never>()
    const erase = (tenant: string) =>
      Effect.forEach(engines.all, (engine) => engine.erasePredecessor?.(tenant) ?? Effect.void).pipe(
        Effect.catch(({ message }) =>
          Effect.annotateLogs(Effect.logWarning(`the records of a deleted tenant may stay in the files: ${message}`), { tenant })
        )
      )
    const check = (image: Image, tenants: Iterable<string>): void => {
      if (Definitions.count(image, deletedTenants, defaultTenant) === 0) return
      fork(
        forEachInSteps("cluster.replaced-tenants", tenants, (tenant) =>
          hasPredecessor(image, tenant) ? erase(tenant) : Effect.void
        )
      )
    }
    const stop = metadata.onChange(({ after, tenants }) => {
      if (tenants.added.size > 0) check(after, tenants.added.keys())
    })
    yield* Effect.addFinalizer(() => Effect.sync(stop))
    check(metadata.image(), metadata.image().tenantsById.keys())
  })
)
