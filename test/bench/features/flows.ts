/**
 * Steps that send a fixed burst and wait until all of it has arrived. The broker's batches then do not depend on how busy the machine is.
 */
import type { Step } from "./Case.ts"

export interface Receiver {
  /** Resolves when so many more messages have arrived. */
  expect(count: number): Promise<void>
}

/** Counts the messages that one or several clients receive. */
export class Arrivals implements Receiver {
  #missing = 0
  #waiting: PromiseWithResolvers<void> | undefined
  #error: unknown

  readonly add = (count: number): void => {
    this.#missing -= count
    if (this.#missing <= 0) this.#waiting?.resolve()
  }

  readonly fail = (error: unknown): void => {
    this.#error ??= error
    this.#waiting?.reject(error)
  }

  async expect(count: number): Promise<void> {
    this.#missing += count
    if (this.#missing <= 0) return
    if (this.#error !== undefined) throw this.#error
    this.#waiting = Promise.withResolvers()
    await this.#waiting.promise
  }
}

/** A receiver that must ask for its messages. `poll` returns how many it got. */
export const polling = (poll: Step): Receiver => {
  let missing = 0
  return {
    expect: async (count) => {
      for (missing += count; missing > 0;) missing -= await poll()
    }
  }
}

/** Each of the `copies` of a message counts as an operation. */
export const flow =
  (send: Step, receiver: Receiver, copies = 1): Step =>
  async () => {
    const count = copies * (await send())
    await receiver.expect(count)
    return count
  }

export const repeated =
  (times: number, step: Step): Step =>
  async () => {
    let count = 0
    for (let done = 0; done < times; done++) count += await step()
    return count
  }

/** Returns the items one after the other, and then begins again. */
export const inRotation = <A>(items: ReadonlyArray<A>): (() => A) => {
  let turn = 0
  return () => items[turn++ % items.length]
}
