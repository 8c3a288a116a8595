/**
 * Reads and removes retained messages wherever they are stored: in this shard group, or in those that own them.
 */
import { inTurnWithRoom } from "@effectmq/runtime/scheduler/turns"
import type { StorageError } from "@effectmq/storage/StorageError"
import { Message } from "../messages/Message.js"
import type { TenantSpace } from "./TenantSpace.js"

const stepsPerTurn = 10_000

/** Calls back with at most `countMax` messages that the filter matches. `isWanted` is asked while an owner does not answer, and can give up. */
export const findRetained = (
  space: TenantSpace,
  filter: string,
  countMax: number,
  done: (messages: ReadonlyArray<Message>) => void,
  isWanted: () => boolean = () => true
): void => {
  const remote = space.peers?.retained?.find(filter)
  // A topic whose message is replaced during a pause must still be found, and only once.
  const cursor = remote ?? space.retained.find(filter, Number.POSITIVE_INFINITY)
  const foundByTopic = new Map<string, Message>()
  const goOn = (): void => {
    if (!isWanted()) return
    for (let steps = 0; !cursor.done && foundByTopic.size < countMax; steps++) {
      if (remote?.wait(goOn) === true) return
      if (steps === stepsPerTurn) return inTurnWithRoom("messaging.find-retained", goOn, space.time)
      const message = cursor.next(1)?.message
      if (message !== undefined) foundByTopic.set(message.topic, message)
    }
    done([...foundByTopic.values()])
  }
  goOn()
}

/** Has the owners of the topic remove its message. Subscribers are not told. Returns false if the cluster has no owners. */
export const removeFromOwners = (space: TenantSpace, topic: string, done: (error: StorageError | undefined) => void): boolean => {
  const owners = space.peers?.retained
  owners?.write(new Message(topic, Buffer.alloc(0), 0, 0, 1, true, undefined, space.time.nowMs(), 0, "", undefined), done)
  return owners !== undefined
}
