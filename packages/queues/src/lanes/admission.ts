/**
 * Decides whether a message enters a queue, and with which priority.
 */
import type { Lane } from "./Lane.js"
import type { Publisher, QueueDeclaration } from "../Queue.js"
import type { QueueMessage } from "../messages/QueueMessage.js"
import type { QueueSettings } from "../QueueSettings.js"
import type { Receipts } from "../publishing/Receipts.js"

/** Whether a queue with so many messages and bytes refuses another. */
export const isFull = (settings: QueueSettings, count: number, bytes: number, { bodySize }: QueueMessage): boolean => {
  const { overflow, lengthMax, lengthBytesMax } = settings
  if (overflow === "drop-head") return false
  return (lengthMax !== undefined && count + 1 > lengthMax) || (lengthBytesMax !== undefined && bytes + bodySize > lengthBytesMax)
}

/** The priority of the lane for a message with this priority, which is -1 if none was given. */
export const lanePriorityOf = (kind: QueueDeclaration["kind"], priorityMax: number, priority: number): number =>
  kind === "quorum" && priority < 0 ? 4 : Math.max(0, Math.min(priority, priorityMax))

/** Whether the lane has had the message before. The publisher of a repeat gets the outcome of the first copy. */
export const answerRepeat = (
  lane: Lane,
  { sourceId }: QueueMessage,
  receipts: Receipts,
  publisher: Publisher | undefined,
  tag: number
): boolean => {
  const sources = lane.store?.sources()
  if (sourceId === undefined || sources?.isRepeat(sourceId) !== true) return false
  if (sources.isStored(sourceId)) receipts.add(publisher, tag, true)
  else sources.whenStored(sourceId, (error) => publisher?.settled(tag, error === undefined))
  return true
}
