/**
 * Reads the secrets that a connector refers to, from where this node's settings allow. No error repeats a value.
 */
import { readSecret } from "@effectmq/admin/config/readSecret"
import type { Settings } from "@effectmq/schemas/config/Settings"
import type { ConnectorOptions } from "@effectmq/schemas/metadata/Connector"
import * as Effect from "effect/Effect"
import { referencesIn, withSecrets } from "./core/secrets.js"
import { Outage } from "../Connector.js"

export const resolveSecrets = (settings: Settings, options: ConnectorOptions): Effect.Effect<ConnectorOptions, Outage> =>
  Effect.gen(function* () {
    const valuesByText = new Map<string, string>()
    for (const reference of referencesIn(options)) {
      const value = readSecret(settings, reference).pipe(
        Effect.filterOrFail(
          (text) => text !== "" && !text.includes("${"),
          () => "the value is empty or contains ${"
        ),
        Effect.mapError((reason) => new Outage(`${reference.text}: ${reason}`))
      )
      valuesByText.set(reference.text, yield* value)
    }
    return withSecrets(options, valuesByText)
  })
