/**
 * Keys of the node itself: who it is, where its data is, storage, logs, metrics and the admin API.
 */
import { NodeRole } from "../metadata/Node.js"
import { engineName, flag, integer, oneOf, optionalText, port, secretText, someOf, text } from "./Key.js"

const oneGibibyte = 1024 * 1024 * 1024

export const nodeKeys = {
  "node.id": integer({ fallback: 1, min: 1, max: 2147483647, doc: "Id of this node in its cluster." }),
  "node.name": text({ fallback: "effectmq", doc: "Display name of this node, as `effectmq status` shows it." }),
  "node.roles": someOf(NodeRole.literals, {
    fallback: NodeRole.literals,
    doc: "The node roles: `meta` stores the metadata and votes, `journal` stores replicas, and `broker` serves clients. A node without `meta` receives the metadata from `cluster.nodes` as an observer."
  }),
  "node.host": optionalText({
    doc: "The machine that this node runs on; by default its host name. Replicas are spread over hosts."
  }),
  "node.rack": optionalText({ doc: "The rack or zone of this node. Replicas are spread over racks." }),
  "node.memoryBytes": integer({
    fallback: 0,
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes",
    doc: "The [memory budget](memory.md#the-budget) of this node, which its processes share. 0 means the limit of the container, or else the memory of the machine."
  }),
  "node.tcpCarrier": oneOf(["auto", "socket"], {
    fallback: "auto",
    doc: "What carries plain TCP connections. `auto` uses Node's internal TCP handle, which is faster, on the systems and versions where that is tested. `socket` always uses `net.Socket`."
  }),
  "node.warmUp": flag({
    fallback: true,
    doc: "Whether the node sends some MQTT, Kafka and AMQP messages through a temporary broker in memory while it is idle and has no client, so that the first messages of later clients do not wait for the compiler."
  }),
  "node.clockGraceMinutes": integer({
    fallback: 1440,
    min: 0,
    max: 525600,
    unit: "minutes",
    doc: "For how long a single node distrusts a jump of its clock. Expiry and retention use the earlier time meanwhile. 0 accepts a jump at once."
  }),
  "data.dir": text({ fallback: "./data", doc: "Data directory. Only one process at a time can use it." }),

  "storage.engine": engineName({
    fallback: "file",
    doc: "Default storage engine of new topics. It also applies to topics that Kafka clients create, if `kafka.topic.engine` is `file`."
  }),
  "storage.wal.syncIntervalMs": integer({
    fallback: 100,
    min: 1,
    max: 60_000,
    unit: "ms",
    doc: "How often a log is synced for topics whose durability is `interval`."
  }),
  "storage.segmentBytes": integer({
    fallback: 128 * 1024 * 1024,
    min: 64 * 1024,
    max: 2 * oneGibibyte - 1,
    unit: "bytes",
    doc: "Size at which a shard's segment file is rolled."
  }),
  "storage.reserveBytes": integer({
    fallback: 256 * 1024 * 1024,
    min: 0,
    max: 1024 * 1024 * oneGibibyte,
    unit: "bytes",
    doc: "Free disk space that publishers may not use, up to `storage.reservePercent` of the disk. 0 lets them fill the disk. See [Full disks](../how-to/full-disks.md)."
  }),
  "storage.reservePercent": integer({
    fallback: 5,
    min: 0,
    max: 100,
    unit: "percent",
    doc: "Upper limit of the reserve, as a share of the disk's size."
  }),
  "storage.ballastBytes": integer({
    fallback: 64 * 1024 * 1024,
    min: 0,
    max: 16 * oneGibibyte,
    unit: "bytes",
    doc: "Maximum size of the file that holds space for deletions, in case another program fills the disk. It starts at 4 MiB and grows with the data, up to 4 % of the disk."
  }),
  "storage.scrub.bytesPerSecond": integer({
    fallback: 2 * 1024 * 1024,
    min: 0,
    max: oneGibibyte,
    unit: "bytes",
    doc: "How fast the background scrub reads stored data to verify its checksums. 0 turns the scrub off."
  }),
  "storage.scrub.intervalSeconds": integer({
    fallback: 60,
    min: 1,
    max: 14 * 86_400,
    unit: "seconds",
    doc: "The pause before each pass of the background scrub."
  }),
  "storage.memory.bytesMax": integer({
    fallback: 256 * 1024 * 1024,
    min: 1024 * 1024,
    max: 1024 * oneGibibyte,
    unit: "bytes",
    doc: "Maximum total size of all topics with the engine `memory`. Each record batch counts about 120 bytes more than its size."
  }),

  "log.level": oneOf(["trace", "debug", "info", "warn", "error"], {
    fallback: "info",
    doc: "Lowest level that is logged."
  }),
  "log.format": oneOf(["auto", "json", "text"], {
    fallback: "auto",
    doc: "Format of the log. `json` writes one JSON object per line, and `text` is meant for people. `auto` uses `text` on a terminal and `json` otherwise."
  }),

  "metrics.enabled": flag({ fallback: true, doc: "Whether `/metrics` is served." }),
  "metrics.seriesPerNameMax": integer({
    fallback: 200,
    min: 200,
    max: 1_000_000,
    doc: "Maximum number of series of one metric, such as the lags of connectors or the gauges of shard groups. Further series are omitted, and the broker logs a warning."
  }),
  "sys.intervalSeconds": integer({
    fallback: 10,
    min: 0,
    max: 86_400,
    unit: "seconds",
    doc: "How often the `$SYS` topics are published; 0 turns them off."
  }),

  "admin.http.host": text({ fallback: "127.0.0.1", doc: "Address of the admin API and the metrics." }),
  "admin.http.port": port({ fallback: 9644, doc: "Port of the admin API and the metrics; 0 lets the system choose." }),
  "admin.token": secretText({
    doc: "Bearer token for `/api`. Without one, local programs need no login. Once there are users, that applies only to the broker's own account and root."
  }),
  "auth.allowAnonymous": flag({
    fallback: false,
    doc: "Accepts anonymous clients, and lets the broker listen beyond this machine while no user is configured."
  }),
  "auth.anonymousManagement": flag({
    fallback: true,
    doc: "With `auth.allowAnonymous` and no users, whether Kafka and RocketMQ clients can change and delete the topics and groups that the ACL does not restrict."
  }),
  "auth.required": flag({
    fallback: false,
    doc: "Whether clients must log in even before the first user exists. The broker then accepts connections from other machines from its first start, which is useful in containers."
  }),
  "auth.certificateUsers": flag({
    fallback: false,
    doc: "A client with a verified certificate logs in as the user that it names, without a password. That user must exist, or the HTTP service must admit it."
  }),
  "auth.scramIterations": integer({
    fallback: 15_000,
    min: 4096,
    max: 1_000_000,
    doc: "Number of PBKDF2 iterations for SCRAM logins. Clients compute them at each login. A lower number suits small devices, but makes passwords easier to guess from stolen keys."
  }),
  "auth.cachedPasswordsMax": integer({
    fallback: 100_000,
    min: 0,
    max: 5_000_000,
    doc: "Maximum number of verified passwords that a node caches. Above it, the oldest are evicted, and are hashed again at their next login. 0 turns the cache off."
  }),
  "auth.defaultAcl": oneOf(["allow", "deny"], {
    fallback: "allow",
    doc: "Whether an action is allowed or denied when no ACL rule applies."
  })
}
