/**
 * A destination that takes only sealed payloads. Its definition is named by `sealedName`.
 */
import * as Schema from "effect/Schema"
import { definitionKind } from "./Definition.js"

export const sealedTargets = ["topic", "filter", "exchange"] as const

export const SealedDestination = Schema.Struct({
  /** A stored topic, an MQTT filter, or an AMQP exchange. */
  target: Schema.Literals(sealedTargets),
  name: Schema.String
})
export type SealedDestination = typeof SealedDestination.Type

export const sealedName = ({ name, target }: SealedDestination): string => `${target}/${name}`

export const sealedDestinations = definitionKind("sealed", SealedDestination, { countMax: 10_000 })
