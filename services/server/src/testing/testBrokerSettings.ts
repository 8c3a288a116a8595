/**
 * Turns the settings of a test broker into options of its parts. It is loaded only if a test gives settings.
 */
import { isDeepStrictEqual } from "node:util"
import { amqpOptions } from "@effectmq/amqp/server/AmqpSettings"
import { kafkaOptions } from "@effectmq/kafka/options/KafkaSettings"
import { mqttOptions } from "@effectmq/mqtt/MqttProtocol"
import { resolve, type Settings } from "@effectmq/schemas/config/Settings"
import * as Result from "effect/Result"
import { messagingOptions } from "../settings/MessagingSettings.js"
import { isSingleTenantKey } from "../settings/protocolKeys.js"

export type PartOptions = Partial<ReturnType<typeof partOptionsOf>>

const resolved = (content: object): Settings =>
  Result.getOrThrowWith(resolve({ file: { path: "the settings of the test broker", content } }), (error) => error).settings

/** Returns only the options that the settings change, so that the others keep the test broker's defaults. Throws for a key without effect. */
export const partOptionsOf = (given: object) => {
  const defaults = resolved({})
  const usedKeys = new Set<PropertyKey>()
  const settings = new Proxy(resolved(given), {
    get: (all, key) => {
      usedKeys.add(key)
      return Reflect.get(all, key)
    }
  })
  const changesOf = <A extends object>(optionsOf: (settings: Settings) => A): Partial<A> => {
    const usual = optionsOf(defaults)
    const changed = Object.entries(optionsOf(settings)).filter(
      ([name, value]) => !isDeepStrictEqual(value, usual[name as keyof A])
    )
    return Object.fromEntries(changed) as Partial<A>
  }
  const options = {
    mqtt: changesOf(mqttOptions),
    kafka: changesOf(kafkaOptions),
    amqp: changesOf(amqpOptions),
    messaging: changesOf(messagingOptions)
  }
  const unused = Object.keys(given).find(
    (key) => !usedKeys.has(key) || !isSingleTenantKey(key) || /^(storage|limits)\.|\.(engine|durability)$/.test(key)
  )
  if (unused !== undefined)
    throw new RangeError(`the test broker does not support the setting ${unused}; use startBroker of effectmq/broker`)
  return options
}
