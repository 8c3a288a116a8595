/**
 * Returns dead letters to the queues in which they died last. They pass no exchange, so no other queue gets a second copy.
 *
 * Invariants
 * - A letter leaves its queue only after the other has confirmed it. A crash in between leaves it in both.
 * - A letter that cannot be sent goes back to its place. A full queue gets none, since it would drop another for it.
 * - Gets and confirms that are answered after the request was interrupted are still settled.
 */
import type { Delivery, GetCallback, Queue } from "@effectmq/queues/Queue"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { AmqpSentBack } from "@effectmq/schemas/admin/AmqpDetails"
import * as Effect from "effect/Effect"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import type { NameRights } from "../access/NameRights.js"
import type { VirtualHost } from "../hosts/VirtualHost.js"
import { lastDeathOf } from "../queue/Deaths.js"

/** Letters that wait for their confirms together. */
const batch = { countMax: 200, bytesMax: 4 * 1024 * 1024 }
/** A queue on another node answers them in one round trip. */
const getsAtOnce = 50
/** No batch begins later, so that a request from another node is answered in time. */
const workMsMax = 4000
const keptBytesMax = 32 * 1024 * 1024

interface Letter {
  readonly message: AmqpMessage
  readonly delivery: Delivery
}

const called = <A>(call: (callback: (value: A) => void) => void) =>
  awaitCallback<A>((resume) => call((value) => resume(Effect.succeed(value))))

const current = (queue: Queue) => called<void>((done) => (queue.whenCurrent === undefined ? done() : queue.whenCurrent(done)))

const counted = (counts: Map<string, number>, key: string): void => void counts.set(key, (counts.get(key) ?? 0) + 1)

/** `rights` undefined: all. */
export const sendBack = (host: VirtualHost, source: Queue, countMax: number, rights: NameRights | undefined) =>
  Effect.gen(function* () {
    const sentByQueue = new Map<string, number>()
    const keptByReason = new Map<string, number>()
    // They are held until the end: given back at once, they would be the next to come.
    const held = new Set<Delivery>()
    let isOver = false
    const giveBack = (delivery: Delivery): void => {
      if (source.recall?.(delivery) !== true) source.release(delivery, false)
    }
    const hold = (delivery: Delivery): void => (isOver ? giveBack(delivery) : void held.add(delivery))
    let keptBytes = 0
    const keep = ({ message }: Letter, reason: string): void => {
      counted(keptByReason, reason)
      keptBytes += message.bodySize
    }

    const get = (count: number) =>
      called<ReadonlyArray<Letter>>((done) => {
        const letters: Array<Letter> = []
        let answered = 0
        const heard: GetCallback = (message, _, delivery) => {
          if (message !== undefined && delivery !== undefined) {
            hold(delivery)
            letters.push({ message: message.compact(), delivery })
          }
          if (++answered === count) done(letters)
        }
        for (let asked = 0; asked < count; asked++) source.get(false, heard)
      })

    const take = (count: number) =>
      Effect.gen(function* () {
        const letters: Array<Letter> = []
        for (let bytes = 0; letters.length < count && bytes < batch.bytesMax;) {
          const { ready, readyBytes } = source.counts()
          const fitting = Math.ceil(batch.bytesMax / (1 + readyBytes / Math.max(1, ready)))
          const gotten = yield* get(Math.min(count - letters.length, getsAtOnce, fitting))
          if (gotten.length === 0) break
          letters.push(...gotten)
          for (const { message } of gotten) bytes += message.bodySize
        }
        return letters
      })

    const send = (letters: ReadonlyArray<Letter>) =>
      Effect.gen(function* () {
        const roomByQueue = new Map<Queue, { count: number; bytes: number }>()
        const publishes: Array<Effect.Effect<void>> = []
        for (const letter of letters) {
          const death = lastDeathOf(letter.message)
          const target = death && host.topology.queue(death.queue)
          if (death === undefined) keep(letter, "not a dead letter")
          else if (target === undefined) keep(letter, `the queue ${death.queue} no longer exists`)
          else if (target === source || target.kind === "stream") keep(letter, `the queue ${death.queue} cannot take it back`)
          else if (rights?.write(target.name) === false) keep(letter, `no right to write to the queue ${target.name}`)
          else {
            if (!roomByQueue.has(target)) {
              yield* current(target)
              const { lengthBytesMax = Number.POSITIVE_INFINITY, lengthMax = Number.POSITIVE_INFINITY } = target.settings
              roomByQueue.set(target, {
                count: lengthMax - target.counts().ready,
                bytes: lengthBytesMax - target.counts().readyBytes
              })
            }
            const room = roomByQueue.get(target) as { count: number; bytes: number }
            const { delivery, message } = letter
            room.count--
            room.bytes -= message.bodySize
            const original = message.withProperties(message.properties, death.exchange, death.routingKey).withoutSourceId()
            const settle = (isAccepted: boolean): void => {
              // A queue that is being deleted confirms what it drops.
              if (isAccepted && host.topology.queue(target.name) === target) {
                source.ack(delivery)
                counted(sentByQueue, target.name)
              } else {
                hold(delivery)
                keep(letter, `the queue ${target.name} refused it`)
              }
            }
            const publish = called<void>((done) => {
              held.delete(delivery)
              target.publish(original, { settled: (_, accepted) => done(settle(accepted)) }, 0)
            })
            if (room.count < 0 || room.bytes < 0) keep(letter, `the queue ${target.name} is full`)
            else publishes.push(publish)
          }
        }
        yield* Effect.all(publishes, { concurrency: "unbounded", discard: true })
      })

    const work = Effect.gen(function* () {
      const untilMs = performance.now() + workMsMax
      // Letters that die again meanwhile are not taken a second time.
      for (
        let left = Math.min(countMax, source.counts().ready);
        left > 0 && keptBytes < keptBytesMax && performance.now() < untilMs;
      ) {
        const letters = yield* take(Math.min(left, batch.countMax))
        if (letters.length === 0) return
        left -= letters.length
        yield* send(letters)
      }
    })
    const end = Effect.sync(() => {
      isOver = true
      for (const delivery of held) giveBack(delivery)
    })
    yield* Effect.ensuring(work, end)
    yield* called<boolean>((done) => source.whenSettled(done))
    yield* current(source)
    const result: AmqpSentBack = {
      sent: Array.from(sentByQueue, ([queue, messages]) => ({ queue, messages })),
      kept: Array.from(keptByReason, ([reason, messages]) => ({ reason, messages })),
      left: source.counts().ready
    }
    return result
  })
