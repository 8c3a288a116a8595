/**
 * The settings as options of AMQP.
 */
import type { AmqpOptions } from "../AmqpOptions.js"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { version } from "@effectmq/schemas/Version"
import { ownRabbitNodeName } from "./rabbitNodeName.js"

export const amqpOptions = (settings: Settings): AmqpOptions => ({
  product: settings["amqp.product"],
  version: settings["amqp.version"],
  version10: settings["amqp.version10"],
  nodeName: ownRabbitNodeName(settings),
  nodeId: settings["node.id"],
  hasEvents: settings["amqp.events.enabled"],
  platform: `EffectMQ ${version}`,
  frameMax: settings["amqp.frameMax"],
  channelMax: settings["amqp.channelMax"],
  heartbeatSeconds: settings["amqp.heartbeatSeconds"],
  messageSizeMax: settings["amqp.maxMessageBytes"],
  transactionBytesMax: settings["amqp.transactionBytesMax"],
  consumersPerConnectionMax: settings["amqp.consumersPerConnectionMax"],
  streamConsumersPerConnectionMax: settings["amqp.streamConsumersPerConnectionMax"],
  transactionsPerConnectionMax: settings["amqp.transactionsPerConnectionMax"],
  unacknowledgedMax: settings["amqp.unacknowledgedMax"],
  waitingRepliesMax: settings["amqp.waitingRepliesMax"],
  waitingEventsMax: settings["amqp.events.waitingMax"],
  transientQueuesMax: settings["amqp.transientQueuesMax"],
  argumentBytesMax: settings["amqp.argumentBytesMax"],
  consumerTimeoutMs: settings["amqp.consumerTimeoutMs"],
  nackCounts: settings["amqp.queues.nackCountsAsFailure"],
  queueLocator: settings["amqp.queues.locator"],
  anonymous: settings["amqp.anonymous"],
  external: settings["auth.certificateUsers"],
  defaultTenant: settings["amqp.tenant"]
})
