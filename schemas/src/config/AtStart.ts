/**
 * Which keys are read at start alone, and why. Every other key is dynamic: `effectmq config set` changes it in the running
 * cluster, for all nodes at once.
 */
import { listenerProtocols } from "./ListenerKeys.js"
import { type KeyName, keyNames } from "./Settings.js"

interface Group {
  /** Completes "is read when the node starts: ". */
  readonly reason: string
  readonly keys: ReadonlyArray<KeyName>
}

/** The keys of all protocols whose part behind the protocol's name matches. */
const ofProtocols = (rest: RegExp): ReadonlyArray<KeyName> =>
  keyNames.filter((key) => listenerProtocols.some((name) => key.startsWith(`${name}.`) && rest.test(key.slice(name.length + 1))))

export const atStartGroups: ReadonlyArray<Group> = [
  { reason: "it identifies the node", keys: ["node.id", "node.name", "node.roles", "node.host", "node.rack"] },
  { reason: "open connections cannot change their carrier", keys: ["node.tcpCarrier"] },
  { reason: "it concerns only the start", keys: ["node.warmUp"] },
  {
    reason: "nodes need it to find and authenticate each other",
    keys: [
      "cluster.nodes",
      "cluster.join",
      "cluster.observer",
      "cluster.replicas",
      "cluster.groupsPerNode",
      "cluster.rebuildAfterSeconds",
      "cluster.secret",
      "cluster.rpc.host",
      "cluster.rpc.port",
      "cluster.rpc.advertised",
      "cluster.tls.certFile",
      "cluster.tls.keyFile",
      "cluster.tls.caFile",
      "cluster.heartbeatMs",
      "cluster.electionTimeoutMs",
      "cluster.nodeTimeoutSeconds",
      "cluster.stopTimeoutSeconds",
      "cluster.commandTimeoutSeconds"
    ]
  },
  {
    reason: "the node's local storage is opened with it",
    keys: ["data.dir", "storage.ballastBytes"]
  },
  { reason: "the node's data is decrypted with it", keys: keyNames.filter((key) => /^encryption\.(keyFile|vault\.)/.test(key)) },
  {
    reason: "audited users must not be able to change it",
    keys: ["audit.enabled", "audit.retentionDays", "audit.retentionBytes"]
  },
  {
    reason: "the storage tier and HDFS are opened with it",
    keys: [
      "storage.tier.store",
      "storage.tier.shared",
      "storage.tier.allTopics",
      "storage.tier.objectBytes",
      "storage.tier.afterSeconds",
      "storage.tier.localBytes",
      "storage.tier.localSeconds",
      "storage.hdfs.url",
      "storage.hdfs.user",
      "storage.hdfs.folder"
    ]
  },
  {
    reason: "the bucket of the engine s3 is opened with it",
    keys: [
      "storage.s3.bucket",
      "storage.s3.endpoint",
      "storage.s3.region",
      "storage.s3.prefix",
      "storage.s3.pathStyle",
      "storage.s3.accessKeyId",
      "storage.s3.secretAccessKey",
      "storage.s3.credentialsFile",
      "storage.s3.credentialsProfile",
      "storage.s3.instanceUrl",
      "storage.s3.caFile",
      "storage.s3.gatherMs",
      "storage.s3.memoryCacheBytes",
      "storage.s3.diskCacheBytes",
      ...keyNames.filter((key) => key.startsWith("storage.azure."))
    ]
  },
  {
    reason: "the node's ports are opened with it",
    keys: [
      ...ofProtocols(/^(tcp|tls|ws|wss|quic|http|https|prometheus|proxy)\./),
      "kafka.listeners",
      "kafka.processPortStep",
      "rocketmq.enabled",
      "registry.http.enabled",
      "registry.http.host",
      "registry.http.port",
      "registry.https.port",
      "admin.http.host",
      "admin.http.port",
      "admin.connectionsMax",
      "admin.tls.host",
      "admin.tls.port",
      "admin.tls.certFile",
      "admin.tls.keyFile",
      "admin.tls.keyPassphrase",
      "admin.dashboard.enabled"
    ]
  },
  { reason: "a channel between the nodes is opened with it", keys: ["kafka.fetchFromFollowers"] },
  { reason: "the virtual hosts are opened with it", keys: ["amqp.events.enabled", "amqp.events.waitingMax"] },
  {
    reason: "it sizes a queue or a table that is created at the start",
    keys: ["auth.waitingLoginsMax", "auth.localBansMax", "admin.exportsMax", "metrics.seriesPerNameMax"]
  },
  {
    reason: "it depends on the memory of this node's machine",
    keys: ["node.memoryBytes", "limits.memoryBytesMax", "admin.importBytesMax"]
  },
  { reason: "it decides what the ports may listen on", keys: ["auth.allowAnonymous", "auth.required"] },
  {
    reason: "each node decides by itself which identity providers it trusts",
    keys: keyNames.filter((key) => /^auth\.(token\.|ldap\.|http\.|chain$|listeners$|timeoutMs$|cacheSeconds$)/.test(key))
  },
  {
    reason: "it gives the certificates of this node's listeners their meaning",
    keys: ["auth.certificateName", "auth.certificateAuthorityDecides"]
  },
  { reason: "it is about the network that this node is in", keys: ["admin.signIn.plainHttp"] },
  { reason: "secrets are not stored in the cluster's metadata", keys: ["admin.token"] },
  {
    reason: "an administrator must not be able to choose what connectors can read",
    keys: ["connectors.secrets.folder", "connectors.secrets.variables"]
  },
  { reason: "it configures this process's output", keys: ["log.format"] },
  {
    reason: "sessions and messages are kept under it",
    keys: [...ofProtocols(/^tenant$/), "kafka.topic.engine"]
  },
  {
    reason: "existing messages and sessions are in the log that was created with it",
    keys: ["mqtt.log.engine"]
  },
  { reason: "a log's number of shards is fixed when it is created", keys: ["mqtt.log.shards"] }
]

/** What a restart with another value does, where it does not simply hold from then on; as a sentence. */
export const restartNote = (name: string): string | undefined =>
  name === "mqtt.log.shards" ? "Existing logs are unchanged: it applies to new tenants and empty data directories" : undefined

const reasonByKey: ReadonlyMap<string, string> = new Map(
  atStartGroups.flatMap(({ keys, reason }) => keys.map((key) => [key, reason] as const))
)

/** Why the key is read at start alone; undefined where it is dynamic, or no key. */
export const atStartReason = (name: string): string | undefined => reasonByKey.get(name)
