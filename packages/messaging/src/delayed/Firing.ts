/**
 * The publish of one due message. Its outcome decides whether the message is removed from the store or tried again.
 */
import type { StorageError } from "@effectmq/storage/StorageError"
import type { Message } from "../messages/Message.js"
import type { Acknowledger } from "../routing/Publish.js"
import { isBlocking } from "./Blocked.js"

/** What a publish needs of the store that holds its message. */
export interface FiringStore<Entry> {
  fired(bytes: number): void
  again(entry: Entry, message: Message): void
  block(entry: Entry, cause: StorageError): void
  cancel(id: string, done?: (error: StorageError | undefined) => void): boolean
}

export class Firing<Entry extends { readonly id: string }> implements Acknowledger {
  private deliver: (() => void) | undefined

  constructor(
    private readonly delayed: FiringStore<Entry>,
    private readonly entry: Entry,
    private readonly message: Message,
    private readonly bytes: number
  ) {}

  deliverLater(_token: number, deliver: () => void): void {
    this.deliver = deliver
  }

  acknowledged(_token: number, error: StorageError | undefined, _matched: number, source: number): void {
    const { delayed, deliver, entry, message } = this
    delayed.fired(this.bytes)
    if (error !== undefined && isBlocking(error)) return delayed.block(entry, error)
    // In the log it has reached whoever must get it once: what else failed is not worth doing that again.
    const isLogged = source >= 0 && message.qos === 2
    if (error !== undefined && !isLogged) {
      delayed.again(entry, message)
    } else if (isLogged || deliver === undefined) {
      delayed.cancel(entry.id)
      deliver?.()
    } else {
      delayed.cancel(entry.id, (error) => {
        if (error === undefined) deliver()
        else delayed.again(entry, message)
      })
    }
  }
}
