/**
 * Runs a step of a request from a callback, where no caller would catch its `AmqpError`.
 */
import { AmqpError } from "./ReplyCode.js"

export const guarded = (failed: (error: AmqpError) => void, act: () => void): void => {
  try {
    act()
  } catch (error) {
    if (!(error instanceof AmqpError)) throw error
    failed(error)
  }
}
