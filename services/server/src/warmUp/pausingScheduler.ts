/**
 * A scheduler of fibers that gives way to the event loop whenever a step of its job is over.
 * All its fibers share one queue.
 */
import type { Steps } from "@effectmq/runtime/scheduler/Steps"
import type * as Scheduler from "effect/Scheduler"

export const pausingScheduler = (steps: Pick<Steps, "isDue" | "resume">): Scheduler.Scheduler => {
  const tasks: Array<() => void> = []
  let isDraining = false
  let isPauseDue = false
  const isDue = () => (isPauseDue ||= steps.isDue())
  const pause = () =>
    steps.resume(() => {
      isPauseDue = false
      drain()
    })
  const drain = (): void => {
    do tasks.shift()?.()
    while (tasks.length > 0 && !isDue())
    isDraining = tasks.length > 0
    if (isDraining) pause()
  }
  const scheduleTask = (task: () => void) => {
    tasks.push(task)
    if (isDraining) return
    isDraining = true
    if (isDue()) pause()
    else queueMicrotask(drain)
  }
  return { executionMode: "async", shouldYield: isDue, makeDispatcher: () => ({ scheduleTask, flush: drain }) }
}
