/**
 * The image as the rest of the node sees it: listeners, streams of deltas, and waiting until it shows a version.
 *
 * Invariants
 * - Listeners are told after `image()` shows a change, in the order of changes, and never of one twice.
 * - A view that was stopped shows what it last had and changes no more.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { MetadataUnavailable } from "@effectmq/schemas/metadata/MetadataError"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { type Delta, deltaOf, snapshotDeltaInSteps } from "../core/image/Delta.js"
import { emptyImage, type Image } from "../core/image/Image.js"
import { touchedKeys } from "../core/image/touchedKeys.js"
import { UnreadChanges } from "./UnreadChanges.js"

export interface Change {
  readonly before: Image
  readonly after: Image
  /** All events between them; undefined where they are not known, as after a snapshot. */
  readonly events: ReadonlyArray<MetadataEvent> | undefined
  /** Present if it has been computed in advance. */
  readonly delta?: Delta
}

interface Waiter {
  readonly version: number
  readonly resume: (stopped: MetadataUnavailable | undefined) => void
}

export class ImageView {
  private imageNow: Image = emptyImage
  private stopped: MetadataUnavailable | undefined
  private readonly listeners = new Set<(delta: Delta) => void>()
  /** By rising version. */
  private waiters: Array<Waiter> = []

  image(): Image {
    return this.imageNow
  }

  /** The change to the image of a snapshot. Its delta is computed in steps, during which the caller must show nothing else. */
  changeToSnapshot(before: Image, after: Image): Effect.Effect<Change> {
    return Effect.gen({ self: this }, function* () {
      const change = { before, after, events: undefined }
      if (this.listeners.size === 0) return change
      const steps = snapshotDeltaInSteps(before, after)
      let step = steps.next()
      for (; step.done !== true; step = steps.next()) yield* nextTurnOf("metadata.image-view")
      return { ...change, delta: step.value }
    })
  }

  /** Answers what listeners threw, which none may. */
  show(change: Change): ReadonlyArray<unknown> {
    this.imageNow = change.after
    const problems: Array<unknown> = []
    if (this.listeners.size > 0 && change.before !== change.after) {
      const { before, after, events } = change
      const delta = { ...(change.delta ?? deltaOf(before, after, events && touchedKeys(events))), events }
      for (const listener of this.listeners) {
        try {
          listener(delta)
        } catch (problem) {
          problems.push(problem)
        }
      }
    }
    return problems
  }

  /** Wakes who waits for what is shown; apart from `show`, so that whoever made the change is answered first. */
  wake(): void {
    let ready = 0
    while (ready < this.waiters.length && (this.waiters[ready] as Waiter).version <= this.imageNow.version) ready++
    for (const waiter of this.waiters.splice(0, ready)) waiter.resume(undefined)
  }

  stop(why: MetadataUnavailable): void {
    this.stopped ??= why
    for (const waiter of this.waiters.splice(0)) waiter.resume(this.stopped)
  }

  /** Calls back once it is shown, or will not be; perhaps at once. Without a bound in time: whoever waits brings one. Answers how to stop. */
  wait(version: number, resume: (stopped: MetadataUnavailable | undefined) => void): () => void {
    if (version <= this.imageNow.version || this.stopped !== undefined) {
      resume(version <= this.imageNow.version ? undefined : this.stopped)
      return () => undefined
    }
    const waiter: Waiter = { version, resume }
    let at = this.waiters.length
    while (at > 0 && (this.waiters[at - 1] as Waiter).version > version) at--
    this.waiters.splice(at, 0, waiter)
    return () => {
      const found = this.waiters.indexOf(waiter)
      if (found >= 0) this.waiters.splice(found, 1)
    }
  }

  whenShown(version: number): Effect.Effect<void, MetadataUnavailable> {
    return awaitCallback<void, MetadataUnavailable>((resume) => {
      const stop = this.wait(version, (stopped) => resume(stopped === undefined ? Effect.void : Effect.fail(stopped)))
      return Effect.sync(stop)
    })
  }

  onChange(listener: (delta: Delta) => void): () => void {
    // A wrapper of its own, so that a listener registered twice is called twice and stopped once.
    const entry = (delta: Delta) => listener(delta)
    this.listeners.add(entry)
    return () => {
      this.listeners.delete(entry)
    }
  }

  /** The whole current image, then what changes; a slow reader gets several changes as one. */
  readonly changes: Stream.Stream<Delta> = Stream.unwrap(
    Effect.suspend(() => {
      const unread = new UnreadChanges(this.imageNow)
      let hasUnread = true
      let wake: (() => void) | undefined
      const stop = this.onChange((delta) => {
        unread.add(delta)
        hasUnread = true
        wake?.()
      })
      // The reader continues only after all other listeners have seen the change.
      const untilUnread = awaitCallback<void>((resume) => {
        wake = () => resume(Effect.void)
        if (hasUnread) wake()
      })
      const take = Effect.map(untilUnread, () => {
        hasUnread = false
        return unread.take()
      })
      return Effect.as(
        Effect.addFinalizer(() => Effect.sync(stop)),
        Stream.fromEffectRepeat(take)
      )
    }).pipe(Effect.uninterruptible)
  )
}
