/**
 * Keys of AMQP: listeners, who the broker says it is, and what a client may ask for. In brackets: RabbitMQ's own name of a setting.
 */
import { rabbitProfile } from "../RabbitProfile.js"
import { flag, integer, oneOf, optionalInteger, optionalText, port, text } from "./Key.js"
import { proxyKeys, tlsKeys } from "./ListenerKeys.js"

const hostDoc =
  "Address to listen on. The default is all IPv4 addresses and `::1`. While the broker has no users or other logins, and neither `auth.allowAnonymous` nor `auth.required` is set, the default is `127.0.0.1` and `::1`."

export const amqpKeys = {
  "amqp.tenant": text({
    fallback: "default",
    doc: "Tenant that clients see as the virtual host `/`. Every other tenant is a virtual host with its name."
  }),
  "amqp.tcp.enabled": flag({
    fallback: true,
    doc: "Whether AMQP is served over TCP. If `amqp.tcp.port` is not set and the default port is in use, the node starts without this listener."
  }),
  "amqp.tcp.host": optionalText({ doc: hostDoc }),
  "amqp.tcp.port": port({ fallback: 5672, doc: "Port of AMQP over TCP; 0 lets the system choose." }),
  "amqp.tls.enabled": flag({ fallback: true, doc: "Whether AMQP is served over TLS; needs `amqp.tls.certFile`." }),
  "amqp.tls.host": optionalText({ doc: hostDoc }),
  "amqp.tls.port": port({ fallback: 5671, doc: "Port of AMQP over TLS; 0 lets the system choose." }),
  "amqp.ws.enabled": flag({ fallback: false, doc: "Whether AMQP is served over WebSocket, with the subprotocol `amqp`." }),
  "amqp.ws.host": optionalText({ doc: hostDoc }),
  "amqp.ws.port": port({ fallback: 15_678, doc: "Port of AMQP over WebSocket; 0 lets the system choose." }),
  "amqp.ws.path": text({ fallback: "/ws", doc: "URL path of AMQP over WebSocket and secure WebSocket." }),
  "amqp.wss.enabled": flag({ fallback: false, doc: "Whether AMQP is served over secure WebSocket; needs `amqp.tls.certFile`." }),
  "amqp.wss.host": optionalText({ doc: hostDoc }),
  "amqp.wss.port": port({ fallback: 15_677, doc: "Port of AMQP over secure WebSocket; 0 lets the system choose." }),
  ...tlsKeys("amqp"),
  ...proxyKeys("amqp"),
  "amqp.http.enabled": flag({
    fallback: true,
    doc: "Whether RabbitMQ's management HTTP API is served. If `amqp.http.port` is not set and the default port is in use, the node starts without this listener."
  }),
  "amqp.http.host": text({
    fallback: "127.0.0.1",
    doc: "Address of RabbitMQ's HTTP API, with and without TLS. It uses the logins of the admin API."
  }),
  "amqp.http.port": port({ fallback: 15_672, doc: "Port of RabbitMQ's HTTP API; 0 lets the system choose." }),
  "amqp.https.port": port({
    fallback: 15_671,
    doc: "TLS port of RabbitMQ's HTTP API. It is opened if `admin.tls.certFile` is set."
  }),
  "amqp.prometheus.enabled": flag({
    fallback: false,
    doc: "Whether the AMQP metrics are also served on a separate port, under the names of RabbitMQ's Prometheus plugin."
  }),
  "amqp.prometheus.host": text({
    fallback: "127.0.0.1",
    doc: "Address on which the RabbitMQ-compatible metrics are served. They require no login."
  }),
  "amqp.prometheus.port": port({ fallback: 15_692, doc: "Port of the RabbitMQ-compatible metrics; 0 lets the system choose." }),
  "amqp.prometheus.perObject": oneOf(["never", "on-request", "always"], {
    fallback: "never",
    doc: "Whether the RabbitMQ-compatible metrics have series for individual queues, which reveal the queue names of all tenants [prometheus.return_per_object_metrics]. `on-request` serves them at `/metrics/per-object` and `/metrics/detailed`. `always` also adds them to `/metrics`."
  }),
  "amqp.events.enabled": flag({
    fallback: false,
    doc: "Whether the virtual host `/` has the exchange `amq.rabbitmq.event`, with the events of all virtual hosts. Set it on every broker."
  }),
  "amqp.product": text({
    fallback: "RabbitMQ",
    doc: "Product name reported to clients. Some clients refuse other names or disable features."
  }),
  "amqp.version": text({
    fallback: rabbitProfile.version,
    doc: "Version reported to AMQP 0.9.1 clients and in RabbitMQ's HTTP API. It does not change how the broker behaves. Celery chooses its prefetch logic by this version: with 4 and later, changing the prefetch count of a running worker has no effect."
  }),
  "amqp.version10": text({
    fallback: rabbitProfile.version,
    doc: "Version reported to AMQP 1.0 clients. RabbitMQ's own clients use it to decide whether filters and direct reply-to are available."
  }),
  "amqp.anonymous": flag({
    fallback: false,
    doc: "Whether the ANONYMOUS mechanism is offered; `auth.allowAnonymous` decides whether it succeeds."
  }),
  "amqp.frameMax": integer({
    fallback: rabbitProfile.frameMax,
    min: 4096,
    max: 16 * 1024 * 1024,
    unit: "bytes",
    doc: "Maximum frame size [frame_max]. A client can negotiate a smaller one."
  }),
  "amqp.channelMax": integer({
    fallback: rabbitProfile.channelMax,
    min: 1,
    max: 65_535,
    doc: "Maximum number of channels on one connection [channel_max]."
  }),
  "amqp.heartbeatSeconds": integer({
    fallback: rabbitProfile.heartbeatSeconds,
    min: 0,
    max: 65_535,
    unit: "seconds",
    doc: "Heartbeat interval that the broker proposes [heartbeat]. A client can choose another interval, and 0 disables heartbeats."
  }),
  "amqp.maxMessageBytes": integer({
    fallback: rabbitProfile.messageBytesMax,
    min: 1024,
    max: 128 * 1024 * 1024,
    unit: "bytes",
    doc: "Maximum size of a message body [max_message_size]. AMQP streams and delayed exchanges accept at most 15 MiB."
  }),
  "amqp.queues.durability": oneOf(["fsync", "interval", "os"], {
    fallback: "fsync",
    doc: "When a persistent message in a classic queue is confirmed. `fsync`: after it is synced to disk. `interval`: after it is written, with a sync within `storage.wal.syncIntervalMs`. `os`: after it is written. Quorum queues always sync."
  }),
  "amqp.queues.locator": oneOf(["balanced", "client-local", "home"], {
    fallback: "balanced",
    doc: "Where a cluster places a new durable queue that has no `x-queue-leader-locator` [queue_leader_locator]. `balanced`: in the shard group with the fewest queues. `client-local`: on the client's node. `home`: with its virtual host."
  }),
  "amqp.queues.nackCountsAsFailure": flag({
    fallback: rabbitProfile.countsEveryReturn,
    doc: "Whether `basic.nack` with `requeue`, and every other return of a message by its consumer, counts towards the delivery limit of a quorum queue, as in RabbitMQ 4.2. If false, only failures count."
  }),
  "amqp.consumerTimeoutMs": optionalInteger({
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
    unit: "ms",
    doc: "How long a consumer of a classic or quorum queue may leave a message unacknowledged, unless the consumer, the queue or a policy has its own timeout [consumer_timeout]. 0 means no limit. If this key is not set, quorum queues allow 30 minutes, and classic queues have no limit. A change applies to later deliveries."
  }),
  "amqp.consumersPerConnectionMax": integer({
    fallback: 20_000,
    min: 1,
    max: 1_000_000,
    doc: "Maximum number of consumers on one connection, and likewise of links on one connection of AMQP 1.0."
  }),
  "amqp.streamConsumersPerConnectionMax": integer({
    fallback: 1000,
    min: 1,
    max: 1_000_000,
    doc: "Maximum number of stream consumers on one connection, and likewise of links from streams. Each holds the messages that it has read ahead. They also count towards `amqp.consumersPerConnectionMax`."
  }),
  "amqp.transactionsPerConnectionMax": integer({
    fallback: 10_000,
    min: 1,
    max: 1_000_000,
    doc: "Maximum number of open transactions on one connection of AMQP 1.0."
  }),
  "amqp.unacknowledgedMax": integer({
    fallback: 1_000_000,
    min: 1,
    max: 10_000_000,
    doc: "Maximum number of unacknowledged deliveries on one channel, or on one connection of AMQP 1.0. Further messages wait in their queues. A change applies to new channels and connections."
  }),
  "amqp.waitingRepliesMax": integer({
    fallback: 1000,
    min: 1,
    max: 1_000_000,
    doc: "Maximum number of direct replies or management responses that wait for credit on one link of AMQP 1.0. Further direct replies are dropped, and the broker logs that."
  }),
  "amqp.events.waitingMax": integer({
    fallback: 20_000,
    min: 1,
    max: 1_000_000,
    unit: "per node",
    doc: "Maximum number of events that wait to be published to `amq.rabbitmq.event`. Further events are dropped with a warning."
  }),
  "amqp.transientQueuesMax": integer({
    fallback: 100_000,
    min: 1,
    max: 2_000_000,
    unit: "per virtual host",
    doc: "Maximum number of queues that are exclusive or not durable. A virtual host may have as many transient exchanges, and five times as many transient bindings."
  }),
  "amqp.argumentBytesMax": integer({
    fallback: 64 * 1024 * 1024,
    min: 1024,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes",
    doc: "Maximum decoded size of the arguments of all queues, exchanges and bindings of a virtual host."
  }),
  "amqp.transactionBytesMax": integer({
    fallback: 128 * 1024 * 1024,
    min: 1024,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes",
    doc: "Maximum size of an uncommitted transaction."
  })
}
