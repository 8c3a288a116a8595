/**
 * Replays the history of an exchange to the exchanges that are newly bound to it. The broker's events are routed in the same way, with the
 * name of their exchange in place of a binding's key.
 *
 * Invariants
 * - A replay adds no persistent message to a full queue of broadcasts, which would accept it. The replay waits there, and so does its binder.
 * - A waiting replay ends when its binding is removed, so each binding has at most one.
 */
import type { Time } from "@effectmq/runtime/clock/Time"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import type { PacedTasks } from "./PacedTasks.js"

export interface HistoryReplay {
  readonly messages: Iterator<AmqpMessage>
  /** If the topics have no room for the message, the result tries them again, and returns whether that has succeeded. */
  route(message: AmqpMessage): (() => boolean) | undefined
  isBound(): boolean
}

const retryMs = 100

export class HistoryReplays {
  private readonly waitersByBindingKey = new Map<string, Array<() => void>>()

  constructor(
    private readonly tasks: PacedTasks,
    private readonly time: Pick<Time, "after">
  ) {}

  start(bindingKey: string, replay: HistoryReplay): void {
    const { tasks, time, waitersByBindingKey } = this
    const waiters: Array<() => void> = []
    waitersByBindingKey.set(bindingKey, waiters)
    const isLatest = () => waitersByBindingKey.get(bindingKey) === waiters
    const end = (): void => {
      if (isLatest()) waitersByBindingKey.delete(bindingKey)
      for (const waiter of waiters) waiter()
    }
    const wait = (tryAgain: () => boolean): void => {
      const retry = (): void => {
        if (!isLatest() || !replay.isBound()) end()
        else if (tryAgain()) tasks.run(step)
        else wait(tryAgain)
      }
      time.after(retryMs, () => tasks.run(retry))
    }
    const step = (): void => {
      const next = replay.messages.next()
      if (next.done === true) return end()
      const tryAgain = replay.route(next.value)
      if (tryAgain === undefined) tasks.run(step)
      else wait(tryAgain)
    }
    tasks.run(step)
  }

  whenEnded(bindingKey: string, callback: () => void): void {
    const waiters = this.waitersByBindingKey.get(bindingKey)
    if (waiters === undefined) callback()
    else waiters.push(callback)
  }
}
