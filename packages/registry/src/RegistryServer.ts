/**
 * Serves Confluent's Schema Registry API on the ports of `registry.http`, with the gate and the certificate of the admin API. Its code is
 * loaded by the first request.
 */
import { type AdminListenError, AdminServer } from "@effectmq/admin/AdminServer"
import { ServerSettings } from "@effectmq/admin/ServerSettings"
import type { Controller } from "@effectmq/metadata/Controller"
import type { Metadata } from "@effectmq/metadata/Metadata"
import type { Audit } from "@effectmq/security/Audit"
import type { Authenticator } from "@effectmq/security/Authenticator"
import type { Authorizer } from "@effectmq/security/Authorizer"
import type { Bans } from "@effectmq/security/Bans"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { restHandler } from "./rest/restHandler.js"

type Needs = AdminServer | ServerSettings | Metadata | Controller | Authenticator | Authorizer | Bans | Audit

const title = "the schema registry"

export const layer: Layer.Layer<never, AdminListenError, Needs> = Layer.effectDiscard(
  Effect.gen(function* () {
    const { gate, listen } = yield* AdminServer
    const { settings, sources } = (yield* ServerSettings).atStart
    if (!settings["registry.http.enabled"] || !settings["node.roles"].includes("broker")) return
    const handler = yield* restHandler(gate, settings["auth.cacheSeconds"])
    for (const key of ["registry.http.port", "registry.https.port"] as const) {
      const isRequired = sources[key].kind !== "default"
      // A broker that leaves its admin port to the system is one of several, as in tests.
      const port = !isRequired && settings["admin.http.port"] === 0 ? 0 : settings[key]
      const name = key.replace(".port", "")
      const at = { name, host: settings["registry.http.host"], port, isTls: key === "registry.https.port", isRequired }
      yield* Effect.catchIf(
        listen(at, title, handler),
        () => !isRequired,
        ({ message }) => Effect.logWarning(`${message}; the node starts without it`)
      )
    }
  })
)
