/**
 * Whoever guesses wrong again and again has to wait before the next guess is looked at.
 *
 * Counted by address, those of one IPv6 network together. A guess that is made again is no new one: a program with an old token does not shut
 * out others behind its address. Addresses that were quiet for long are forgotten; so is the one that was quiet longest where there are too many.
 */
import { backoffMs } from "@effectmq/runtime/clock/Backoff"
import { createHmac, randomBytes } from "node:crypto"
import { FairQueue } from "@effectmq/runtime/scheduler/FairQueue"
import { networkOf } from "@effectmq/security/core/Address"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Option from "effect/Option"

const freeMax = 5
const firstWaitMs = 30_000
const waitMsMax = 15 * 60_000
const forgottenAfterMs = 60 * 60_000
const addressesMax = 10_000

interface Guesser {
  /** What was guessed last, so that nobody can read it. */
  guesses: ReadonlyArray<string>
  count: number
  lastMs: number
  /** `lastMs` before the latest guess, which may turn out to be right. */
  previousMs: number
  untilMs: number
}

export interface Attempt<E, Refusal> {
  readonly address: string
  readonly guess: string
  /** Whether a failure of the check means that the guess was wrong. */
  readonly isWrong: (error: E) => boolean
  /** For an address that has to wait. */
  readonly refusal: (waitMs: number) => Refusal
  /** The guess of a client that has left while it waited is not checked. This must not depend on the guess, or wrong ones would be free. */
  readonly hasLeft?: () => boolean
}

export class WrongGuesses {
  private readonly secret = randomBytes(32)
  /** Those heard of last at the end. */
  private readonly byNetwork = new Map<string, Guesser>()
  /** A network has a queue only while one of its checks is in progress. */
  private readonly queuesByNetwork = new Map<string, FairQueue>()

  /**
   * Runs the check of a guess, and counts the guess if it is wrong. An address has no more checks in progress than it has free guesses left,
   * and its other checks wait. So guessing in parallel gains nothing, and right passwords are never refused for arriving together.
   */
  attempt<A, E, R, Refusal>(check: Effect.Effect<A, E, R>, attempt: Attempt<E, Refusal>): Effect.Effect<A, E | Refusal, R> {
    const { address, guess, hasLeft, isWrong, refusal } = attempt
    const counted = Effect.onError(check, (cause) =>
      Effect.sync(() => {
        if (Option.match(Cause.findErrorOption(cause), { onNone: () => true, onSome: isWrong }))
          this.add(address, guess, Date.now())
      })
    )
    // A check that has begun runs to its end and keeps its turn, so a client that disconnects is counted by the true result.
    // The check has a fiber of its own, because its timeouts must still be able to interrupt it.
    const completed = Effect.uninterruptible(
      Effect.flatMap(Effect.forkDetach(Effect.interruptible(counted), { startImmediately: true }), Fiber.join)
    )
    const unlessWaiting = Effect.suspend((): Effect.Effect<A, E | Refusal, R> => {
      const waitMs = this.waitMs(address, Date.now())
      return waitMs > 0 ? Effect.fail(refusal(waitMs)) : completed
    })
    return Effect.suspend(() => {
      const network = networkOf(address)
      const queue = this.queuesByNetwork.get(network) ?? new FairQueue({ runningMax: () => this.checksMax(network, Date.now()) })
      this.queuesByNetwork.set(network, queue)
      const forget = Effect.sync(() => {
        if (queue.runningCount === 0 && this.queuesByNetwork.get(network) === queue) this.queuesByNetwork.delete(network)
      })
      return Effect.ensuring(queue.run(unlessWaiting, { tenant: "", hasLeft }), forget)
    })
  }

  private checksMax(network: string, nowMs: number): number {
    const known = this.byNetwork.get(network)
    return known === undefined || nowMs - known.lastMs > forgottenAfterMs ? freeMax : Math.max(1, freeMax - known.count)
  }

  private digest(guess: string): string {
    return createHmac("sha256", this.secret).update(guess).digest("base64")
  }

  /** How long the address has to wait; 0: not at all. */
  waitMs(address: string, nowMs: number): number {
    return Math.max(0, (this.byNetwork.get(networkOf(address))?.untilMs ?? 0) - nowMs)
  }

  add(address: string, guess: string, nowMs: number): void {
    const network = networkOf(address)
    const known = this.byNetwork.get(network)
    const isFresh = known === undefined || nowMs - known.lastMs > forgottenAfterMs
    const guesser: Guesser = isFresh ? { guesses: [], count: 0, lastMs: nowMs, previousMs: nowMs, untilMs: 0 } : known
    const digest = this.digest(guess)
    this.byNetwork.delete(network)
    this.byNetwork.set(network, guesser)
    guesser.previousMs = guesser.lastMs
    guesser.lastMs = nowMs
    if (!guesser.guesses.includes(digest)) {
      guesser.guesses = [digest, ...guesser.guesses].slice(0, freeMax)
      guesser.count++
      if (guesser.count >= freeMax) {
        guesser.untilMs = nowMs + backoffMs({ firstMs: firstWaitMs, maxMs: waitMsMax }, guesser.count - freeMax)
      }
    }
    if (this.byNetwork.size <= addressesMax) return
    for (const oldest of this.byNetwork.keys()) {
      this.byNetwork.delete(oldest)
      return
    }
  }

  /** Undoes `add` for a guess that has turned out to be right. */
  takeBack(address: string, guess: string): void {
    const guesser = this.byNetwork.get(networkOf(address))
    const digest = this.digest(guess)
    if (guesser === undefined || !guesser.guesses.includes(digest)) return
    guesser.guesses = guesser.guesses.filter((each) => each !== digest)
    guesser.count--
    guesser.lastMs = guesser.previousMs
    // No guess is looked at during a wait, so any wait has come from counting this one.
    guesser.untilMs = 0
  }
}
