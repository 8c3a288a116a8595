/**
 * `x-recent-history`: every binding, as with `fanout`, and the last messages again for each new one. They are kept in memory, as many as
 * `x-recent-history-length` says; a message with the header `x-recent-history-no-store` is not kept.
 */
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import type { FieldTable } from "../codec/FieldTable.js"
import { AmqpError } from "../codec/ReplyCode.js"
import type { Binding } from "./Binding.js"
import type { Matcher, Routed } from "./Matcher.js"

const lengthUsual = 20
const lengthMax = 10_000
/** Older ones go when those that are kept are larger together. */
const bytesMax = 16 * 1024 * 1024

const lengthOf = (given: FieldTable): number => {
  const field = given.get("x-recent-history-length")
  if (field === undefined) return lengthUsual
  const { value } = field
  if (typeof value === "number" && Number.isInteger(value) && value >= 1 && value <= lengthMax) return value
  throw new AmqpError(
    "preconditionFailed",
    `Invalid argument, 'x-recent-history-length' must be a whole number from 1 to ${lengthMax}`
  )
}

export class RecentHistoryMatcher implements Matcher {
  readonly byKeyOnly = false
  private readonly length: number
  private readonly messages: Array<AmqpMessage> = []
  private bytes = 0
  /** Where another shard group keeps the history. */
  passOn: ((message: AmqpMessage) => void) | undefined

  constructor(
    given: FieldTable,
    private readonly bindings = new Set<Binding>()
  ) {
    this.length = lengthOf(given)
  }

  withArguments(given: FieldTable): Matcher {
    return new RecentHistoryMatcher(given, this.bindings)
  }

  check(): void {}

  add(binding: Binding): void {
    this.bindings.add(binding)
  }

  remove(binding: Binding): void {
    this.bindings.delete(binding)
  }

  match(routed: Routed, found: (binding: Binding) => void): void {
    if (routed.message !== undefined && routed.headers().get("x-recent-history-no-store")?.value !== true) {
      this.remember(routed.message.compact())
    }
    this.bindings.forEach(found)
  }

  recent(): Iterable<AmqpMessage> {
    return [...this.messages]
  }

  private remember(message: AmqpMessage): void {
    const { messages } = this
    // Its route may be looked for twice.
    if (messages.at(-1) === message) return
    if (this.passOn !== undefined) {
      messages[0] = message
      return this.passOn(message)
    }
    messages.push(message)
    this.bytes += message.sizeBytes
    while (messages.length > this.length || (this.bytes > bytesMax && messages.length > 1)) {
      this.bytes -= (messages.shift() as AmqpMessage).sizeBytes
    }
  }
}
