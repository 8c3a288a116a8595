/**
 * Flags of V8 for a process that is a broker and nothing else. A flag that Node was started with keeps its effect on the main thread.
 */
import { channel } from "node:diagnostics_channel"
import { availableParallelism } from "node:os"
import process from "node:process"
import { getHeapStatistics, setFlagsFromString } from "node:v8"
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import { afterAllocating, stopWatchingAllocations } from "@effectmq/runtime/memory/allocations"
import * as Effect from "effect/Effect"

const roomBytes = 240 * 1024 * 1024

/** A process that uses less of a core than this can afford more collections, and gives its garbage less room. */
const busyShareMin = 0.2
const quietGrowingPercent = 50
/** A process that allocates so many bytes of buffers within a second is busy at once. It would otherwise spend a short burst on collections. */
const burstBytes = 8 * 1024 * 1024

const poolBytesMax = 8 * 1024

const smallBelowBytes = 512 * 1024 * 1024
const inlinedBytesFlag = "--max-inlined-bytecode-size-cumulative"
const inlinedBytesDefault = 920

const isGiven = (name: string): boolean => process.execArgv.some((given) => given.replaceAll("_", "-").startsWith(name))

/** The flags that this module has set, by the flags that restore the values of the start. */
const tunedByOriginal = new Map<string, string>()

const change = (original: string, tuned: string): void => {
  tunedByOriginal.set(original, tuned)
  setFlagsFromString(tuned)
}

const setFlag = (name: string, value: number, defaultValue: number): void => {
  if (!isGiven(name)) change(`${name}=${defaultValue}`, `${name}=${value}`)
}

const unsetFlag = (name: string): void => {
  const words = [...(process.env["NODE_OPTIONS"] ?? "").split(" "), ...process.execArgv].reverse()
  change(words.find((word) => word.replaceAll("_", "-").startsWith(`${name}=`)) ?? `${name}=0`, `${name}=0`)
}

/** Lets the command store the code that the start has compiled. V8 accepts such code only under the flags that it was stored with. */
export const offerCompiledCode: Effect.Effect<void> = Effect.sync(() => {
  const compiled = channel("effectmq:compiled")
  if (!compiled.hasSubscribers) return
  for (const original of tunedByOriginal.keys()) setFlagsFromString(original)
  compiled.publish(undefined)
  for (const tuned of tunedByOriginal.values()) setFlagsFromString(tuned)
})

/** By how much the heap may grow before the next full collection: by `roomBytes`, but at least twofold and at most fourfold. */
const heapGrowingPercent = (usedBytes: number): number =>
  Math.min(Math.max(50 * Math.ceil((2 * roomBytes) / usedBytes), 100), 300)

/**
 * The memory budget is checked between turns and as buffers are made, so it misses the garbage of thousands of fibers in one turn.
 * V8 must therefore begin its own collection when half of the room that is left in the budget has been used.
 */
const budgetPercent = ({ of }: Budget, usedBytes: number): number =>
  Math.max(20, 10 * Math.ceil((5 * of.garbage.bytesMax) / usedBytes))

const processorMs = (): number => {
  const { system, user } = process.cpuUsage()
  return (system + user) / 1000
}

/**
 * V8's optimising compilers run in the background, so no measurement can foresee their memory. A small process therefore leaves WebAssembly
 * as the baseline compiler makes it, and inlines no more than V8 does by default. It also does without the baseline compiler of JavaScript,
 * which doubles the memory for code.
 */
const spareCompilerMemory = ({ measured }: Budget): void => {
  if (measured.limitBytes >= smallBelowBytes || tunedByOriginal.has("--wasm-tier-up")) return
  for (const name of ["wasm-tier-up", "wasm-dynamic-tiering", "sparkplug"]) change(`--${name}`, `--no-${name}`)
  setFlag(inlinedBytesFlag, inlinedBytesDefault, inlinedBytesDefault)
}

/**
 * V8 counts the buffers that outlive the young generation as growth of the heap, and may let the heap grow by as little as a tenth.
 * With more room, messages that wait for a disk or a consumer cause fewer full collections.
 */
export const leaveRoomForBuffers = Effect.fnUntraced(function* (budget: Budget) {
  let [usedMs, busyShare, percent] = [processorMs(), 1, 0]
  const adjust = (): void => {
    const usedBytes = getHeapStatistics().used_heap_size
    const usual = busyShare < busyShareMin ? quietGrowingPercent : heapGrowingPercent(usedBytes)
    const wanted = Math.min(usual, budgetPercent(budget, usedBytes))
    if (wanted !== percent) setFlag("--heap-growing-percent", wanted, 0)
    percent = wanted
    spareCompilerMemory(budget)
    budget.of.garbage.whenFree(adjustIfRunning)
  }
  let isRunning = true
  const adjustIfRunning = (): void => void (isRunning && adjust())
  const onBurst = () => {
    busyShare = Math.max(busyShare, 2 * busyShareMin)
    adjust()
  }
  yield* Effect.addFinalizer(() =>
    Effect.sync(() => {
      isRunning = false
      stopWatchingAllocations(onBurst)
    })
  )
  for (; ; yield* Effect.sleep("1 second")) {
    const beforeMs = usedMs
    usedMs = processorMs()
    // The average covers about five seconds, so one second of full load makes a quiet process busy.
    busyShare += ((usedMs - beforeMs) / 1000 - busyShare) / 5
    afterAllocating(burstBytes, onBurst)
    adjust()
  }
})

export const tuneV8: Effect.Effect<void> = Effect.sync(() => {
  // The main heap keeps the sizes that it was created with. If the flags stayed set, they would override the `resourceLimits` of worker threads.
  unsetFlag("--max-old-space-size")
  unsetFlag("--min-semi-space-size")
  // The way of a message is a chain of small functions. Inlined whole, it takes about a twentieth less time.
  setFlag(inlinedBytesFlag, 3500, inlinedBytesDefault)
  // On one core the helper threads of a young collection cannot run beside the main thread, which then waits for each to be scheduled.
  if (availableParallelism() === 1 && !isGiven("--parallel-scavenge")) change("--parallel-scavenge", "--no-parallel-scavenge")
  // A small buffer keeps its whole block of Node's pool alive. An idle connection could pin a block, which has 64 KiB by default.
  Buffer.poolSize = Math.min(Buffer.poolSize, poolBytesMax)
})
