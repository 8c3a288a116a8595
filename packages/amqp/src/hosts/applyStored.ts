/**
 * Gives a virtual host its stored definitions in order, with pauses. Each is applied completely before the next begins.
 * Nearly all are applied at once, and those run no effect, because the effects would cost more than the definition.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { nextTurnOf, untilShortTurnOf } from "@effectmq/runtime/scheduler/turns"
import { pauseOf, Steps } from "@effectmq/runtime/scheduler/Steps"
import * as Effect from "effect/Effect"
import type { Definition, Policy } from "../topology/Definition.js"
import { patternOf } from "../topology/Policies.js"

interface RestoredHost {
  applyStored(definition: Definition, done: () => void): void
}

/** The first pattern that a process compiles loads libraries, which takes most of a turn. */
const compileAlone = Effect.fnUntraced(function* (policy: Policy) {
  const pattern = patternOf(policy)
  if (pattern?.loadsLibraries !== true) return
  yield* Effect.promise(() => untilShortTurnOf("amqp.apply-stored"))
  pattern.test("")
  yield* nextTurnOf("amqp.apply-stored")
})

export const applyStored = Effect.fnUntraced(function* (host: RestoredHost, definitions: Iterable<Definition>) {
  const steps = new Steps("amqp.apply-stored")
  for (const definition of definitions) {
    if (steps.isDue()) yield* pauseOf(steps)
    if (definition.kind === "policy") yield* compileAlone(definition.policy)
    let isApplied = false
    let wake: (() => void) | undefined
    host.applyStored(definition, () => {
      isApplied = true
      wake?.()
    })
    if (isApplied) continue
    yield* awaitCallback<void>((resume) => {
      wake = () => resume(Effect.void)
      if (isApplied) wake()
    })
  }
})
