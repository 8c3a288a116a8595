/**
 * The bytes of `__effectmq_transactions`, of markers, and of the index in a producers' snapshot, for ever.
 */
import { readFileSync } from "node:fs"
import { markerBatch } from "@effectmq/schemas/record/TransactionMarker"
import { expect, it } from "vitest"
import { participantKey, type Transaction } from "../src/transactions/core/Transaction.js"
import {
  decodeKey,
  decodePending,
  decodeTransaction,
  encodeKey,
  encodePending,
  encodeTransaction
} from "../src/transactions/core/TransactionRecords.js"
import { decodeProducerSnapshot, encodeProducerSnapshot } from "../src/producers/ProducerRecords.js"

const producerId = 4_294_968_296
const transaction: Transaction = {
  phase: "PrepareCommit",
  producer: { producerId: producerId + 1, producerEpoch: 0 },
  previous: undefined,
  marker: { producerId, producerEpoch: 32_767 },
  serial: 1_700_000_000_001,
  participants: new Map([{ topic: "orders", partition: 3 }, { groupId: "grüße" }].map((one) => [participantKey(one), one])),
  timeoutMs: 60_000,
  startedMs: 1_700_000_000_000,
  updatedMs: 1_700_000_000_002
}
const committed = { offset: 123_456_789_012, leaderEpoch: -1, metadata: "m", committedMs: 1_700_000_000_003 }
const pending = { serial: 7, offsets: [{ topic: "orders", partition: 3, committed }] }
const keys = [
  { kind: "transaction", transactionalId: "shop" },
  { kind: "pending", groupId: "grüße", producerId }
] as const
const transactions = {
  startOffset: 5,
  open: [[producerId, 40] as const],
  aborted: [{ producerId: 1, firstOffset: 7, lastOffset: 9 }]
}
const snapshot = { topicId: 42, offset: 50, producers: [], transactions }

it("records of transactions have these bytes and are read back from them", () => {
  const marker = markerBatch({ producerId, producerEpoch: 2, isCommit: true, coordinatorEpoch: 4 }, 1_700_000_000_004)
  const written = [
    ...keys.map(encodeKey),
    encodeTransaction(transaction),
    encodePending(pending),
    encodeProducerSnapshot(snapshot),
    marker
  ]
  const golden = readFileSync(new URL("../../../schemas/golden/transactions-1.hex", import.meta.url), "utf8")
    .trim()
    .split("\n")
  expect(written.map((bytes) => bytes.toString("hex"))).toEqual(golden)
  const read = [decodeKey, decodeKey, decodeTransaction, decodePending, decodeProducerSnapshot].map((decode, at) =>
    decode(Buffer.from(golden[at], "hex"))
  )
  expect(read).toEqual([...keys, transaction, pending, snapshot])
})

it("a snapshot with a complete index only appends one byte, which earlier releases do not read", () => {
  const complete = { ...snapshot, transactions: { ...transactions, isComplete: true } }
  const bytes = Buffer.concat([encodeProducerSnapshot(snapshot), Buffer.of(2)])
  expect(encodeProducerSnapshot(complete)).toEqual(bytes)
  expect(decodeProducerSnapshot(bytes)).toEqual(complete)
})

it("a key whose size has overflowed is not read as the key of a shorter id", () => {
  const key = encodeKey({ kind: "transaction", transactionalId: `victim${"\ufffd".repeat(21_845)}x` })
  expect(() => decodeKey(key)).toThrow("longer than its size says")
})
