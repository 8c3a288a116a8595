/**
 * `/encryption`: the progress of encryption at rest on each node, and the rotation of keys.
 */
import { sameConfig } from "@effectmq/metadata/core/deciders/preconditions"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { NodeEncryption } from "@effectmq/schemas/admin/Encryption"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { KeyRotation } from "@effectmq/storage/KeyRotation"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { AdminError, audited, ok, readThenWrite } from "../http/AdminRequest.js"
import type { Routes } from "../http/Routes.js"
import { ServerSettings } from "../ServerSettings.js"
import { handle, routesOf } from "../http/handle.js"

const key = "encryption.keyGeneration"

const ownStatus = Effect.map(Effect.serviceOption(KeyRotation), (rotation) => Option.getOrUndefined(rotation)?.status())

const status = handle(coreRoutes, "GET /encryption", function* () {
  const node: NodeEncryption = { nodeId: (yield* ServerSettings).live.current["node.id"], keys: yield* ownStatus }
  return ok([node])
})

/** The generation is a setting of the cluster, so a node that is down rotates when it returns. */
const rotate = handle(coreRoutes, "POST /encryption/rotate", function* () {
  const own = yield* ownStatus
  if (own === undefined) {
    const message = "this node does not encrypt: start it with encryption.keyFile or encryption.vault.url"
    return yield* Effect.fail(new AdminError({ status: 409, error: "NotEncrypted", message }))
  }
  const attempt = Effect.gen(function* () {
    const image = (yield* Metadata).image()
    const value = Math.max(own.wantedGeneration, Number(image.configByKey.get(key)) || 0) + 1
    yield* (yield* Controller).submit({ _tag: "SetConfig", ...(yield* stamp), key, value, preconditions: [sameConfig(image)] })
    return value
  })
  const generation = yield* readThenWrite(attempt)
  yield* audited("", "encryption-rotate", `generation ${generation}`)
  return ok({ generation })
})

export const handlers = [status, rotate]

export const routes: Routes = /* @__PURE__ */ routesOf(coreRoutes, handlers)
