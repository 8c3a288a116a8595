// The module for `effectmq start --parts`: logins and rights from SQLite, an interceptor and a metric.
import { Context, Effect, Layer, Metric } from "effect"
import * as Interceptor from "effectmq/messaging/Interceptor"
import { Authorizer } from "effectmq/security/Authorizer"
import { covers } from "effectmq/security/TopicFilter"
import * as Presets from "effectmq/server/Presets"
import { defaultPath, hashOf } from "./database.ts"
import { Devices, layer as devicesLayer } from "./Devices.ts"

const authenticator = Layer.unwrap(
  Effect.map(Devices, ({ find, onChange }) =>
    // The dashboard asks too, and would give a device the role of a stored user with the same name.
    Presets.passwords((name, secret, { listener }) => listener !== "admin" && find(name)?.secret_hash === hashOf(secret), {
      revocation: { versionOf: (name) => find(name)?.secret_hash, onChange }
    })
  )
)

const authorizer = Layer.effect(
  Authorizer,
  Effect.map(Devices, ({ find, onChange }) =>
    Authorizer.of({
      // The broker keeps this object while the client is connected, so each check looks the device up again.
      permissions: ({ principal: { tenant, user } }) => {
        // Another tenant may have a user with the name of a device.
        const device = () => (tenant === "default" ? find(user) : undefined)
        return {
          publish: (topic) => device()?.publish.some((granted) => covers(granted, topic)) === true,
          subscribe: (filter) => device()?.subscribe.some((granted) => covers(granted, filter)) === true
        }
      },
      onChange
    })
  )
)

const refusedReadings = Metric.counter("readings_refused_total", { description: "Readings that were not numbers" })

const checkedReadings = Interceptor.layer({
  name: "checked-readings",
  intercept: ({ messages }) => {
    for (const message of messages) {
      if (!message.topic.startsWith("readings/") || /^-?\d+(\.\d+)?$/.test(String(message.payload))) continue
      refusedReadings.updateUnsafe(1, Context.empty())
      message.refuse("invalid", "a reading must be a number")
    }
  }
})

export const partsFor = (databasePath: string) => {
  // Both parts get the same Layer, so a node builds it once.
  const devices = devicesLayer(databasePath)
  return {
    authenticator: Layer.provide(authenticator, devices),
    authorizer: Layer.provide(authorizer, devices),
    interceptors: [checkedReadings]
  } satisfies Presets.ServerOptions
}

export default partsFor(defaultPath)
