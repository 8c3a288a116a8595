/**
 * Makes `Slices` that share the time of a turn with all other long jobs of the process. Every tenant and shard group has its own `Slices`,
 * so a limit of steps for each would not limit the turn.
 */
import { inTurnWithRoom, shareNextTurn } from "@effectmq/runtime/scheduler/turns"
import { unnamedJob } from "@effectmq/runtime/scheduler/Scheduler"
import { Slices } from "./Slices.js"
import type { Time } from "@effectmq/runtime/clock/Time"

export const makeSlices = (time: Pick<Time, "afterTick">, stepsPerTurn?: number): Slices =>
  makeSlicesOf(unnamedJob, time, stepsPerTurn)

/** The same with a name for the job. */
export const makeSlicesOf = (name: string, time: Pick<Time, "afterTick">, stepsPerTurn?: number): Slices =>
  new Slices((step) => inTurnWithRoom(name, step, time), stepsPerTurn, shareNextTurn)
