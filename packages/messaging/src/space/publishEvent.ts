/**
 * Publishes an event of a client at QoS 0, and reports when a later event can no longer overtake it, even one from another node.
 */
import { Message } from "../messages/Message.js"
import type { TenantSpace } from "./TenantSpace.js"

/** Longer than a rule tries to store its outputs. A message that is held back and then dropped is never acknowledged. */
const waitMsMax = 10_000

/** Calls `done` once: when the rules have stored their outputs and the other shard groups have those, or when that has failed. */
export const publishEvent = (space: TenantSpace, topic: string, json: string, done: () => void): void => {
  const { peers, time } = space
  const payload = Buffer.from(json, "utf8")
  const message = new Message(topic, payload, 0, payload.length, 0, false, undefined, time.nowMs(), 0, "", undefined)
  let isDone = false
  const end = (): void => {
    if (isDone) return
    isDone = true
    stop()
    done()
  }
  const stop = time.after(waitMsMax, end)
  space.publish(message, { awaitsStores: true, acknowledged: () => (peers === undefined ? end() : peers.whenForwarded(end)) })
}
