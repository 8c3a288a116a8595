/**
 * The message of SASL PLAIN [RFC 4616]: `authorization identity NUL user name NUL password`.
 */
import { ownCopy } from "@effectmq/runtime/memory/OwnCopies"
export interface PlainMessage {
  readonly actsAs: string
  readonly username: string
  readonly password: Buffer
}

export const parsePlain = (message: Buffer): PlainMessage | undefined => {
  const first = message.indexOf(0)
  const second = message.indexOf(0, first + 1)
  if (first < 0 || second < 0) return undefined
  return {
    actsAs: message.toString("utf8", 0, first),
    username: message.toString("utf8", first + 1, second),
    // A connection may keep the password, and a view would keep the buffer that it arrived in.
    password: ownCopy(message.subarray(second + 1))
  }
}
