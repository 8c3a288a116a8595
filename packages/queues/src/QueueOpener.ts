/**
 * Opens queues that are declared already. One that fails or takes long becomes an `OpeningQueue`, and is tried until it is open or deleted.
 */
import type { Time } from "./Time.js"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import type { Queue, QueueDeclaration, QueueHost } from "./Queue.js"
import type { WritePressure } from "./WritePressure.js"
import { OpeningQueue, type OpeningQueuePorts } from "./internal/OpeningQueue.js"

/** How long a virtual host waits for a queue, unless another is overdue already. */
const patienceMs = 2000
const retryMs = 1000
/** Failed tries for each line in the log. */
const triesPerLine = 60

export interface DeclaredQueue extends Pick<OpeningQueuePorts, "discard" | "foreignTopic" | "ownTopic"> {
  readonly tenant: string
  readonly declaration: QueueDeclaration
  readonly open: (host: QueueHost) => Effect.Effect<Queue, StorageError>
}

export class QueueOpener {
  private readonly tries = new Set<Fiber.Fiber<void>>()

  constructor(
    private readonly time: Time,
    private readonly pressure: WritePressure
  ) {}

  readonly close: Effect.Effect<void> = Effect.suspend(() =>
    Effect.forEach([...this.tries], Fiber.interruptFork, { discard: true })
  )

  open(declared: DeclaredQueue, host: QueueHost): Effect.Effect<Queue> {
    const { pressure, time, tries } = this
    let standIn: OpeningQueue | undefined
    let opened: Queue | undefined
    const ownHost: QueueHost = {
      get isRestoring() {
        return host.isRestoring === true
      },
      get confirmsDeadLetters() {
        return host.confirmsDeadLetters === true
      },
      deadLetter: (letter, publisher, tag) => host.deadLetter(letter, publisher, tag),
      ended: (queue) => host.ended(standIn ?? queue)
    }
    return Effect.gen(this, function* () {
      const answered = yield* Effect.makeLatch()
      const stopWaiting = time.after(tries.size === 0 ? patienceMs : 1, () => answered.unsafeOpen())
      const failed = (fault: string) => {
        standIn?.failed(fault)
        answered.unsafeOpen()
      }
      const trying = Effect.map(this.untilOpen(declared, ownHost, failed), (queue) => {
        opened = queue
        standIn?.opened(queue)
        answered.unsafeOpen()
      })
      const fiber = yield* Effect.forkDaemon(Effect.interruptible(trying))
      yield* answered.await
      stopWaiting()
      if (opened !== undefined) return opened
      tries.add(fiber)
      fiber.addObserver(() => tries.delete(fiber))
      const discard = Effect.zipRight(Fiber.interruptFork(fiber), declared.discard)
      standIn = new OpeningQueue(declared.declaration, {
        time,
        pressure,
        foreignTopic: declared.foreignTopic,
        ownTopic: declared.ownTopic,
        discard
      })
      return standIn
    })
  }

  private untilOpen({ declaration, open, tenant }: DeclaredQueue, host: QueueHost, failed: (fault: string) => void) {
    return Effect.gen(this, function* () {
      for (let count = 0; ; count++) {
        const exit = yield* Effect.exit(open(host))
        if (exit._tag === "Success") return exit.value
        const error = Cause.prettyErrors(exit.cause)[0]?.message ?? "interrupted"
        failed(error)
        if (count % triesPerLine === 0) {
          const line = Effect.logError("a queue cannot be opened; retrying")
          yield* Effect.annotateLogs(line, { tenant, queue: declaration.name, error })
        }
        yield* Effect.async<void>((resume) => Effect.sync(this.time.after(retryMs, () => resume(Effect.void))))
      }
    })
  }
}
