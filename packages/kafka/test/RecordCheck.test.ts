/**
 * The short way for simple records, against the general one, which a bound topic takes for every record.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { batchHeaderSizeBytes } from "@effectmq/schemas/record/RecordBatch"
import * as fc from "fast-check"
import { expect, it } from "vitest"
import { RecordCheck } from "../src/produce/RecordCheck.js"
import type { Client } from "../src/sessions/Session.js"
import { buildBatch } from "./support/batches.js"

const nowMs = 1_700_000_000_000
const allowsAll = { recordRules: () => ({ judge: () => ({}) }) } as unknown as Client

const outcomeOf = (batch: Buffer, topic: object, stepBytes: number) => {
  const check = new RecordCheck(batch, batch.subarray(batchHeaderSizeBytes), topic as Topic, allowsAll, nowMs)
  try {
    while (!check.advance(stepBytes));
    return { problem: check.problem, maxTimestampMs: check.maxTimestampMs }
  } catch (error) {
    if (!(error instanceof BytesError)) throw error
    return error.message
  }
}

it("accepts and refuses the same batches", async () => {
  const record = fc.tuple(
    fc.constantFrom(null, "", "key"),
    fc.constantFrom(null, 0, 5, 100, 9000),
    fc.constantFrom(0, 1, -70, 9000, 10_000_000).map((deltaMs) => nowMs + deltaMs)
  )
  const damage = fc.array(fc.tuple(fc.nat(40), fc.constantFrom(0, 1, 2, 3, 0x7f, 0x80, 0xff)), { maxLength: 2 })
  const records = fc.array(record, { minLength: 1, maxLength: 6 })
  const property = fc.property(records, damage, fc.constantFrom("delete", "compact"), (records, changes, cleanup) => {
    const batch = buildBatch({ records }, (bytes) => {
      for (const [at, byte] of changes) bytes[at % bytes.length] = byte
      return bytes
    })
    const topic = { name: "t", cleanup }
    const expected = outcomeOf(batch, { ...topic, mqttFilter: "#" }, 2 ** 20)
    for (const stepBytes of [1, 2 ** 20]) expect(outcomeOf(batch, topic, stepBytes)).toEqual(expected)
  })
  await fc.assert(property, { numRuns: 2000 })
})
