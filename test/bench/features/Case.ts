/**
 * What a case of `npm run bench -- features` consists of.
 */
import type { Bench, Setup } from "./Bench.ts"
import type { Profiler } from "./Profiler.ts"

/** Does a fixed amount of work, waits until all of it is done, and returns the number of operations. */
export type Step = () => Promise<number>

export interface Workload {
  readonly step: Step
  /** Work before each step that is not timed. */
  readonly beforeStep?: () => Promise<unknown>
  /** The processor time that counts, in microseconds. By default it is that of the broker. */
  readonly usedMicros?: () => number
  /** Profiles the processes whose time counts. By default they are those of the broker. */
  readonly profiler?: Profiler
  /** A step takes so long that it runs only once, without a warm-up. */
  readonly runsOnce?: boolean
}

/** The quantity that is multiplied by ten, with its usual value. */
export type Size = readonly [usual: number, of: string]

export interface Case {
  /** Names one operation. */
  readonly what: string
  /** The name of the case with the plain path. A plain path has none. */
  readonly control?: string
  readonly size: Size
  /** The highest ratio to the control that is acceptable. */
  readonly goal?: number
  /** The broker that the case needs, if the defaults will not do. Cases of one subject with the same object share a broker. */
  readonly setup?: Setup
  readonly prepare: (bench: Bench, size: number) => Promise<Step | Workload>
}

export type Cases = Readonly<Record<string, Case>>

export const payloadSize: Size = [120, "bytes"]
