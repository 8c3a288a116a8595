/**
 * AMQP's registration with a node: listeners, settings, clients and admin resources.
 */
import { define } from "@effectmq/admin/Protocol"
import { processStep } from "@effectmq/admin/ProcessLayout"
import { ServerSettings } from "@effectmq/admin/ServerSettings"
import { protocolLimits } from "@effectmq/admin/protocols/ProtocolListeners"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as AmqpServer from "./AmqpServer.js"
import { amqpAdmin } from "./admin/amqpAdmin.js"
import { amqpOptions } from "./server/AmqpSettings.js"
import { offerExchanges } from "./BrokerExchanges.js"
import { managementView } from "./admin/management/managementView.js"
import { scrapeEndpoint } from "./metrics/scrapeEndpoint.js"
import * as MetadataDefinitions from "./MetadataDefinitions.js"
import * as Queues from "./Queues.js"
import { amqpListeners } from "./server/amqpListeners.js"

const limits = (settings: Settings) => protocolLimits(settings, settings["amqp.maxMessageBytes"])

export const registration = define({
  name: "amqp",
  title: "AMQP",
  url: (kind, address, settings) =>
    kind === "ws" || kind === "wss"
      ? `${kind}://${address}${settings["amqp.ws.path"]}`
      : `${kind === "tls" ? "amqps" : "amqp"}://${address}`,
  listeners: (atStart, open) => amqpListeners(atStart, open, limits(atStart.settings)),
  limits,
  memoryBytes: (settings) => 2 * settings["amqp.maxMessageBytes"],
  subscriptions: "restores",
  start: (live, listeners) =>
    Effect.gen(function* () {
      // A composition may have no disk.
      const isInMemory = (yield* ShardEngines).all.every(({ name }) => name === "memory")
      const queues = Queues.layer({
        engine: isInMemory ? "memory" : undefined,
        durability: live.map((now) => now["amqp.queues.durability"])
      })
      const context = yield* AmqpServer.layerStrict({ amqp: live.map(amqpOptions), listeners }).pipe(
        Layer.provide(Layer.merge(MetadataDefinitions.layer, queues)),
        Layer.build
      )
      const server = Context.get(context, AmqpServer.AmqpServer)
      yield* offerExchanges(server)
      const view =
        listeners.length > 0 && live.current["amqp.http.enabled"] ? { view: managementView((yield* ServerSettings).atStart) } : {}
      // The first process of a node answers for all of them.
      const isScraped = live.current["amqp.prometheus.enabled"] && live.current["node.id"] < processStep
      const scrape = isScraped ? { scrape: scrapeEndpoint(live.current) } : {}
      return { context, listeners: server.listeners, admin: { ...amqpAdmin(server), ...view, ...scrape } }
    })
})
