/**
 * In Effect 3.22, a concurrent `Effect.all`, `Effect.forEach` or `Layer.mergeAll` never ends if its fiber yields in the few
 * operations that start it, and is interrupted meanwhile. The bundles correct Effect itself. A program that imports the libraries has its own
 * copy of Effect, so the fibers of a broker put off such a yield.
 */
import type * as Fiber from "effect/Fiber"
import * as FiberRef from "effect/FiberRef"
import * as Layer from "effect/Layer"
import * as RuntimeFlags from "effect/RuntimeFlags"
import * as Scheduler from "effect/Scheduler"

/** The start has nine uninterruptible operations, and then three interruptible ones. A fiber yields once neither can be under way. */
const steadyOpsMin = 16

/** Effect offers the flags of a fiber only as an effect, which a scheduler cannot run. */
export const isInterruptible = (fiber: Fiber.RuntimeFiber<unknown, unknown>): boolean => {
  const { currentRuntimeFlags } = fiber as { readonly currentRuntimeFlags?: RuntimeFlags.RuntimeFlags }
  return currentRuntimeFlags !== undefined && RuntimeFlags.interruptible(currentRuntimeFlags)
}

/** Fibers run one at a time, so one count serves all of them. */
const withDeferredYields = (scheduler: Scheduler.Scheduler): Scheduler.Scheduler => {
  let wasInterruptible = true
  let steadyOps = 0
  return Scheduler.make(
    (task, priority, fiber) => scheduler.scheduleTask(task, priority, fiber),
    (fiber) => {
      const isNow = isInterruptible(fiber)
      steadyOps = isNow === wasInterruptible ? steadyOps + 1 : 0
      wasInterruptible = isNow
      const priority = scheduler.shouldYield(fiber)
      if (priority === false || steadyOps >= steadyOpsMin) return priority
      return fiber.currentOpCount > 2 * fiber.getFiberRef(FiberRef.currentMaxOpsBeforeYield) ? priority : false
    }
  )
}

/** It applies while the Layer is built, and to all fibers that the Layer starts. */
export const withSafeYields = <A, E, R>(layer: Layer.Layer<A, E, R>): Layer.Layer<A, E, R> =>
  Layer.locallyWith(layer, FiberRef.currentScheduler, withDeferredYields)
