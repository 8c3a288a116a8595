/**
 * Adds the registry's and the export's resources to those of the protocols. A node without protocols passes such requests on to a broker.
 */
import { ServedProtocols } from "@effectmq/admin/Protocol"
import { ServerSettings } from "@effectmq/admin/ServerSettings"
import { exportResourcesUpTo } from "@effectmq/export/exportResources"
import { Metadata } from "@effectmq/metadata/Metadata"
import { recordCodecs } from "@effectmq/registry/admin/recordCodecs"
import { registryResources } from "@effectmq/registry/admin/registryResources"
import { SchemaValidation } from "@effectmq/registry/SchemaValidation"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"

export const layer = Layer.effect(
  ServedProtocols,
  Effect.gen(function* () {
    const served = yield* ServedProtocols
    if (served.size === 0) return served
    const registry = { resources: registryResources(yield* SchemaValidation), codecs: recordCodecs(yield* Metadata) }
    const exports = yield* exportResourcesUpTo((yield* ServerSettings).atStart.settings["admin.exportsMax"])
    return new Map([...served, ["registry", registry], ["export", { resources: exports }]])
  })
)
