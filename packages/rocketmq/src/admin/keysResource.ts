/**
 * `/access-keys`. A secret is shown once, when its key is created.
 */
import { audited, created, done, notFound, ofMetadata, ok, tenant } from "@effectmq/admin/http/AdminRequest"
import { handle } from "@effectmq/admin/http/handle"
import { userOf } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import { rocketMqRoutes } from "@effectmq/schemas/admin/routes/rocketMqRoutes"
import { accessKeys } from "@effectmq/schemas/metadata/AccessKey"
import * as AccessKeys from "@effectmq/security/authentication/AccessKeys"
import * as Effect from "effect/Effect"

const synced = Effect.flatMap(Metadata, ({ sync }) => Effect.mapError(sync, ofMetadata))

const list = handle(rocketMqRoutes, "GET /access-keys", function* () {
  const image = (yield* Metadata).image()
  const keys = Definitions.list(image, accessKeys, yield* tenant)
  return ok(
    keys.map(({ name, value: { createdAtMs, user } }) => ({
      accessKey: name,
      user,
      createdAtMs,
      valid: AccessKeys.find(image, name) !== undefined
    }))
  )
})

const create = handle(rocketMqRoutes, "POST /access-keys", function* (request) {
  const tenantId = yield* tenant
  const wished = yield* request.body()
  const user = userOf(yield* synced, tenantId, wished.user)
  if (user === undefined) return yield* Effect.fail(notFound(`user ${wished.user} not found`))
  const { id, key } = AccessKeys.generate(user, Date.now())
  yield* Effect.mapError(Definitions.change(tenantId, [Definitions.put(accessKeys, id, key, 0)]), ofMetadata)
  yield* audited(tenantId, "access-key-create", id, `user ${user.name}`)
  return created({ accessKey: id, secretKey: key.secret, user: user.name })
})

const remove = handle(rocketMqRoutes, "DELETE /access-keys/:id", function* (request) {
  const tenantId = yield* tenant
  const { id } = request.params
  if (Definitions.get(yield* synced, accessKeys, tenantId, id) === undefined)
    return yield* Effect.fail(notFound(`access key ${id} not found`))
  yield* Effect.mapError(Definitions.change(tenantId, [Definitions.remove(accessKeys, id)]), ofMetadata)
  yield* audited(tenantId, "access-key-delete", id)
  return done
})

export const keysResource = [list, create, remove]
