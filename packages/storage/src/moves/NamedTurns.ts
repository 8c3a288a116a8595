/**
 * Runs the effects of one name one at a time, in the order of their arrival. A start opens very many shards, and two callers seldom want the
 * same one, so a name gets a queue only when a second caller arrives.
 */
import { FairQueue } from "@effectmq/runtime/scheduler/FairQueue"
import * as Effect from "effect/Effect"

interface Turns {
  users: number
  queue: FairQueue | undefined
  /** Gives up the place that the first caller holds in the queue. */
  leaveFirst: (() => void) | undefined
}

export class NamedTurns {
  private readonly turnsByName = new Map<string, Turns>()

  run<A, E>(name: string, effect: Effect.Effect<A, E>): Effect.Effect<A, E> {
    return Effect.uninterruptibleMask((restore) => {
      const known = this.turnsByName.get(name)
      const turns = known ?? { users: 0, queue: undefined, leaveFirst: undefined }
      if (known === undefined) this.turnsByName.set(name, turns)
      turns.users++
      return Effect.flatMap(Effect.exit(restore(known === undefined ? effect : this.queueOf(turns).run(effect))), (exit) => {
        if (--turns.users === 0) this.turnsByName.delete(name)
        if (known === undefined) turns.leaveFirst?.()
        return exit
      })
    })
  }

  private queueOf(turns: Turns): FairQueue {
    if (turns.queue !== undefined) return turns.queue
    turns.queue = new FairQueue({ runningMax: 1 })
    turns.leaveFirst = turns.queue.enter({ tenant: "" }, () => {})
    return turns.queue
  }
}
