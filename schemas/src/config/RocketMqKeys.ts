/**
 * Keys of RocketMQ. In brackets: Apache RocketMQ's own name of a setting.
 */
import { flag, integer, optionalText, port, text } from "./Key.js"
import { proxyKeys, tlsKeys } from "./ListenerKeys.js"

const hostDoc = "Address to listen on. The default is chosen in the same way as for `kafka.tcp.host`."

export const rocketMqKeys = {
  "rocketmq.enabled": flag({ fallback: false, doc: "Whether RocketMQ clients are served. Set it on every broker of a cluster." }),
  "rocketmq.tenant": text({ fallback: "default", doc: "Tenant of clients without an access key." }),
  "rocketmq.tcp.enabled": flag({ fallback: true, doc: "Whether RocketMQ is served without TLS; needs `rocketmq.enabled`." }),
  "rocketmq.tcp.host": optionalText({ doc: hostDoc }),
  "rocketmq.tcp.port": port({ fallback: 9876, doc: "Port of the name server, the broker and gRPC; 0 lets the system choose." }),
  "rocketmq.tls.enabled": flag({ fallback: true, doc: "Whether RocketMQ is served over TLS; needs `rocketmq.tls.certFile`." }),
  "rocketmq.tls.host": optionalText({ doc: hostDoc }),
  "rocketmq.tls.port": port({
    fallback: 9877,
    doc: "TLS port of the name server, the broker and gRPC; 0 lets the system choose."
  }),
  ...tlsKeys("rocketmq"),
  ...proxyKeys("rocketmq"),
  "rocketmq.advertised.address": optionalText({
    doc: "The `host:port` that the broker advertises to remoting clients [brokerIP1]. By default, it advertises the address that the client connected to, which is correct unless there is a proxy or a port mapping."
  }),
  "rocketmq.autoCreateTopics": flag({
    fallback: true,
    doc: "Whether a topic is created when a client first asks for it [autoCreateTopicEnable]."
  }),
  "rocketmq.topic.partitions": integer({
    fallback: 4,
    min: 1,
    max: 1024,
    doc: "Number of partitions (RocketMQ's message queues) of an automatically created topic [defaultTopicQueueNums]."
  }),
  "rocketmq.transactions.checkAfterMs": integer({
    fallback: 6000,
    min: 100,
    max: 3_600_000,
    unit: "ms",
    doc: "Age at which a producer is first asked about an open transaction [transactionTimeOut]. It is asked again at five times this interval."
  }),
  "rocketmq.groups.countMax": integer({
    fallback: 100_000,
    min: 1,
    max: 10_000_000,
    unit: "per tenant and shard group",
    doc: "Maximum number of consumer groups that have members at the same time."
  }),
  "rocketmq.groups.offsetsMax": integer({
    fallback: 200_000,
    min: 1,
    max: 10_000_000,
    unit: "per tenant and shard group",
    doc: "Maximum number of consumer offsets. A consumer group has one for each message queue that it reads."
  }),
  "rocketmq.groups.unacknowledgedMax": integer({
    fallback: 10_000,
    min: 1,
    max: 100_000,
    unit: "per consumer group and message queue",
    doc: "Maximum number of messages that gRPC consumers have received and not acknowledged. At this limit, no new messages are delivered, and the broker logs a warning."
  }),
  "rocketmq.client.groupsMax": integer({
    fallback: 1000,
    min: 1,
    max: 100_000,
    doc: "Maximum number of consumer groups of one client."
  }),
  "rocketmq.client.subscriptionsMax": integer({
    fallback: 10_000,
    min: 1,
    max: 40_000,
    doc: "Maximum number of subscriptions of one remoting client. A higher value raises the limits on the body of a heartbeat or a lock request in proportion, up to the 16 MiB of a frame."
  }),
  "rocketmq.client.producersMax": integer({
    fallback: 10_000,
    min: 1,
    max: 1_000_000,
    doc: "Maximum number of producer groups and topics for which one client is asked about open transactions. It is not asked about further ones, and the broker logs a warning."
  }),
  "rocketmq.connection.clientsMax": integer({
    fallback: 1000,
    min: 1,
    max: 100_000,
    doc: "Maximum number of clients that share one connection."
  }),
  "rocketmq.connection.pullsMax": integer({
    fallback: 10_000,
    min: 1,
    max: 1_000_000,
    doc: "Maximum number of pending pulls of one remoting connection. A change applies to new connections."
  }),
  "rocketmq.pendingRequestsMax": integer({
    fallback: 50_000,
    min: 1,
    max: 5_000_000,
    unit: "per tenant and node",
    doc: "Maximum number of request messages that wait for a reply. At this limit, the broker discards the oldest and logs a warning."
  }),
  "rocketmq.held.countMax": integer({
    fallback: 1_000_000,
    min: 1,
    max: 10_000_000,
    unit: "per tenant and shard group",
    doc: "Maximum number of delayed messages, retries and open transactions."
  }),
  "rocketmq.held.bytesMax": integer({
    fallback: 256 * 1024 * 1024,
    min: 1024,
    max: 2 ** 40,
    unit: "bytes",
    doc: "Maximum size of delayed messages, retries and open transactions, for each tenant and shard group. They are also kept in memory. Above this limit, further ones are refused."
  })
}
