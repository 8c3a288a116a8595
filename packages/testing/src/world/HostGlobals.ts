/**
 * What a process takes from its host without asking for a port: timers, clocks, randomness. While replaced, all of it comes from
 * the simulated process whose task is running.
 *
 * Besides the globals, these are the random functions of `node:crypto`, `process.hrtime`, `process.uptime` and `Temporal.Now`. Effect's default
 * `Clock`, `Random` and scheduler call the globals, so they follow the simulation too. Hashes and ciphers are not replaced.
 */
import { syncBuiltinESMExports } from "node:module"
import process from "node:process"
import { promisify } from "node:util"
import { processScheduler, type Scheduler } from "@effectmq/runtime/scheduler/Scheduler"
import type { AgreedClock } from "@effectmq/runtime/clock/AgreedClock"
import { processClock } from "@effectmq/runtime/clock/NodeClock"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import { forwardRandomFunctions, type RandomFunctionName } from "./randomFunctions.js"
import { VirtualTimer } from "./TimerHeap.js"

/** Those of the real event loop. */
export const real = {
  setImmediate: globalThis.setImmediate,
  clearImmediate: globalThis.clearImmediate,
  setTimeout: globalThis.setTimeout,
  clearTimeout: globalThis.clearTimeout,
  setInterval: globalThis.setInterval,
  clearInterval: globalThis.clearInterval,
  queueMicrotask: globalThis.queueMicrotask,
  Date: globalThis.Date,
  now: Date.now,
  performanceNow: performance.now,
  eventLoopUtilization: performance.eventLoopUtilization,
  random: Math.random,
  hrtime: process.hrtime.bigint,
  hrtimeTuple: process.hrtime,
  uptime: process.uptime
}

const randomFunctions = forwardRandomFunctions()

/** The process whose task is running. */
export interface Running {
  immediate(task: () => void): VirtualTimer
  timer(task: () => void, delayMs: number, repeats: boolean): VirtualTimer
  /** Ms since 1970 by its wall clock, with fractions. */
  wallMs(): number
  /** Ms since it began, with fractions; never goes back. */
  uptimeMs(): number
  readonly random: () => number
  /** The stream from which a random function of `node:crypto` or Web Crypto draws. */
  randomFor(name: RandomFunctionName): () => number
  readonly agreedClock: AgreedClock
  readonly scheduler: Scheduler
}

type Values = ReadonlyArray<unknown>
type Callback = (...values: Values) => void

const resolved = Promise.resolve()

/** Returns the running process of the installed simulation. */
let installed: (() => Running) | undefined

const timeout =
  (repeats: boolean, outside: (task: Callback, delayMs: number, ...values: Values) => unknown) =>
  (task: Callback, delayMs = 0, ...values: Values) =>
    installed === undefined
      ? outside(task, delayMs, ...values)
      : installed().timer(values.length === 0 ? task : () => task(...values), delayMs, repeats)

const cancel =
  <Real>(outside: (timer: Real) => void) =>
  (timer: Real | VirtualTimer) => {
    if (timer instanceof VirtualTimer) timer.cancelled = true
    else outside(timer)
  }

/** A module that is loaded during a simulation may keep these. They still work in later simulations, and between them. */
const virtualTimers = {
  setImmediate: (task: Callback, ...values: Values) =>
    installed === undefined
      ? real.setImmediate(task, ...values)
      : installed().immediate(values.length === 0 ? task : () => task(...values)),
  clearImmediate: cancel(real.clearImmediate),
  setTimeout: timeout(false, real.setTimeout),
  clearTimeout: cancel(real.clearTimeout),
  setInterval: timeout(true, real.setInterval),
  clearInterval: cancel(real.clearInterval),
  // Node's own makes an `AsyncResource` for each call. An exception still fails the run, as an unhandled rejection.
  queueMicrotask: (task: () => void) => void resolved.then(task)
}

// For `util.promisify`.
Object.assign(virtualTimers.setTimeout, {
  [promisify.custom]: (delayMs: number, value: unknown) =>
    new Promise((resolve) => virtualTimers.setTimeout(resolve, delayMs, value))
})
Object.assign(virtualTimers.setImmediate, {
  [promisify.custom]: (value: unknown) => new Promise((resolve) => virtualTimers.setImmediate(resolve, value))
})

/** `new Date()` reads the clock without calling `Date.now`. */
function VirtualDate(...values: Values): Date | string {
  if (new.target === undefined) return new real.Date(Date.now()).toString()
  return Reflect.construct(real.Date, values.length === 0 ? [Date.now()] : values, new.target)
}
VirtualDate.prototype = real.Date.prototype
Object.setPrototypeOf(VirtualDate, real.Date)

/** Nanoseconds since 1970, in whole microseconds, because a double cannot hold more at that magnitude. */
const wallNanosOf = (running: Running): bigint => {
  const wallMs = running.wallMs()
  const wholeMs = Math.floor(wallMs)
  return BigInt(wholeMs) * 1_000_000n + BigInt(Math.floor((wallMs - wholeMs) * 1000)) * 1000n
}

/** Each of Node's functions reads the system clock itself, so all of them are replaced. */
const temporalNowOf = (running: () => Running): Omit<typeof Temporal.Now, "timeZoneId"> => {
  const instant = () => new Temporal.Instant(wallNanosOf(running()))
  const zonedDateTimeISO = (zone: Temporal.TimeZoneLike = Temporal.Now.timeZoneId()) => instant().toZonedDateTimeISO(zone)
  return {
    instant,
    zonedDateTimeISO,
    plainDateTimeISO: (zone) => zonedDateTimeISO(zone).toPlainDateTime(),
    plainDateISO: (zone) => zonedDateTimeISO(zone).toPlainDate(),
    plainTimeISO: (zone) => zonedDateTimeISO(zone).toPlainTime()
  }
}

/** Replaces methods of an object, and returns a function that puts the original ones back. */
const override = <A extends object>(target: A, methods: Partial<A>): (() => void) => {
  const originals = Object.fromEntries(Object.keys(methods).map((name) => [name, Reflect.get(target, name)]))
  Object.assign(target, methods)
  return () => void Object.assign(target, originals)
}

const hrtimeOf = (running: () => Running) => {
  const nanoseconds = () => Math.round(running().uptimeMs() * 1e6)
  const tuple = ([seconds, rest]: readonly [number, number] = [0, 0]): [number, number] => {
    const elapsed = nanoseconds() - seconds * 1e9 - rest
    return [Math.floor(elapsed / 1e9), elapsed % 1e9]
  }
  return Object.assign(tuple, { bigint: () => BigInt(nanoseconds()) })
}

/** Sets the version and the variant of RFC 9562, and formats the bytes. */
const uuidOf = (bytes: Buffer, version: number): string => {
  bytes[6] = (bytes[6] & 0x0f) | (version << 4)
  bytes[8] = (bytes[8] & 0x3f) | 0x80
  return bytes.toString("hex").replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, "$1-$2-$3-$4-$5")
}

const cryptoOf = (running: () => Running) => {
  /** `offset` and `size` count the elements of a typed array. */
  const fill = <A extends ArrayBuffer | NodeJS.ArrayBufferView>(
    name: RandomFunctionName,
    view: A,
    offset = 0,
    size?: number
  ): A => {
    const unit = "BYTES_PER_ELEMENT" in view ? view.BYTES_PER_ELEMENT : 1
    const all = ArrayBuffer.isView(view) ? new Uint8Array(view.buffer, view.byteOffset, view.byteLength) : new Uint8Array(view)
    const bytes = all.subarray(offset * unit, size === undefined ? undefined : (offset + size) * unit)
    const random = running().randomFor(name)
    for (let index = 0; index < bytes.length; index++) bytes[index] = random() * 256
    return view
  }
  const randomBytes = (size: number, callback?: (error: null, bytes: Buffer) => void) => {
    const bytes = fill("randomBytes", Buffer.alloc(size))
    if (callback === undefined) return bytes
    running().immediate(() => callback(null, bytes))
    return undefined
  }
  const randomUUID = () => uuidOf(fill("randomUUID", Buffer.alloc(16)), 4)
  const randomUUIDv7 = () => {
    const bytes = fill("randomUUIDv7", Buffer.alloc(16))
    bytes.writeUIntBE(Date.now(), 0, 6)
    return uuidOf(bytes, 7)
  }
  const randomInt = (...values: Values) => {
    const bounds = values.filter((value) => typeof value === "number")
    const [min, max] = bounds.length === 1 ? [0, ...bounds] : bounds
    const drawn = min + Math.floor(running().randomFor("randomInt")() * (max - min))
    const callback = values.at(-1)
    return typeof callback === "function" ? void running().immediate(() => callback(undefined, drawn)) : drawn
  }
  const randomFillSync = (view: ArrayBuffer | NodeJS.ArrayBufferView, offset?: number, size?: number) =>
    fill("randomFillSync", view, offset, size)
  const getRandomValues = (view: NodeJS.ArrayBufferView) => fill("getRandomValues", view)
  return { randomBytes, randomUUID, randomUUIDv7, randomInt, randomFillSync, getRandomValues }
}

export const isReplaced = (): boolean => globalThis.setImmediate !== real.setImmediate

/** Answers how to give everything back. */
export const replace = (running: () => Running): (() => void) => {
  if (isReplaced()) throw new Error("another simulation has taken the host's place already")
  const { now, performanceNow, eventLoopUtilization, random, hrtime, hrtimeTuple, uptime, ...globals } = real
  installed = running
  const realClock = processClock.current
  processClock.current = () => running().agreedClock
  const realScheduler = processScheduler.current
  processScheduler.current = () => running().scheduler
  Object.assign(globalThis, virtualTimers, { Date: VirtualDate })
  randomFunctions.simulated = cryptoOf(running)
  real.Date.now = () => Math.floor(running().wallMs())
  performance.now = () => running().uptimeMs()
  // The load of the host must not decide when background work runs.
  performance.eventLoopUtilization = () => ({ idle: 0, active: 0, utilization: 0 })
  Math.random = () => running().random()
  process.hrtime = hrtimeOf(running)
  hrtimeTuple.bigint = process.hrtime.bigint
  process.uptime = () => running().uptimeMs() / 1000
  const restoreTemporal = override(Temporal.Now, temporalNowOf(running))
  // Effect adds `hrtime` to an origin that it keeps for as long as that is within a second of the wall clock. All simulated processes, and
  // later runs, would share that origin.
  const restoreEffectClock = override(Context.get(Context.empty(), Clock.Clock), {
    currentTimeNanosUnsafe: () => wallNanosOf(running())
  })
  syncBuiltinESMExports()
  return () => {
    installed = undefined
    restoreTemporal()
    restoreEffectClock()
    processClock.current = realClock
    processScheduler.current = realScheduler
    Object.assign(globalThis, globals)
    randomFunctions.simulated = undefined
    Date.now = now
    performance.now = performanceNow
    performance.eventLoopUtilization = eventLoopUtilization
    Math.random = random
    process.hrtime = Object.assign(hrtimeTuple, { bigint: hrtime })
    process.uptime = uptime
    syncBuiltinESMExports()
  }
}
