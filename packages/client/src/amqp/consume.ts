/**
 * Runs a handler for the messages of a queue, and reconnects until it is interrupted.
 *
 * Invariant: a message is acknowledged only after its handler has succeeded. The prefetch limits how many handlers run.
 */
import type { Channel, ChannelModel, ConsumeMessage } from "amqplib"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import type { ClientError } from "../ClientError.js"
import type { HandlerOptions } from "../WorkQueue.js"
import { backoffMs, checkedCount, settledWithin, sleep, timerMsOf } from "../runtime/ClientRuntime.js"
import { type AmqpConnections, classifyAmqp, disconnect, onChannelEnd } from "./AmqpConnections.js"

/** The broker takes a message back from a handler that runs for longer. */
const handlerMsMax = 24 * 3_600_000
const cancelMsMax = 3000

/**
 * `requeue` returns the message to the queue. `retry` does so and counts a failed attempt. `reject` leaves it to the queue's dead-letter exchange.
 */
export type Outcome = "ack" | "requeue" | "retry" | "reject"

export interface Consumer<E, R> extends HandlerOptions {
  readonly queue: string
  readonly declare: (channel: Channel) => Promise<unknown>
  /** A failure returns the message to the queue, and ends the consumer. */
  readonly handle: (message: ConsumeMessage, channel: Channel) => Effect.Effect<Outcome, E, R>
}

/** One connection. It succeeds with the reason for which the connection ended, and fails only if a handler does. */
const session = <E, R>(model: ChannelModel, consumer: Consumer<E, R>, onStarted: () => void): Effect.Effect<unknown, E, R> =>
  Effect.gen(function* () {
    const { concurrency = 1, declare, handle, queue, shutdownTimeout = "30 seconds" } = consumer
    const fork = Effect.runForkWith(yield* Effect.context<R>())
    const ended = yield* Deferred.make<unknown, E>()
    const running = new Set<Fiber.Fiber<unknown, unknown>>()
    const end = (reason: unknown) => Deferred.doneUnsafe(ended, Exit.succeed(reason))
    let isStopping = false
    let channel: Channel | undefined

    const received = (open: Channel, message: ConsumeMessage | null) => {
      if (message === null) return end(new Error("the broker has cancelled the consumer"))
      const settle = (outcome: Outcome) => {
        try {
          if (outcome === "ack") open.ack(message)
          else if (outcome === "requeue") open.nack(message)
          else open.reject(message, outcome === "retry")
        } catch (error) {
          // The channel is closed, so the broker delivers the message again.
          end(error)
        }
      }
      if (isStopping) return settle("requeue")
      const fiber = fork(Effect.suspend(() => handle(message, open)))
      running.add(fiber)
      fiber.addObserver((exit) => {
        running.delete(fiber)
        if (Exit.isFailure(exit)) {
          isStopping = true
          Deferred.doneUnsafe(ended, exit)
        }
        settle(Exit.isSuccess(exit) ? exit.value : "requeue")
      })
    }

    const start = async () => {
      const open = await model.createChannel()
      channel = open
      onChannelEnd(open, end)
      await declare(open)
      await open.prefetch(concurrency)
      const options = { consumerTag: "handler", arguments: { "x-consumer-timeout": handlerMsMax } }
      if (!isStopping) await open.consume(queue, (message) => received(open, message), options)
      onStarted()
    }

    const stop = async () => {
      isStopping = true
      if (channel === undefined) return
      await settledWithin(cancelMsMax, channel.cancel("handler"))
      await settledWithin(timerMsOf(shutdownTimeout), Effect.runPromise(Fiber.awaitAll([...running])))
      await Effect.runPromise(Fiber.interruptAll([...running]))
      // Closing only the connection could overtake the last acknowledgements.
      await settledWithin(cancelMsMax, channel.close())
    }

    const started = Effect.sync(() => void start().catch(end))
    return yield* Effect.ensuring(Effect.andThen(started, Deferred.await(ended)), Effect.promise(stop))
  })

/** If the fiber is interrupted while it connects, the connection is closed as soon as it is open. */
const connect = (amqp: AmqpConnections) =>
  Effect.callback<ChannelModel, ClientError>((resume) => {
    const connecting = amqp.connect()
    connecting.then(
      (model) => resume(Effect.succeed(model)),
      (cause) => resume(Effect.fail(classifyAmqp(cause)))
    )
    return Effect.sync(() => void connecting.then(disconnect, () => {}))
  })

export const consume = <E, R>(amqp: AmqpConnections, consumer: Consumer<E, R>): Effect.Effect<never, ClientError | E, R> => {
  const loop = Effect.gen(function* () {
    yield* checkedCount("concurrency", consumer.concurrency ?? 1, 65_535)
    let failures = 0
    const onStarted = () => {
      failures = 0
    }
    const once = Effect.uninterruptibleMask((restore) =>
      Effect.matchEffect(restore(connect(amqp)), {
        onFailure: Effect.succeed,
        onSuccess: (model) =>
          Effect.ensuring(
            restore(session(model, consumer, onStarted)),
            Effect.promise(() => disconnect(model))
          )
      })
    )
    while (true) {
      const error = classifyAmqp(yield* once)
      if (error._tag !== "Unavailable") return yield* error
      yield* Effect.annotateLogs(Effect.logWarning("a consumer reconnects"), { queue: consumer.queue, reason: error.message })
      yield* sleep(backoffMs(failures++))
    }
  })
  // The consumer ends with its caller or with the client, whichever is first.
  return Effect.acquireUseRelease(Effect.forkIn(Effect.interruptible(loop), amqp.runtime.scope), Fiber.join, Fiber.interrupt)
}
