/**
 * Kafka's registration with a node: listeners, settings, clients and admin resources.
 */
import { define } from "@effectmq/admin/Protocol"
import { tlsOptions } from "@effectmq/admin/protocols/ListenerSettings"
import { portListeners, protocolLimits, protocolListeners, type WantedPort } from "@effectmq/admin/protocols/ProtocolListeners"
import { clashes, configuredNow, ServerSettings, type ServerSettingsService } from "@effectmq/admin/ServerSettings"
import { judgeChange } from "@effectmq/schemas/config/DynamicSettings"
import type { Resolved, Settings } from "@effectmq/schemas/config/Settings"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Layer from "effect/Layer"
import { ConsumerGroups } from "./admin/ConsumerGroups.js"
import { kafkaAdmin } from "./admin/kafkaAdmin.js"
import { kafkaOptions } from "./options/KafkaSettings.js"
import { elementBytes, limits as fixedLimits, raisedWithElements } from "./limits.js"
import type { JudgeSetting } from "./options/KafkaOptions.js"
import * as KafkaServer from "./KafkaServer.js"

/** A connection's output has room for two responses to Fetch, and for one other response of the largest size. */
const limits = (settings: Settings) => {
  const otherBytesMax = raisedWithElements(fixedLimits.answerBytesMax, settings["kafka.requestElementsMax"])
  return protocolLimits(settings, Math.max(settings["kafka.fetchBytesMax"], Math.ceil(otherBytesMax / 2)))
}

/** The default listeners, and then those of `kafka.listeners`. */
const listenersOf = (atStart: Resolved, open: boolean) => {
  const { settings } = atStart
  const named = settings["kafka.listeners"].map(({ host, name, port, tls }) => {
    const wanted: WantedPort = {
      host,
      port,
      hostSetting: `the host of ${name} in kafka.listeners`,
      portSetting: `the port of ${name} in kafka.listeners`,
      tls: tls === true ? tlsOptions("kafka", settings) : undefined,
      ifUnavailable: "fail"
    }
    return Result.map(portListeners("kafka", wanted, settings, open, limits(settings)), (all) =>
      all.map((listener) => ({ ...listener, name: name.toLowerCase() }))
    )
  })
  return Result.map(
    Result.all([protocolListeners("kafka", atStart, open, limits(settings)), ...named]),
    (all): ReadonlyArray<KafkaServer.KafkaListener> => all.flat()
  )
}

const judgeOf =
  (settings: ServerSettingsService): JudgeSetting =>
  (stored, key, value) =>
    Result.mapError(judgeChange(configuredNow(settings), stored, clashes, key, value), (wrong) =>
      wrong._tag === "ConfigError" ? wrong.message : `it is read when a node starts: ${wrong.reason}`
    )

export const registration = define({
  name: "kafka",
  title: "Kafka",
  listeners: listenersOf,
  limits,
  memoryBytes: (settings) =>
    Math.max(
      settings["kafka.unfinishedRequests.bytesMax"],
      2 * settings["kafka.maxRequestBytes"],
      2 * elementBytes * settings["kafka.requestElementsMax"]
    ),
  start: (live, listeners) =>
    Effect.gen(function* () {
      const judgeSetting = judgeOf(yield* ServerSettings)
      const context = yield* Layer.build(KafkaServer.layerStrict({ kafka: live.map(kafkaOptions), listeners, judgeSetting }))
      const server = Context.get(context, KafkaServer.KafkaServer)
      const groups = { groups: server.groups, topics: server.parts.topics.of, clients: server.clients }
      return { context: Context.add(context, ConsumerGroups, groups), listeners: server.listeners, admin: kafkaAdmin(groups) }
    })
})
