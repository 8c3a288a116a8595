/**
 * The limit `max-queues` of one virtual host. Queues that are still being stored or opened count, so concurrent declarations cannot pass it.
 */
import { AmqpError } from "../codec/ReplyCode.js"

interface CountedHost {
  readonly name: string
  readonly topology: { readonly queuesByName: ReadonlyMap<string, unknown> }
}

export class QueueQuota {
  private readonly stepsByName = new Map<string, number>()

  constructor(private readonly queuesMax: () => number | undefined) {}

  /** Counts the queue until the returned function is called. */
  reserve(name: string): () => void {
    const { stepsByName } = this
    stepsByName.set(name, (stepsByName.get(name) ?? 0) + 1)
    return () => {
      const left = (stepsByName.get(name) ?? 1) - 1
      if (left === 0) stepsByName.delete(name)
      else stepsByName.set(name, left)
    }
  }

  /** @throws AmqpError 406 where the virtual host has no room for a queue of this name */
  check({ name: vhost, topology: { queuesByName } }: CountedHost, name: string): void {
    const max = this.queuesMax()
    if (max === undefined || this.stepsByName.has(name)) return
    let count = queuesByName.size
    for (const reserved of this.stepsByName.keys()) if (!queuesByName.has(reserved)) count++
    if (count < max) return
    throw new AmqpError(
      "preconditionFailed",
      `cannot declare queue '${name}': queue limit in vhost '${vhost}' (${max}) is reached`
    )
  }
}
