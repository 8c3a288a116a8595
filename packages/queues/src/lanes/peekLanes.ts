/**
 * Reads the head of a queue without taking anything: order, delivery counts and totals stay as they are.
 */
import type { Lane } from "./Lane.js"
import type { LaneStore, StoredMessage } from "../LaneStore.js"
import type { PeekedMessage } from "../Queue.js"

/** The message that passes this size is the last one. */
const peekBytesMax = 4 * 1024 * 1024
const readBytesMax = 192 * 1024

const read = (store: LaneStore, offset: number, bytesMax: number) =>
  new Promise<{ readonly found: ReadonlyArray<StoredMessage>; readonly nextOffset: number }>((resolve) =>
    store.read(offset, bytesMax, (found, nextOffset) => resolve({ found, nextOffset }))
  )

/** `lanes`: highest priority first. */
export const peekLanes = async (lanes: ReadonlyArray<Lane>, countMax: number): Promise<ReadonlyArray<PeekedMessage>> => {
  // Entries change while the store is read, so what is needed of them is copied first.
  const heads = lanes.map((lane) => {
    const { entries, storedFrom } = lane.head(countMax)
    const known = entries.map(({ deliveryCount, message, offset }) => ({ deliveryCount, message: message?.compact(), offset }))
    return { known, lane, storedFrom, store: lane.store as LaneStore }
  })
  const peeked: Array<PeekedMessage> = []
  let bytes = 0
  const isFullWith = (one: PeekedMessage): boolean => {
    bytes += one.message.sizeBytes
    return peeked.push(one) >= countMax || bytes >= peekBytesMax
  }
  for (const { known, lane, store, storedFrom } of heads) {
    for (const { deliveryCount, message: kept, offset } of known) {
      const stored = kept !== undefined || offset === -1 ? [] : (await read(store, offset, 1)).found
      const message = kept ?? stored.find((one) => one.offset === offset)?.message
      if (message !== undefined && isFullWith({ message, isRedelivered: deliveryCount > 0 })) return peeked
    }
    for (let offset = storedFrom; offset !== undefined && offset < store.committedOffset();) {
      const { found, nextOffset } = await read(store, offset, readBytesMax)
      const ready = found.filter((one) => !lane.isTaken(one.offset))
      for (const { message, wasGivenOut } of ready) if (isFullWith({ message, isRedelivered: wasGivenOut })) return peeked
      offset = nextOffset > offset ? nextOffset : undefined
    }
  }
  return peeked
}
