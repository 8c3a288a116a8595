/**
 * Calls between nodes keep their bytes: each line of the golden file is a call's payload or result as msgpack, or a message of `copies/1`.
 */
import { readFileSync } from "node:fs"
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { readMsgpack, writeMsgpack } from "@effectmq/bytes/Msgpack"
import type * as Rpc from "effect/rpc/Rpc"
import * as Schema from "effect/Schema"
import { expect, it } from "vitest"
import { AdminRpcs, adminChannel, TraceRpcs, traceChannel } from "../../src/rpc/AdminRpcs.js"
import { BackupRpcs, backupChannel } from "../../src/rpc/BackupRpcs.js"
import { ClaimRpcs, claimsChannel } from "../../src/rpc/ClientClaims.js"
import { IcebergRpcs, icebergChannelOf } from "../../src/rpc/IcebergRpcs.js"
import { KafkaForwardRpcs, kafkaForwardChannel } from "../../src/rpc/KafkaForwardRpcs.js"
import { KafkaTraceRpcs, kafkaTraceChannel } from "../../src/rpc/KafkaTraceRpcs.js"
import { LoadRpcs, loadChannel } from "../../src/rpc/LoadRpcs.js"
import { CopyEnd, CopyRequest, copiesChannel } from "../../src/rpc/PartitionCopies.js"
import { ShareRpcs, shareChannel } from "../../src/rpc/ShareRpcs.js"
import { UsageRpcs, usageChannel } from "../../src/rpc/UsageRpcs.js"
import { noGauges, noTotals } from "../../src/metadata/TenantUsage.js"
import { TicketRpcs, ticketChannel } from "../../src/rpc/TicketRpcs.js"
import { TransactionRpcs, transactionChannel } from "../../src/rpc/TransactionRpcs.js"
import { WatermarkRpcs, watermarkChannel } from "../../src/rpc/WatermarkRpcs.js"

const groupsByChannel = {
  [watermarkChannel]: WatermarkRpcs,
  [backupChannel]: BackupRpcs,
  [adminChannel]: AdminRpcs,
  [traceChannel]: TraceRpcs,
  [claimsChannel]: ClaimRpcs,
  [kafkaTraceChannel]: KafkaTraceRpcs,
  [loadChannel]: LoadRpcs,
  [shareChannel]: ShareRpcs,
  [transactionChannel]: TransactionRpcs,
  [ticketChannel]: TicketRpcs,
  [icebergChannelOf("run")]: IcebergRpcs,
  [kafkaForwardChannel]: KafkaForwardRpcs,
  [usageChannel]: UsageRpcs
}

const tenant = "acme"
const client = { tenant, clientId: "sensor-é" }
const place = { tenant, groupId: "workers", topic: "jobs", topicId: 7, partition: 2, leaderEpoch: 3, token: "dG9rZW4" }
const state = { end: 2 ** 40, runs: [{ from: 5, to: 9, deliveryCount: 2 }] }
const producer = { tenant, producerId: 2 ** 33 + 1, producerEpoch: 4 }
const participants = [{ topic: "orders", partition: 1 }, { groupId: "billing" }]
const request = { method: "PUT", url: "/api/v1/topics/t", body: "{}" }
const addresses = [{ listener: "mqtt.tcp", host: "node-4", port: 1883 }]
const seed = { createdAtMs: 1_700_000_000_000, secret: "ab".repeat(32) }
const copy = { tenant, name: "orders", topicId: 7, partition: 1, epoch: 2 }
const dataFile = {
  path: "s3://b/f",
  period: 9,
  rows: 2,
  sizeBytes: 99,
  columns: [{ id: 1, nulls: 0, nans: 0, lower: "AA==", upper: "AQ==" }]
}
const proposal = {
  tableUuid: "u",
  specId: 0,
  name: "orders",
  logId: "17",
  partition: 1,
  expected: 3,
  until: 5,
  evidence: "e",
  files: [dataFile]
}

const samplesByCall: Readonly<
  Record<string, { readonly payloads: ReadonlyArray<unknown>; readonly results: ReadonlyArray<unknown> }>
> = {
  ReportUsage: {
    payloads: [
      {
        incarnation: "i",
        reports: [{ tenant, createdAtMs: 5, gauges: noGauges, totals: noTotals, takenMessages: 2, takenBytes: 9 }]
      }
    ],
    results: [true]
  },
  ClaimConnections: { payloads: [{ tenant, connections: 3, wanted: 2, connectionsMax: 10 }], results: [1] },
  GetWatermarks: {
    payloads: [{ groupId: 1, nodeId: 2, partitions: [[tenant, 7, 2, 3]] }],
    results: [null, { appliedIndex: 9, partitions: [null, ["1/4", 0, 12, 10]] }]
  },
  FinishForwarding: { payloads: [{ partitions: [{ topicId: 7, index: 2 }] }], results: [] },
  ExchangeTicketSeed: { payloads: [seed], results: [seed] },
  Commit: { payloads: [proposal], results: ["committed", "outdated"] },
  CommitParts: {
    payloads: [
      { ...proposal, files: [{ ...proposal.files[0], isMixed: true, unstored: { layout: "l", bytes: Buffer.from("PAR1") } }] }
    ],
    results: []
  },
  PrepareBackup: { payloads: [{ backupId: "b" }], results: [[7]] },
  PauseCommits: { payloads: [{ pauseId: "p", nodeIds: [1, 2] }], results: [[{ groupId: 3, epoch: 4, caughtUp: [1] }]] },
  CaptureBackup: { payloads: [{ backupId: "b", pauseId: "p" }], results: [] },
  ResumeWrites: { payloads: [{ pauseId: "p" }], results: [true] },
  SendBackup: { payloads: [{ backupId: "b", findings: { problems: ["late"], warnings: [], isUnconfirmed: true } }], results: [] },
  AdminRequest: {
    payloads: [
      request,
      { ...request, caller: { role: "operator", user: "ann" }, traceparent: "00-ab-cd-01", isForwarded: true },
      { ...request, takesParts: true },
      { ...request, takesParts: true, takesStream: true }
    ],
    results: [
      { status: 200, body: "[]" },
      { status: 200, body: "[]", stale: "true" },
      { status: 202, body: "", heldAs: "id" }
    ]
  },
  AdminAnswerPart: {
    payloads: [{ heldAs: "id", from: 2 ** 20 }],
    results: ["pending", "unknown", { status: 200, sizeBytes: 2, bytes: Buffer.from("[]") }]
  },
  PollTrace: { payloads: [{ watchId: "w", clientId: "c", isLast: false }], results: [null, { packets: [], missed: 3 }] },
  find: { payloads: [{ is: "find", ...client, isClean: false }], results: [{ seenAtMs: 1_700_000_000_000 }] },
  look: { payloads: [{ is: "look", ...client }], results: [{ seenAtMs: 0 }] },
  drop: { payloads: [{ is: "drop", ...client }], results: [true] },
  compare: { payloads: [{ is: "compare", tenant, sessions: [["a", 1.5]] }], results: [{ older: ["a"] }] },
  Committed: { payloads: [{ ...client, topic: "orders", partition: 1, groupId: "billing", offset: 12 }], results: [] },
  ReportLoad: {
    payloads: [{}],
    results: [{ groups: [] }, { groups: [{ groupId: 2, bytesPerSecond: 70_000 }], clients: { connections: 9, addresses } }]
  },
  RedirectClients: { payloads: [{ count: 5, addresses }], results: [3] },
  LoadShare: {
    payloads: [{ ...place, firstOffset: 10 }],
    results: [{ isCurrent: true, state }, "fenced", "noGroup", "noRoom", "unavailable"]
  },
  StoreShare: { payloads: [{ ...place, state }], results: ["stored", "fenced"] },
  Enlist: {
    payloads: [{ ...producer, transactionalId: "app", participants, adds: true }],
    results: [{ errorCode: 0, serial: 9 }]
  },
  Settle: {
    payloads: [
      {
        ...producer,
        serial: 9,
        isCommit: true,
        coordinatorEpoch: 5,
        targets: participants.map((participant) => ({ participant, epoch: 6 }))
      }
    ],
    results: [[null, "it has another leader"]]
  }
}

const strict = { onExcessProperty: "error" } as const

const packed = (name: string, schema: Schema.Top, value: unknown) => ({
  name,
  value,
  encode: () => {
    const writer = new ByteWriter({ sizeBytes: 256 })
    writeMsgpack(writer, Schema.encodeSync(schema as Schema.Codec<unknown>, strict)(value))
    return writer.copy().toString("hex")
  },
  decode: (hex: string) =>
    Schema.decodeUnknownSync(schema as Schema.Codec<unknown>, strict)(readMsgpack(new ByteReader(Buffer.from(hex, "hex"))))
})

const asJson = <A, I>(name: string, schema: Schema.Codec<A, I>, value: A) => ({
  name: `${copiesChannel}:${name}`,
  value,
  encode: () => Schema.encodeSync(Schema.fromJsonString(schema))(value),
  decode: Schema.decodeSync(Schema.fromJsonString(schema), strict)
})

/** A call without samples fails here. */
const cases = [
  ...Object.entries(groupsByChannel).flatMap(([channel, group]) =>
    ([...group.requests.values()] as unknown as ReadonlyArray<Rpc.AnyWithProps>).flatMap(
      ({ _tag, payloadSchema, successSchema }) => [
        ...samplesByCall[_tag].payloads.map((value, at) => packed(`${channel}:${_tag}:payload-${at}`, payloadSchema, value)),
        ...samplesByCall[_tag].results.map((value, at) => packed(`${channel}:${_tag}:result-${at}`, successSchema, value))
      ]
    )
  ),
  asJson("shared", CopyRequest, copy),
  asJson("last", CopyRequest, { ...copy, fromOffset: 100, sealedAt: 55 }),
  asJson("end", CopyEnd, { startOffset: 3, endOffset: 120, states: [{ name: "producers", bytes: Uint8Array.of(1, 255) }] }),
  asJson("problem", CopyEnd, { problem: "changed" })
]

const lines = readFileSync(new URL("../../golden/node-rpcs-1.txt", import.meta.url), "utf8")
  .trimEnd()
  .split("\n")
const goldenByName = new Map(lines.map((line) => line.split(" ") as [string, string]))

it("has the calls that were frozen", () => expect(cases.map(({ name }) => name)).toEqual([...goldenByName.keys()]))

it.each(cases)("$name is written and read as it was frozen", ({ decode, encode, name, value }) => {
  const golden = goldenByName.get(name) ?? ""
  expect([encode(), decode(golden)]).toEqual([golden, value])
})
