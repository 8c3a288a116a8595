/**
 * Deletes a tenant. Every node handles the removed objects of one command in one turn of its event loop, so the AMQP objects of a large
 * tenant are deleted first, in portions. If the deletion fails midway, the tenant remains with the rest of them.
 * Its ACL rules, bans and grants go only with the tenant itself, so that no client gains a right in between.
 */
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { refusalOfDeletion, upgradeNeededForDeletion } from "@effectmq/metadata/core/decideTenant"
import { type Image, isEveryNodeAtLeast, nameKey } from "@effectmq/metadata/core/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { MetadataError } from "@effectmq/schemas/errors/MetadataError"
import { tenantContentsSince } from "@effectmq/schemas/metadata/Forms"
import { nextTurn } from "@effectmq/schemas/Ticks"
import * as Effect from "effect/Effect"

const portionCountMax = 1_000
/** The events of a command must fit into 1 MiB. */
const portionLengthMax = 64 * 1024

/** Bindings sort before exchanges, so no binding outlives its exchange. */
const firstPortionOf = (image: Image, tenant: string): ReadonlyArray<string> => {
  const prefix = nameKey(tenant, "")
  const keys: Array<string> = []
  let length = 0
  for (const [key] of image.amqpByKey.withPrefix(prefix)) {
    length += key.length
    if (keys.length === portionCountMax || (length > portionLengthMax && keys.length > 0)) break
    keys.push(key.slice(prefix.length))
  }
  return keys
}

export const deleteTenantInPortions = (tenant: string): Effect.Effect<void, MetadataError, Metadata | Controller> =>
  Effect.gen(function* () {
    const [metadata, controller] = [yield* Metadata, yield* Controller]
    for (;;) {
      // A tenant that is in use must keep its objects, also if this node has not yet heard of that use.
      const image = yield* metadata.sync
      const refusal = refusalOfDeletion(image, tenant)
      // A needed upgrade is reported first. Otherwise the caller would empty the tenant and still be unable to delete it.
      if (refusal !== undefined) return yield* Effect.fail(upgradeNeededForDeletion(image, tenant) ?? refusal)
      if (image.amqpByKey.sizeOf(tenant) <= portionCountMax) break
      // With older nodes, the last command lists every rule and ban, and may be refused for its size. That refusal must remove nothing.
      if (!isEveryNodeAtLeast(image, tenantContentsSince)) break
      yield* controller.submit({ _tag: "ChangeAmqp", ...(yield* stamp), tenant, put: [], deleted: firstPortionOf(image, tenant) })
      yield* nextTurn
    }
    yield* controller.submit({ _tag: "DeleteTenant", ...(yield* stamp), tenant })
  })
