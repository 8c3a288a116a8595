/**
 * Keys of Kafka: listeners, where clients are told to connect, and the topics that they make. In brackets: Kafka's own name of a setting.
 */
import { NamedKafkaListener } from "./NamedKafkaListener.js"
import { flag, integer, list, oneOf, optionalText, port, text } from "./Key.js"
import { proxyKeys, tlsKeys } from "./ListenerKeys.js"

const hostDoc =
  "Address to listen on. The default is all IPv4 addresses and `::1`. While the broker has no users or other logins, and neither `auth.allowAnonymous` nor `auth.required` is set, the default is `127.0.0.1` and `::1`."

/** 0 is as it was not set. */
const advertisedPort = (doc: string) => integer({ fallback: 0, min: 0, max: 65535, doc })

export const kafkaKeys = {
  "kafka.tenant": text({ fallback: "default", doc: "Tenant of the clients that connect to the Kafka listeners." }),
  "kafka.tcp.enabled": flag({
    fallback: true,
    doc: "Whether Kafka is served over TCP. If `kafka.tcp.port` is not set and the default port is in use, the node starts without this listener."
  }),
  "kafka.tcp.host": optionalText({ doc: hostDoc }),
  "kafka.tcp.port": port({ fallback: 9092, doc: "Port of Kafka over TCP; 0 lets the system choose." }),
  "kafka.tls.enabled": flag({ fallback: true, doc: "Whether Kafka is served over TLS; needs `kafka.tls.certFile`." }),
  "kafka.tls.host": optionalText({ doc: hostDoc }),
  "kafka.tls.port": port({ fallback: 9093, doc: "Port of Kafka over TLS; 0 lets the system choose." }),
  ...tlsKeys("kafka"),
  ...proxyKeys("kafka"),
  "kafka.advertised.host": optionalText({
    doc: "Host that the broker advertises to the clients of `kafka.tcp.port` and `kafka.tls.port` [advertised.listeners]. By default, it advertises the address that the client connected to, which is correct unless there is a proxy or a port mapping."
  }),
  "kafka.advertised.port": advertisedPort(
    "Port that the broker advertises to clients. 0 means the port that the client connected to."
  ),
  "kafka.advertised.tlsPort": advertisedPort(
    "Port that the broker advertises to TLS clients. 0 means the port that the client connected to."
  ),
  "kafka.listeners": list(NamedKafkaListener, {
    fallback: [],
    countMax: 16,
    expected: 'a list such as [{"name": "outside", "port": 9094, "advertisedHost": "localhost"}]',
    doc: "Further listeners, each with its own advertised address, for clients in another network [listeners, advertised.listeners]. An entry has `name` and `port`, and optionally `host`, `tls`, `advertisedHost` and `advertisedPort`. Give every broker the same names."
  }),
  "kafka.processPortStep": integer({
    fallback: 100,
    min: 0,
    max: 10_000,
    doc: "With `--processes`, each process is a Kafka broker. Its ports, including the advertised ones, are higher than those of the previous process by this amount. With 0, only the first process serves Kafka. If an advertised address or `kafka.proxy.mode` is set, the other processes serve Kafka only if you set this key explicitly."
  }),
  "kafka.autoCreateTopics": flag({
    fallback: true,
    doc: "Whether a topic is created when a client first asks for it [auto.create.topics.enable]."
  }),
  "kafka.topic.partitions": integer({
    fallback: 1,
    min: 1,
    max: 1024,
    doc: "Default number of partitions of a new topic [num.partitions]."
  }),
  "kafka.topic.retentionSeconds": integer({
    fallback: 7 * 86_400,
    min: 0,
    max: 100 * 365 * 86_400,
    unit: "seconds",
    doc: "Retention of the topics that Kafka clients have created without one [log.retention.ms]. 0 keeps records indefinitely."
  }),
  "kafka.topic.engine": oneOf(["file", "memory"], {
    fallback: "file",
    doc: "Storage engine of topics that Kafka clients create, and of the state of groups and producers."
  }),
  "kafka.maxRequestBytes": integer({
    fallback: 100 * 1024 * 1024,
    min: 1024,
    max: 1024 * 1024 * 1024,
    unit: "bytes",
    doc: "Maximum size of a request [socket.request.max.bytes]."
  }),
  "kafka.requestElementsMax": integer({
    fallback: 100_000,
    min: 100,
    max: 1_000_000,
    doc: "Maximum number of topics, partitions, groups and other elements in a request, and of partitions in a fetch session or share session. A value above the default also raises other limits on requests and responses in proportion. Each element counts as 256 bytes towards `limits.memoryBytesMax`."
  }),
  "kafka.unfinishedRequests.bytesMax": integer({
    fallback: 256 * 1024 * 1024,
    min: 1024 * 1024,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes",
    doc: "Maximum memory for the incomplete requests of all connections."
  }),
  "kafka.fetchBytesMax": integer({
    fallback: 16 * 1024 * 1024,
    min: 1024,
    max: 1024 * 1024 * 1024,
    unit: "bytes",
    doc: "Maximum size of a fetch response [fetch.max.bytes]. A single batch that is larger is still returned whole."
  }),
  "kafka.fetchFromFollowers": flag({
    fallback: false,
    doc: "Whether a consumer fetches from a replica whose `node.rack` equals its `client.rack` [replica.selector.class]. Set it on all nodes."
  }),
  "kafka.maxBatchBytes": integer({
    fallback: 1024 * 1024 + 12,
    min: 1024,
    max: 16 * 1024 * 1024,
    unit: "bytes",
    doc: "Maximum size of a record batch from a producer [message.max.bytes]."
  }),
  "kafka.producersPerPartitionMax": integer({
    fallback: 200_000,
    min: 1,
    max: 500_000,
    doc: "Number of idempotent producers that one partition remembers, at about 170 bytes each. Above it, the producers that have been silent longest are forgotten with a warning, and a retry of theirs is stored again."
  }),
  "kafka.delayed.countMax": integer({
    fallback: 1_000_000,
    min: 1,
    max: 10_000_000,
    unit: "per tenant and shard group",
    doc: "Maximum number of waiting records with the header `effectmq-delay-ms`."
  }),
  "kafka.delayed.bytesMax": integer({
    fallback: 256 * 1024 * 1024,
    min: 1024,
    max: 2 ** 40,
    unit: "bytes per tenant and shard group",
    doc: "Maximum size of waiting records with the header `effectmq-delay-ms`. They are also kept in memory."
  }),
  "kafka.idleSeconds": integer({
    fallback: 600,
    min: 1,
    max: 7 * 86_400,
    unit: "seconds",
    doc: "How long a connection can be idle before the broker closes it [connections.max.idle.ms]."
  })
}
