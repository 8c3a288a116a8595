/**
 * Measures one case. Its control, its usual size and ten times that size take turns, so that other load on the machine affects all alike.
 */
import { median } from "../report.mjs"
import { Bench, type Broker, type Setup } from "./Bench.ts"
import type { Case, Workload } from "./Case.ts"
import { profilerOf } from "./Profiler.ts"

export interface Method {
  readonly rounds: number
  /** The processor time of one side in one round. */
  readonly roundMicros: number
  readonly brokerFor: (setup: Setup | undefined) => Promise<Broker>
  /** The path of the case's profiles, without their ending. */
  readonly profilePath: string | undefined
}

export interface Result {
  readonly micros: number
  readonly controlMicros: number | undefined
  /** The median of the rounds' ratios to the control. */
  readonly ratio: number | undefined
  /** The same for the ratios of ten times the size to the usual size. */
  readonly growth: number
}

interface Side extends Workload {
  readonly usedMicros: () => number
  readonly bench: Bench
  readonly microsByRound: Array<number>
}

const growthFactor = 10
/** V8 compiles a path while it is new, so its first warm-up on a broker takes this many rounds. */
const firstWarmUpRounds = 4
/** A workload that mostly waits, as for a timer or a sync, ends a round after this multiple of its processor time. */
const waitFactorMax = 10
const readClockEveryMs = 10
const deadlineSeconds = 120

const warmCasesByBroker = new WeakMap<Broker["cluster"], Set<Case>>()

const withDeadline = <A>(work: Promise<A>): Promise<A> => {
  const { promise, reject } = Promise.withResolvers<never>()
  const timer = setTimeout(() => reject(new Error(`it did not end within ${deadlineSeconds} s`)), deadlineSeconds * 1000)
  return Promise.race([work, promise]).finally(() => clearTimeout(timer))
}

/** Returns the processor time of one operation. */
const runRound = async ({ beforeStep, runsOnce, step, usedMicros }: Side, roundMicros: number): Promise<number> => {
  const endMs = performance.now() + (waitFactorMax * roundMicros) / 1000
  let [count, micros] = [0, 0]
  do {
    await beforeStep?.()
    const [fromMicros, readAtMs] = [usedMicros(), performance.now() + readClockEveryMs]
    do count += await step()
    while (beforeStep === undefined && performance.now() < readAtMs)
    micros += usedMicros() - fromMicros
  } while (!runsOnce && micros < roundMicros && performance.now() < endMs)
  return micros / count
}

const prepareSide = async (one: Case, size: number, bench: Bench): Promise<Side> => {
  const prepared = await one.prepare(bench, size)
  const workload: Workload = typeof prepared === "function" ? { step: prepared } : prepared
  return { usedMicros: bench.clock.usedMicros, ...workload, bench, microsByRound: [] }
}

const warmUp = async (one: Case, side: Side, roundMicros: number): Promise<void> => {
  const warmCases = warmCasesByBroker.getOrInsert(side.bench.cluster, new Set())
  if (!side.runsOnce) await runRound(side, roundMicros * (warmCases.has(one) ? 1 : firstWarmUpRounds))
  warmCases.add(one)
}

const profile = async (side: Side, path: string, roundMicros: number): Promise<void> => {
  const { profiler = profilerOf(side.bench.cluster) } = side
  await profiler.start()
  await runRound(side, firstWarmUpRounds * roundMicros)
  await profiler.stop(path)
}

const medianRatio = (side: Side, base: Side): number =>
  median(side.microsByRound.slice(0, base.microsByRound.length).map((micros, round) => micros / base.microsByRound[round]))

export const measureCase = async (one: Case, control: Case | undefined, method: Method): Promise<Result> => {
  const { brokerFor, profilePath, roundMicros, rounds } = method
  const benches: Array<Bench> = []
  const open = async (which: Case, factor: number) => {
    const bench = new Bench(await brokerFor(which.setup))
    benches.push(bench)
    const side = await withDeadline(prepareSide(which, factor * which.size[0], bench))
    await withDeadline(warmUp(which, side, roundMicros))
    return side
  }
  const closeAll = async () => (await Promise.all(benches.map((bench) => withDeadline(bench.close())))).flat()
  try {
    const plain = control && (await open(control, 1))
    const [usual, large] = [await open(one, 1), await open(one, growthFactor)]
    for (let round = 0; round < rounds; round++) {
      for (const side of [plain, usual, large]) {
        if (side === undefined || (side.runsOnce && round > 0)) continue
        side.microsByRound.push(await withDeadline(runRound(side, roundMicros)))
      }
    }
    if (profilePath !== undefined) {
      await profile(usual, profilePath, roundMicros)
      await profile(large, `${profilePath}-x${growthFactor}`, roundMicros)
    }
    // Objects that stay behind would distort the following cases.
    for (const error of await closeAll()) throw error
    return {
      micros: median(usual.microsByRound),
      controlMicros: plain && median(plain.microsByRound),
      ratio: plain && medianRatio(usual, plain),
      growth: medianRatio(large, usual)
    }
  } finally {
    await closeAll()
  }
}
