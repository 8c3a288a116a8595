/**
 * Keys of MQTT: listeners, and what the protocol leaves to the server.
 */
import { flag, integer, oneOf, oneOfNumbers, optionalText, port, text } from "./Key.js"
import { proxyKeys, tlsKeys } from "./ListenerKeys.js"

const hostDoc =
  "Address to listen on. The default is all IPv4 addresses and `::1`. While the broker has no users or other logins, and neither `auth.allowAnonymous` nor `auth.required` is set, the default is `127.0.0.1` and `::1`."

export const mqttKeys = {
  "mqtt.tenant": text({ fallback: "default", doc: "Tenant of the clients that connect to the MQTT listeners." }),
  "mqtt.tenantInUsername": flag({
    fallback: true,
    doc: "Whether a client may choose another tenant with the user name `<tenant>:<user>`."
  }),
  "mqtt.tcp.enabled": flag({ fallback: true, doc: "Whether MQTT is served over TCP." }),
  "mqtt.tcp.host": optionalText({ doc: hostDoc }),
  "mqtt.tcp.port": port({ fallback: 1883, doc: "Port of MQTT over TCP; 0 lets the system choose." }),
  "mqtt.ws.enabled": flag({ fallback: true, doc: "Whether MQTT is served over WebSocket." }),
  "mqtt.ws.host": optionalText({ doc: hostDoc }),
  "mqtt.ws.port": port({ fallback: 8083, doc: "Port of MQTT over WebSocket; 0 lets the system choose." }),
  "mqtt.ws.path": text({
    fallback: "/mqtt",
    doc: "URL path of MQTT over WebSocket and secure WebSocket. With `/mqtt`, clients can also connect to `ws://host:port` without a path."
  }),
  "mqtt.tls.enabled": flag({ fallback: true, doc: "Whether MQTT is served over TLS; needs `mqtt.tls.certFile`." }),
  "mqtt.tls.host": optionalText({ doc: hostDoc }),
  "mqtt.tls.port": port({
    fallback: 1885,
    doc: "Port of MQTT over TLS; 0 lets the system choose. If this key is not set, the broker also listens on 8883, the default port of `mqtts://host`, provided that it is free."
  }),
  ...tlsKeys("mqtt"),
  "mqtt.wss.enabled": flag({ fallback: true, doc: "Whether MQTT is served over secure WebSocket; needs `mqtt.tls.certFile`." }),
  "mqtt.wss.host": optionalText({ doc: hostDoc }),
  "mqtt.wss.port": port({ fallback: 8085, doc: "Port of MQTT over secure WebSocket; 0 lets the system choose." }),
  "mqtt.quic.enabled": flag({ fallback: false, doc: "Whether MQTT is served over QUIC; needs `mqtt.tls.certFile`." }),
  "mqtt.quic.host": optionalText({ doc: hostDoc }),
  "mqtt.quic.port": port({ fallback: 14567, doc: "UDP port of MQTT over QUIC; 0 lets the system choose." }),
  ...proxyKeys("mqtt"),

  "mqtt.connectTimeoutSeconds": integer({
    fallback: 10,
    min: 1,
    max: 3600,
    unit: "seconds",
    doc: "How long a new connection may take to send its CONNECT. Before that, it has ten seconds for the TLS handshake, the PROXY header and the WebSocket handshake."
  }),
  "mqtt.keepAliveSecondsMax": integer({
    fallback: 65535,
    min: 1,
    max: 65535,
    unit: "seconds",
    doc: "Maximum keep-alive interval. If an MQTT 5 client asks for a longer interval, the broker assigns this one in its CONNACK."
  }),
  "mqtt.maxPacketSizeBytes": integer({
    fallback: 1024 * 1024,
    min: 128,
    max: 268_435_460,
    unit: "bytes",
    doc: "Largest packet accepted from a client."
  }),
  "mqtt.userPropertiesMax": integer({
    fallback: 1024,
    min: 0,
    max: 100_000,
    doc: "Maximum number of user properties in one packet. A client that sends more is disconnected with reason code 0x97."
  }),
  "mqtt.unfinishedPackets.bytesMax": integer({
    fallback: 256 * 1024 * 1024,
    min: 1024 * 1024,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes",
    doc: "Maximum memory for the incomplete packets of all connections. A connection that would exceed it is closed with reason code 0x97. The first 4 KiB of each packet are not counted."
  }),
  "mqtt.unacknowledged.bytesMax": integer({
    fallback: 512 * 1024 * 1024,
    min: 1024 * 1024,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes",
    doc: "Maximum memory for the unacknowledged messages of all connected clients. Above this limit, each client can have only 64 KiB or one message in flight, and the same amount in its queue."
  }),
  "mqtt.maximumQos": oneOfNumbers([0, 1, 2], { fallback: 2, doc: "Highest QoS of publishes and subscriptions." }),
  "mqtt.retainAvailable": flag({ fallback: true, doc: "Whether retained messages are kept." }),
  "mqtt.wildcardSubscriptionAvailable": flag({ fallback: true, doc: "Whether filters may have wildcards." }),
  "mqtt.sharedSubscription.enabled": flag({ fallback: true, doc: "Whether clients can subscribe to `$share/<group>/<filter>`." }),
  "mqtt.subscriptionIdentifiersAvailable": flag({ fallback: true, doc: "Whether subscriptions may have identifiers." }),
  "mqtt.responseInformation": optionalText({
    doc: "Response Information for clients that ask for it; `%c` is the client id."
  }),
  "mqtt.serverReference": flag({
    fallback: true,
    doc: "Whether MQTT 5 clients that are disconnected to balance the cluster can be referred to this node's address. Turn it off if clients cannot reach individual nodes."
  }),
  "mqtt.advertised.host": optionalText({
    doc: "Host of this node in an MQTT 5 server reference. The default is the listener's address, or the host of the node's RPC address if the listener is bound to all interfaces. With the PROXY protocol, no reference is sent unless this key is set."
  }),
  "mqtt.receiveMaximum": integer({
    fallback: 1024,
    min: 1,
    max: 65535,
    doc: "Maximum number of QoS 1 and 2 publishes from one client that the broker has not yet acknowledged."
  }),
  "mqtt.topicAliasMax": integer({
    fallback: 64,
    min: 0,
    max: 65535,
    doc: "Maximum number of topic aliases per connection, in each direction. 0 disables topic aliases."
  }),
  "mqtt.clientIdLengthMax": integer({
    fallback: 1024,
    min: 23,
    max: 65535,
    unit: "characters",
    doc: "Maximum length of a client id."
  }),
  "mqtt.strictClientIds": flag({
    fallback: false,
    doc: "Refuses MQTT 3.1 client ids longer than 23 characters, as that specification requires."
  }),
  "mqtt.topicLevelsMax": integer({ fallback: 128, min: 1, max: 32768, doc: "Maximum number of levels in a topic or filter." }),
  "mqtt.topicLengthMax": integer({
    fallback: 4096,
    min: 1,
    max: 65535,
    unit: "characters",
    doc: "Maximum length of a topic or filter."
  }),
  "mqtt.session.expirySecondsMax": integer({
    fallback: 7 * 86_400,
    min: 0,
    max: 4_294_967_295,
    unit: "seconds",
    doc: "Maximum session expiry interval. 4294967295 allows sessions that never expire."
  }),
  "mqtt.session.persistentMax": integer({
    fallback: 1_000_000,
    min: 0,
    max: 100_000_000,
    unit: "per tenant",
    doc: "Maximum number of persistent sessions, connected or not. A client that would exceed it is refused."
  }),
  "mqtt.session.inflightMax": integer({
    fallback: 1024,
    min: 1,
    max: 65535,
    doc: "Maximum number of QoS 1 and 2 messages sent to one client that it has not yet acknowledged. The client's own Receive Maximum can lower this."
  }),
  "mqtt.session.inflightBytesMax": integer({
    fallback: 16 * 1024 * 1024,
    min: 1024,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes",
    doc: "Size of the messages that one client has not yet acknowledged at which it is sent no further QoS 1 and 2 messages."
  }),
  "mqtt.session.queueMax": integer({
    fallback: 10_000,
    min: 1,
    max: 10_000_000,
    doc: "Maximum number of messages queued in memory for one session."
  }),
  "mqtt.session.queueBytesMax": integer({
    fallback: 16 * 1024 * 1024,
    min: 1024,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes",
    doc: "Maximum size of the messages queued in memory for one session."
  }),
  "mqtt.session.queueDrop": oneOf(["oldest", "newest"], {
    fallback: "oldest",
    doc: "Which message is dropped when a session's queue is full and the message is not stored in the log."
  }),
  "mqtt.session.offlineMax": integer({
    fallback: 1_000_000,
    min: 1,
    max: 1_000_000_000,
    doc: "Maximum number of QoS 1 and 2 messages kept for an offline client. Above this limit, the oldest messages are dropped."
  }),
  "mqtt.session.progressIntervalMs": integer({
    fallback: 1000,
    min: 10,
    max: 60_000,
    unit: "ms",
    doc: "How often the progress of persistent sessions is saved. After a crash, the QoS 1 messages of the last interval may be sent again."
  }),
  "mqtt.subscriptionsPerClientMax": integer({
    fallback: 10_000,
    min: 1,
    max: 10_000_000,
    doc: "Maximum number of subscriptions of one client."
  }),
  "mqtt.replaysMax": integer({
    fallback: 256,
    min: 1,
    max: 10_000,
    unit: "per tenant and shard group",
    doc: "Maximum number of `$replay` subscriptions. Each reads its topic separately, and holds about 256 KiB or one batch of it."
  }),
  "mqtt.replaysPerClientMax": integer({
    fallback: 16,
    min: 1,
    max: 10_000,
    doc: "Maximum number of `$replay` subscriptions of one connection."
  }),
  "mqtt.filtersPerPacketMax": integer({
    fallback: 10_000,
    min: 1,
    max: 10_000_000,
    doc: "Maximum number of filters in one SUBSCRIBE or UNSUBSCRIBE. A client that sends more is disconnected with reason code 0x97."
  }),
  "mqtt.sharedSubscription.strategy": oneOf(["round-robin", "random", "sticky", "hash-client", "hash-topic", "local"], {
    fallback: "round-robin",
    doc: "How a shared subscription chooses the member that gets a message. `local` prefers members on the publisher's node."
  })
}
