/**
 * A scheduler of fibers that gives way to the event loop whenever a step of its job is over.
 *
 * In Effect 3.22, a concurrent `Effect.all` or `Layer.mergeAll` never ends if its fiber is interrupted before the fiber that it forks has
 * begun. The forked fiber is uninterruptible, and so is the fork. Therefore uninterruptible fibers run first here, and never have to yield.
 */
import type { Steps } from "@effectmq/runtime/scheduler/Steps"
import * as Scheduler from "effect/Scheduler"
import { isInterruptible } from "../withSafeYields.js"

export const pausingScheduler = (steps: Pick<Steps, "isDue" | "resume">): Scheduler.Scheduler => {
  const urgentTasks: Array<() => void> = []
  const otherTasks: Array<() => void> = []
  const hasTasks = () => urgentTasks.length + otherTasks.length > 0
  let isDraining = false
  let isPauseDue = false
  const isDue = () => (isPauseDue ||= steps.isDue())
  const pause = () =>
    steps.resume(() => {
      isPauseDue = false
      drain()
    })
  const drain = (): void => {
    do (urgentTasks.shift() ?? otherTasks.shift())?.()
    while (hasTasks() && !isDue())
    isDraining = hasTasks()
    if (isDraining) pause()
  }
  return Scheduler.make(
    (task, _priority, fiber) => {
      const tasks = fiber === undefined || isInterruptible(fiber) ? otherTasks : urgentTasks
      tasks.push(task)
      if (isDraining) return
      isDraining = true
      if (isDue()) pause()
      else queueMicrotask(drain)
    },
    (fiber) => (isInterruptible(fiber) && isDue() ? 0 : false)
  )
}
