/**
 * Keys of how MQTT messages are kept: the log behind persistent sessions, retained messages, and the buffers for broadcasts and forwarding.
 */
import { integer, oneOf } from "./Key.js"

export const mqttLogKeys = {
  "mqtt.log.engine": oneOf(["file", "memory"], {
    fallback: "file",
    doc: "Storage engine of messages and sessions; with `memory` they are lost when the node stops."
  }),
  "mqtt.log.durability": oneOf(["fsync", "interval", "os"], {
    fallback: "fsync",
    doc: "When a QoS 1 or 2 message is acknowledged. `fsync`: after it is synced to disk. `interval`: after it is written, with a sync within `storage.wal.syncIntervalMs`. `os`: after it is written. A message that another shard group reads from the log is always synced."
  }),
  "mqtt.log.shards": integer({
    fallback: 1,
    min: 1,
    max: 64,
    doc: "Number of shards in a tenant's MQTT log. An existing log keeps the number that it was created with. With one shard, a persistent session receives all messages in publish order. With more shards, the order is kept only within each topic."
  }),
  "mqtt.log.retentionSeconds": integer({
    fallback: 0,
    min: 0,
    max: 3_155_760_000,
    unit: "seconds",
    doc: "Maximum age of messages in the MQTT log. Older messages are deleted even if an offline client has not received them. 0 means no limit."
  }),
  "mqtt.log.retentionBytes": integer({
    fallback: 0,
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes per shard",
    doc: "Size limit of each shard of the MQTT log. Above it, the oldest messages are deleted even if an offline client has not received them. 0 means no limit."
  }),
  "mqtt.retained.messagesMax": integer({
    fallback: 5_000_000,
    min: 0,
    max: 1_000_000_000,
    doc: "Maximum number of retained messages. At this limit, messages for new topics are not retained."
  }),
  "mqtt.retained.bytesMax": integer({
    fallback: 1024 * 1024 * 1024,
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes per tenant",
    doc: "Maximum memory for retained messages, including their topics and properties. At this limit, messages for new topics are not retained. Updates of existing topics can exceed the limit by one eighth."
  }),
  "mqtt.retained.payloadBytesMax": integer({
    fallback: 1024 * 1024,
    min: 0,
    max: 268_435_460,
    unit: "bytes",
    doc: "Maximum payload size of a retained message."
  }),
  "mqtt.broadcast.pauseBytes": integer({
    fallback: 2 * 1024 * 1024,
    min: 1024,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes per tenant and shard group",
    doc: "Size of the queue of broadcasts above which their publishers are paused, as they also are while it is full. A broadcast is a message for a filter with more than 1,024 subscribers."
  }),
  "mqtt.broadcast.qos0BytesMax": integer({
    fallback: 256 * 1024 * 1024,
    min: 1024,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes per tenant and shard group",
    doc: "Size of the queue of broadcasts at which new QoS 0 broadcasts are dropped. At most half of `mqtt.broadcast.bytesMax` applies."
  }),
  "mqtt.broadcast.bytesMax": integer({
    fallback: 512 * 1024 * 1024,
    min: 1024,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes per tenant and shard group",
    doc: "Size of the queue of broadcasts at which MQTT clients are refused with reason code 0x97 if their QoS 1 or 2 message or will would join it. They are accepted again at three quarters of this size. The wills of connected clients and the messages that are already under way can exceed it."
  }),
  "mqtt.broadcast.snapshotBytesMax": integer({
    fallback: 32 * 1024 * 1024,
    min: 1024,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes per tenant and shard group",
    doc: "Maximum memory for the lists of subscribers that waiting broadcasts keep. The same amount applies again to broadcasts that wait for the log. Above it, a broadcast goes to those of its subscriptions that still exist in its turn."
  }),
  "mqtt.forwarding.bytesMax": integer({
    fallback: 64 * 1024 * 1024,
    min: 1024,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes per pair of shard groups",
    doc: "Maximum size of the forwarded messages that another shard group has not acknowledged. Above it, QoS 1 and 2 messages for clients without a persistent session are refused. The same amount applies again to the messages of each tenant that are forwarded from the log, where further ones wait."
  }),
  "mqtt.forwarding.qos0BytesMax": integer({
    fallback: 16 * 1024 * 1024,
    min: 1024,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes per pair of shard groups",
    doc: "Size of the unacknowledged forwarded messages at which further QoS 0 messages for that shard group are dropped."
  }),
  "mqtt.forwarding.heldBytesMax": integer({
    fallback: 64 * 1024 * 1024,
    min: 1024,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes per shard group",
    doc: "Maximum size of the messages that a shard group holds while it is cut off from its cluster. Above it, QoS 1 and 2 messages are refused, and QoS 0 messages are dropped."
  }),
  "mqtt.forwarding.heldWillBytesMax": integer({
    fallback: 512 * 1024 * 1024,
    min: 1024,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes per shard group",
    doc: "Size of the held messages above which a shard group that is cut off from its cluster drops the QoS 0 wills of its own clients. Their QoS 1 and 2 wills are always held."
  })
}
