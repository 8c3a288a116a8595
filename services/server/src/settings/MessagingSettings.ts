/**
 * The settings as options of messaging.
 */
import { defaultMessagingOptions, type MessagingOptions } from "@effectmq/messaging/Messaging"
import type { Settings } from "@effectmq/schemas/config/Settings"

/** 0 is no limit. */
const unlessZero = (value: number): number | undefined => (value === 0 ? undefined : value)

export const messagingOptions = (settings: Settings): MessagingOptions => {
  const retentionSeconds = unlessZero(settings["mqtt.log.retentionSeconds"])
  return {
    ...defaultMessagingOptions,
    engine: settings["mqtt.log.engine"],
    durability: settings["mqtt.log.durability"],
    logShards: settings["mqtt.log.shards"],
    logRetentionMs: retentionSeconds === undefined ? undefined : retentionSeconds * 1000,
    logRetentionBytes: unlessZero(settings["mqtt.log.retentionBytes"]),
    retained: {
      messagesMax: settings["mqtt.retained.messagesMax"],
      bytesMax: settings["mqtt.retained.bytesMax"],
      payloadBytesMax: settings["mqtt.retained.payloadBytesMax"],
      removalsBytesMax: settings["cluster.retained.removalsBytesMax"],
      processRemovalsBytesMax: settings["cluster.retained.processRemovalsBytesMax"],
      waitingBytesMax: settings["cluster.retained.waitingBytesMax"],
      orderedTopicsMax: settings["cluster.retained.orderedTopicsMax"]
    },
    delayed: { countMax: settings["mqtt.delayed.countMax"], bytesMax: settings["mqtt.delayed.bytesMax"] },
    broadcast: {
      pauseBytes: settings["mqtt.broadcast.pauseBytes"],
      qos0BytesMax: settings["mqtt.broadcast.qos0BytesMax"],
      bytesMax: settings["mqtt.broadcast.bytesMax"],
      snapshotBytesMax: settings["mqtt.broadcast.snapshotBytesMax"]
    },
    forwarding: {
      bytesMax: settings["mqtt.forwarding.bytesMax"],
      qos0BytesMax: settings["mqtt.forwarding.qos0BytesMax"],
      heldBytesMax: settings["mqtt.forwarding.heldBytesMax"],
      heldWillBytesMax: settings["mqtt.forwarding.heldWillBytesMax"]
    },
    sharedStrategy: settings["mqtt.sharedSubscription.strategy"],
    rewrite: settings["mqtt.rewrite"],
    delayedEnabled: settings["mqtt.delayed.enabled"],
    delayedSecondsMax: settings["mqtt.delayed.secondsMax"],
    willRecordsBytesMax: settings["cluster.willRecordsBytesMax"],
    offlineMax: settings["mqtt.session.offlineMax"]
  }
}
