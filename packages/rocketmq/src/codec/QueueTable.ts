/**
 * Tables by queue, as Apache RocketMQ's Java library writes them: JSON, except that the keys are objects.
 */
import { brokerName } from "../core/names.js"
import type { Outgoing } from "./Command.js"

export interface QueueRow {
  /** As clients name it. */
  readonly topic: string
  readonly partition: number
  readonly value: object | number
}

const moveCode = 220

export const offsetTable = (rows: ReadonlyArray<QueueRow>): Buffer => {
  const entries = rows.map(
    ({ partition: queueId, topic, value }) => `${JSON.stringify({ brokerName, queueId, topic })}:${JSON.stringify(value)}`
  )
  return Buffer.from(`{"offsetTable":{${entries.join()}}}`)
}

/** Makes a push consumer continue at other offsets. */
export const moveCommand = (
  group: string,
  topic: string,
  offsets: ReadonlyArray<{ readonly partition: number; readonly offset: number }>
): Outgoing => ({
  code: moveCode,
  fields: { group, topic, timestamp: "0", isForce: "true" },
  body: offsetTable(offsets.map(({ offset, partition }) => ({ topic, partition, value: offset })))
})
