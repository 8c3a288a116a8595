/**
 * Lets a request wait for rights that an outside service has yet to tell. Such a right counts as denied, so the request is refused before it
 * has any effect, and can be repeated once the answer is known.
 */
import { AmqpError } from "../codec/ReplyCode.js"
import type { NameRights } from "./NameRights.js"

/** Returns a promise if `act` has failed for want of an answer. The caller must then run it again. Any other error is thrown. */
export const awaitRights = ({ learn }: Pick<NameRights, "learn">, act: () => void): Promise<unknown> | undefined => {
  if (learn === undefined) return void act()
  const errors: Array<unknown> = []
  const learning = learn(() => {
    try {
      act()
    } catch (error) {
      errors.push(error)
    }
  })
  if (errors.length === 0) return undefined
  if (learning === undefined) throw errors[0]
  return learning
}

/** Runs in place of a request whose connection has ended during the wait. */
export const connectionEnded = (): never => {
  throw new AmqpError("connectionForced", "the connection has ended")
}
