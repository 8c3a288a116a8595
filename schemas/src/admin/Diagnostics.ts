/**
 * `GET /api/v1/diagnostics`: the facts about each node and its machine that `effectmq doctor` checks.
 */
import * as Schema from "effect/Schema"
import { AuthenticationMode, ListenerAddress } from "./Status.js"

/** How many there are, and the names of the first few. */
export const NameSample = Schema.Struct({ count: Schema.Int, names: Schema.Array(Schema.String) })
export type NameSample = typeof NameSample.Type

export const NodeDiagnostics = Schema.Struct({
  nodeId: Schema.Int,
  /** Set for the second and later processes of a node: the id of that node. They share its disk, clock and certificates. */
  processOfNodeId: Schema.optional(Schema.Int),
  version: Schema.String,
  /** The node's wall clock while it handled the request. */
  nowMs: Schema.Number,
  /** Why the node cannot do its work. */
  fault: Schema.optional(Schema.String),
  alarms: Schema.Array(Schema.Struct({ name: Schema.String, message: Schema.String })),
  /** Absent if the operating system sets no limit, or does not report it. */
  openFilesMax: Schema.optional(Schema.Number),
  /** The memory budget of the process, and the memory that counts against it. Absent if the process has no budget. */
  memory: Schema.optional(Schema.Struct({ budgetBytes: Schema.Number, usedBytes: Schema.Number })),
  dataDir: Schema.String,
  /** The file system of the data directory. Blocks that are reserved for root count as neither used nor free. */
  disk: Schema.optional(Schema.Struct({ freeBytes: Schema.Number, usedBytes: Schema.Number, isInMemory: Schema.Boolean })),
  /** `expiresAtMs` is null if the file cannot be read. */
  certificates: Schema.Array(
    Schema.Struct({ setting: Schema.String, file: Schema.String, expiresAtMs: Schema.NullOr(Schema.Number) })
  ),
  /** A problem makes the listener refuse good client certificates. `expiresAtMs` is absent if no list will expire. */
  revocationLists: Schema.optional(
    Schema.Array(
      Schema.Struct({
        setting: Schema.String,
        file: Schema.String,
        problems: Schema.Array(Schema.String),
        expiresAtMs: Schema.optional(Schema.Number)
      })
    )
  ),
  authentication: AuthenticationMode,
  listeners: Schema.Array(Schema.Struct({ ...ListenerAddress.fields, isLoopback: Schema.Boolean, isEncrypted: Schema.Boolean })),
  /** When the node made the last backup that was complete and was downloaded to its end. */
  lastBackupAtMs: Schema.optional(Schema.Number),
  /** Topics on the nodes' disks that can grow without limit. A topic of another tenant than the default is named `tenant:topic`. */
  topicsWithoutRetention: NameSample,
  /** Tenants in which a client may do everything that no ACL rule denies. */
  tenantsAllowingByDefault: NameSample,
  /** Their rules and connectors may be waiting. */
  tenantsWithMirrors: Schema.Array(Schema.String),
  settings: Schema.Struct({
    "limits.connectionsMax": Schema.Number,
    "storage.engine": Schema.String,
    "storage.scrub.bytesPerSecond": Schema.Number,
    "kafka.topic.engine": Schema.String,
    "mqtt.log.engine": Schema.String,
    "mqtt.log.durability": Schema.String,
    "amqp.queues.durability": Schema.String,
    "admin.signIn.plainHttp": Schema.Boolean
  })
})
export type NodeDiagnostics = typeof NodeDiagnostics.Type

/** One entry for each node that responds, ordered by id. */
export const Diagnostics = Schema.Array(NodeDiagnostics)
