/**
 * The settings as options of MQTT.
 */
import type { MqttOptions } from "../MqttOptions.js"
import { defaultMqttOptions } from "../MqttOptions.js"
import type { SessionStoreOptions } from "../SessionStore.js"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { version } from "@effectmq/schemas/Version"

export const sessionStoreOptions = (settings: Settings): SessionStoreOptions => ({
  engine: settings["mqtt.log.engine"],
  durability: settings["mqtt.log.durability"],
  shards: settings["mqtt.log.shards"]
})

export const mqttOptions = (settings: Settings): MqttOptions => ({
  ...defaultMqttOptions,
  nodeName: settings["node.name"],
  softwareVersion: version,
  tenant: settings["mqtt.tenant"],
  packetSizeMax: settings["mqtt.maxPacketSizeBytes"],
  userPropertiesMax: settings["mqtt.userPropertiesMax"],
  unfinishedPacketsBytesMax: settings["mqtt.unfinishedPackets.bytesMax"],
  receiveMaximum: settings["mqtt.receiveMaximum"],
  maximumQos: settings["mqtt.maximumQos"],
  retainAvailable: settings["mqtt.retainAvailable"],
  wildcardSubscriptionAvailable: settings["mqtt.wildcardSubscriptionAvailable"],
  sharedSubscriptionAvailable: settings["mqtt.sharedSubscription.enabled"],
  subscriptionIdentifiersAvailable: settings["mqtt.subscriptionIdentifiersAvailable"],
  topicAliasMaximum: settings["mqtt.topicAliasMax"],
  sessionExpirySecondsMax: settings["mqtt.session.expirySecondsMax"],
  persistentSessionsMax: settings["mqtt.session.persistentMax"],
  keepAliveSecondsMax: settings["mqtt.keepAliveSecondsMax"],
  inflightMax: settings["mqtt.session.inflightMax"],
  inflightBytesMax: settings["mqtt.session.inflightBytesMax"],
  waitingBytesMax: settings["mqtt.unacknowledged.bytesMax"],
  queueMax: settings["mqtt.session.queueMax"],
  queueBytesMax: settings["mqtt.session.queueBytesMax"],
  queueDrop: settings["mqtt.session.queueDrop"],
  topicLevelsMax: settings["mqtt.topicLevelsMax"],
  topicLengthMax: settings["mqtt.topicLengthMax"],
  clientIdLengthMax: settings["mqtt.clientIdLengthMax"],
  replaysMax: settings["mqtt.replaysMax"],
  replaysPerClientMax: settings["mqtt.replaysPerClientMax"],
  subscriptionsPerClientMax: settings["mqtt.subscriptionsPerClientMax"],
  filtersPerPacketMax: settings["mqtt.filtersPerPacketMax"],
  strictClientIds: settings["mqtt.strictClientIds"],
  responseInformation: settings["mqtt.responseInformation"],
  exclusiveEnabled: settings["mqtt.exclusive.enabled"],
  delayedEnabled: settings["mqtt.delayed.enabled"],
  delayedSecondsMax: settings["mqtt.delayed.secondsMax"],
  rewrite: settings["mqtt.rewrite"],
  automaticSubscriptions: settings["mqtt.automaticSubscriptions"],
  clientRate: {
    messagesPerSecond: settings["limits.client.messagesPerSecond"],
    bytesPerSecond: settings["limits.client.bytesPerSecond"]
  },
  tenantRate: {
    messagesPerSecond: settings["limits.tenant.messagesPerSecond"],
    bytesPerSecond: settings["limits.tenant.bytesPerSecond"]
  },
  progressIntervalMs: settings["mqtt.session.progressIntervalMs"],
  sysIntervalMs: settings["sys.intervalSeconds"] * 1000,
  slowSubscribers: {
    enabled: settings["mqtt.slowSubscribers.enabled"],
    thresholdMs: settings["mqtt.slowSubscribers.thresholdMs"],
    countMax: settings["mqtt.slowSubscribers.countMax"],
    windowSeconds: settings["mqtt.slowSubscribers.windowSeconds"]
  }
})
