/**
 * The module `schemas/Ticks` as releases up to 0.9.0 had it, in which a job need not have a name. Our own code uses `@effectmq/runtime`.
 */
import * as Drivers from "@effectmq/runtime/scheduler/inSteps"
import * as RatePause from "@effectmq/runtime/scheduler/makeRatePause"
import { unnamedJob } from "@effectmq/runtime/scheduler/Scheduler"
import { makePause as makeNamedPause, Steps } from "@effectmq/runtime/scheduler/Steps"
import * as Turns from "@effectmq/runtime/scheduler/turns"
import type * as Effect from "effect/Effect"

export { msUntilTick, repeatEvery, repeatOnTicks, sleepUntilDue, sleepUntilTick, Ticker } from "@effectmq/runtime/clock/Ticks"
export { finishAtOnce, slicesOf } from "@effectmq/runtime/scheduler/inSteps"
export { type JobStep, jobSteps, processScheduler, Scheduler } from "@effectmq/runtime/scheduler/Scheduler"
export { SpareTime } from "@effectmq/runtime/scheduler/SpareTime"
export { pauseOf } from "@effectmq/runtime/scheduler/Steps"
export { chargeTurn, nextTurnOf, shareNextTurn, untilNextTurnOf, untilShortTurnOf } from "@effectmq/runtime/scheduler/turns"
export { Steps, unnamedJob }

/** @deprecated Use `Steps`. All jobs that begin in the same turn share its time. */
export class SharedSteps extends Steps {}

export const nextTurn: Effect.Effect<void> = Turns.nextTurnOf(unnamedJob)
export const untilNextTurn = (): Promise<void> => Turns.untilNextTurnOf(unnamedJob)
export const untilShortTurn = (): Promise<void> => Turns.untilShortTurnOf(unnamedJob)
export const makeOnePerTurn = (name: string = unnamedJob): Effect.Effect<void> => Turns.makeOnePerTurn(name)
export const makeRatePause = (name: string = unnamedJob) => RatePause.makeRatePause(name)
export const makePause = (name: string = unnamedJob): Effect.Effect<void> => makeNamedPause(name)

type Task = () => void

export function inTurnWithRoom(name: string, step: Task, time?: { afterTick(task: Task): void }): void
export function inTurnWithRoom(step: Task, schedule?: (task: Task) => void): void
export function inTurnWithRoom(
  first: string | Task,
  second?: (task: Task) => void,
  time?: { afterTick(task: Task): void }
): void {
  if (typeof first === "string") Turns.inTurnWithRoom(first, second as Task, time)
  else Turns.inTurnWithRoom(unnamedJob, first, second && { afterTick: (task) => second(task) })
}

type MaybeNamed<Values extends Array<unknown>> = Values | [name: string, ...Values]

/** Goes by the number of arguments, because the items of a job may be a string. */
const withName = <Values extends Array<unknown>>(values: MaybeNamed<Values>, count: Values["length"]) =>
  (values.length > count && typeof values[0] === "string" ? values : [unnamedJob, ...values]) as [string, ...Values]

export function visitInSteps<A>(name: string, items: Iterable<A>, visit: (item: A) => void): Effect.Effect<void>
export function visitInSteps<A>(items: Iterable<A>, visit: (item: A) => void): Effect.Effect<void>
export function visitInSteps<A>(...values: MaybeNamed<[Iterable<A>, (item: A) => void]>): Effect.Effect<void> {
  return Drivers.visitInSteps(...withName(values, 2))
}

type EffectStep<A, E, R> = (item: A) => Effect.Effect<unknown, E, R>

export function forEachInSteps<A, E, R>(name: string, items: Iterable<A>, step: EffectStep<A, E, R>): Effect.Effect<void, E, R>
export function forEachInSteps<A, E, R>(items: Iterable<A>, step: EffectStep<A, E, R>): Effect.Effect<void, E, R>
export function forEachInSteps<A, E, R>(...values: MaybeNamed<[Iterable<A>, EffectStep<A, E, R>]>): Effect.Effect<void, E, R> {
  return Drivers.forEachInSteps(...withName(values, 2))
}

type Pacing = Pick<Steps, "isDue" | "resume">

export function runInSteps(name: string, job: Iterator<unknown>): void
export function runInSteps(job: Iterator<unknown>, steps?: Pacing): void
export function runInSteps(first: string | Iterator<unknown>, second?: Iterator<unknown> | Pacing): void {
  if (typeof first === "string") Drivers.runInSteps(first, second as Iterator<unknown>)
  else Drivers.runInSteps((second as Pacing | undefined) ?? unnamedJob, first)
}

export function finishInSteps<A>(name: string, job: Iterator<unknown, A>): Promise<A>
export function finishInSteps<A>(job: Iterator<unknown, A>): Promise<A>
export function finishInSteps<A>(...values: MaybeNamed<[Iterator<unknown, A>]>): Promise<A> {
  return Drivers.finishInSteps(...withName(values, 1))
}

export function inSteps<A>(name: string, job: () => Iterator<unknown, A>): Effect.Effect<A>
export function inSteps<A>(job: () => Iterator<unknown, A>): Effect.Effect<A>
export function inSteps<A>(...values: MaybeNamed<[() => Iterator<unknown, A>]>): Effect.Effect<A> {
  return Drivers.inSteps(...withName(values, 1))
}
