/**
 * Opens queues that are declared already. One that fails or takes long becomes an `OpeningQueue`, and is tried until it is open or deleted.
 */
import type { ClientLines } from "@effectmq/network/clients/core/ClientLines"
import type { Time } from "@effectmq/runtime/clock/Time"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import type * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import type { Queue, QueueDeclaration, QueueHost } from "../Queue.js"
import type { WritePressure } from "../scheduling/WritePressure.js"
import { HostBehindStandIn } from "./HostBehindStandIn.js"
import { makeFailureLines, untilOpen } from "./untilOpen.js"
import { OpeningQueue, type OpeningQueuePorts } from "./OpeningQueue.js"

/** How long a virtual host waits for a queue, unless another is overdue already. */
const patienceMs = 2000

export interface DeclaredQueue extends Pick<OpeningQueuePorts, "discard" | "foreignTopic" | "ownTopic"> {
  readonly tenant: string
  readonly declaration: QueueDeclaration
  readonly open: (host: QueueHost) => Effect.Effect<Queue, StorageError>
}

export class QueueOpener {
  private readonly tries = new Set<Fiber.Fiber<void>>()
  private readonly failureLines: ClientLines

  constructor(
    private readonly time: Time,
    private readonly pressure: WritePressure
  ) {
    this.failureLines = makeFailureLines(time)
  }

  readonly close: Effect.Effect<void> = Effect.sync(() => {
    for (const fiber of this.tries) fiber.interruptUnsafe()
  })

  open(declared: DeclaredQueue, host: QueueHost): Effect.Effect<Queue> {
    const { failureLines, pressure, time, tries } = this
    const { declaration, foreignTopic, ownTopic, tenant } = declared
    const ownHost = new HostBehindStandIn(host)
    let opened: Queue | undefined
    return Effect.gen(function* () {
      const answered = yield* Latch.make()
      const stopWaiting = time.after(tries.size === 0 ? patienceMs : 1, () => answered.openUnsafe())
      const failed = (fault: string) => {
        ownHost.standIn?.failed(fault)
        answered.openUnsafe()
      }
      const attempt = { tenant, name: declaration.name, open: () => declared.open(ownHost) }
      const trying = Effect.map(untilOpen(attempt, time, failureLines, failed), (queue) => {
        opened = queue
        ownHost.standIn?.opened(queue)
        answered.openUnsafe()
      })
      // The patience may be a single millisecond, which must not pass before the first try has begun.
      const fiber = yield* Effect.forkDetach(trying, { startImmediately: true })
      yield* answered.await
      stopWaiting()
      if (opened !== undefined) return opened
      tries.add(fiber)
      fiber.addObserver(() => tries.delete(fiber))
      const discard = Effect.andThen(
        Effect.sync(() => fiber.interruptUnsafe()),
        declared.discard
      )
      ownHost.standIn = new OpeningQueue(declaration, { time, pressure, foreignTopic, ownTopic, discard })
      return ownHost.standIn
    })
  }
}
