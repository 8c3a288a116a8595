/**
 * The position that a subscription commits.
 */
import type { KafkaMessage } from "kafkajs"
import { expect, it } from "vitest"
import { Cursor } from "../../../packages/client/src/kafka/Cursor.js"

const recordsAt = (...offsets: ReadonlyArray<number>) => offsets.map((offset) => ({ offset: String(offset) }) as KafkaMessage)

it("stays at the first unacknowledged record, with gaps in the log and with repeated acknowledgements in any order", () => {
  const cursor = new Cursor(0)
  const [dense, sparse] = [cursor.handOut(recordsAt(3, 4)), cursor.handOut(recordsAt(7, 8, 12))]
  const acks = [
    [sparse, 1],
    [dense, 0],
    [dense, 0],
    [dense, 1],
    [sparse, 0],
    [sparse, 2]
  ] as const
  expect(acks.map(([chunk, index]) => [chunk.ack(index), cursor.position, cursor.openCount])).toEqual([
    [true, 3, 4],
    [true, 4, 3],
    [false, 4, 3],
    [true, 7, 2],
    [true, 12, 1],
    [true, 13, 0]
  ])
})
