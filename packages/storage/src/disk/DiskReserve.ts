/**
 * The part of a node's disk that publishers may not use, so that consumers and operators can still work when the rest is full.
 *
 * The room for publishers is the free space, less the reserve, less what the engines have accepted and not yet written. Every append is
 * subtracted at once, and the disk is measured again after an eighth of the room. So the room does not depend on how fast a producer is.
 * Engines only report the room. Those who append messages of publishers respect it: see `withinReserve`.
 */
import { join } from "node:path"
import { liveOf, type Options } from "@effectmq/schemas/config/Live"
import { Ticker } from "@effectmq/runtime/clock/Ticks"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Ballast } from "./Ballast.js"
import { Disk, type DiskService } from "./Disk.js"

export interface DiskReserveOptions {
  /** A directory on the disk. The ballast file is created in it. */
  readonly directory: string
  /** The reserve is the smaller of these two. With a reserve of 0, publishers may fill the disk. */
  readonly reserveBytes: number
  readonly reservePercent: number
  /** The largest size of the `Ballast`. */
  readonly ballastBytesMax: number
}

/** An engine on the disk. */
export interface DiskUser {
  /** The space that it will take for what it has already accepted. */
  owedBytes(): number
  /** Called after each measurement. */
  measured?(): void
}

const kibibyte = 1024
const mebibyte = 1024 * kibibyte
const measureMs = 1000
const unmeasuredBytesMin = 64 * kibibyte
const unmeasuredBytesMax = 16 * mebibyte
const exhaustedBytesMax = mebibyte
const warningBytesMax = 4096 * mebibyte
/** The ballast begins with this size and grows with the data, so that a broker which stores little writes little. */
const ballastBytesMin = 4 * mebibyte
const writtenPerBallastByte = 16
const diskPerBallastByte = 25

/** How many bytes may be on their way to a disk with this much room before publishers are slowed down. */
export const inFlightBytesFor = (roomBytes: number): number => Math.max(roomBytes / 8, 256 * kibibyte)

export class Reserve {
  readonly ballast: Ballast
  /** The bytes that publishers may still write. It is 0 at the reserve, and infinite without one. */
  roomBytes = Number.POSITIVE_INFINITY
  /** These three are of the last measurement. */
  freeBytes = Number.POSITIVE_INFINITY
  totalBytes = Number.POSITIVE_INFINITY
  reserveBytes = 0
  private readonly users = new Set<DiskUser>()
  private bytesUntilMeasurement = 0
  private writtenBytes = 0
  private largestBallastBytes: number

  constructor(
    private readonly disk: DiskService,
    private readonly options: () => DiskReserveOptions
  ) {
    this.ballast = new Ballast(disk, join(options().directory, "disk-ballast"))
    this.largestBallastBytes = Math.max(ballastBytesMin, this.ballast.sizeBytes)
    this.measure()
  }

  /**
   * The disk is full, reserve included. Deletions then take the paths that need no space, so this must also hold without a reserve.
   * With neither a reserve nor ballast, it never holds.
   */
  get isExhausted(): boolean {
    return this.freeBytes < Math.min(exhaustedBytesMax, (this.reserveBytes || this.ballast.targetBytes) / 2)
  }

  /** An operator should act: publishers have less than a fifth of the disk and less than 4 GiB, each times `factor`. */
  isLow(factor = 1): boolean {
    return Math.min(this.roomBytes, this.freeBytes) < factor * Math.min(this.totalBytes / 5, warningBytesMax)
  }

  /** Returns a function that removes the user. */
  add(user: DiskUser): () => void {
    this.users.add(user)
    this.measure()
    return () => void this.users.delete(user)
  }

  /** An engine has accepted so many bytes, and counts them in `owedBytes` until they are written. */
  accepted(bytes: number): void {
    this.writtenBytes += bytes
    this.bytesUntilMeasurement -= bytes
    if (this.bytesUntilMeasurement <= 0 || (this.roomBytes > 0 && bytes >= this.roomBytes)) this.measure()
    else if (this.roomBytes > 0) this.roomBytes -= bytes
  }

  measure(): void {
    const { ballastBytesMax, directory, reserveBytes, reservePercent } = this.options()
    const space = this.disk.space?.(directory)
    this.bytesUntilMeasurement = unmeasuredBytesMax
    if (space === undefined) return
    this.freeBytes = space.freeBytes
    this.totalBytes = space.totalBytes
    this.reserveBytes = Math.min(reserveBytes, Math.floor((space.totalBytes * reservePercent) / 100))
    this.largestBallastBytes = Math.max(this.largestBallastBytes, this.writtenBytes / writtenPerBallastByte)
    this.ballast.targetBytes = Math.floor(
      Math.min(this.largestBallastBytes, ballastBytesMax, space.totalBytes / diskPerBallastByte)
    )
    this.roomBytes = this.reserveBytes === 0 ? Number.POSITIVE_INFINITY : this.measuredRoom()
    this.bytesUntilMeasurement = Math.min(Math.max(this.roomBytes / 8, unmeasuredBytesMin), unmeasuredBytesMax)
    for (const user of this.users) user.measured?.()
  }

  /** To be called periodically, and when files have been removed. */
  refresh(): Promise<void> {
    this.ballast.measure()
    this.measure()
    return this.ballast.restore()
  }

  private measuredRoom(): number {
    let roomBytes = this.freeBytes - this.reserveBytes - this.ballast.missingBytes
    for (const user of this.users) roomBytes -= user.owedBytes()
    // Publishers resume only with some room, so that they are not stopped and resumed for every small file.
    return roomBytes > (this.roomBytes === 0 ? Math.min(this.reserveBytes / 8, unmeasuredBytesMax) : 0) ? roomBytes : 0
  }
}

/** Local engines and the Raft store use it if it is provided. By default there is no reserve and no ballast. */
export const DiskReserve = Context.Reference<Reserve | undefined>("@effectmq/storage/DiskReserve", {
  defaultValue: () => undefined
})

/** Provides no reserve if the disk does not know its size. The size of the reserve may change while it runs. */
export const layer = (given: Options<DiskReserveOptions>): Layer.Layer<never, never, Disk> =>
  Layer.effect(
    DiskReserve,
    Effect.gen(function* () {
      const disk = yield* Disk
      const live = liveOf(given)
      if (disk.space === undefined) return undefined
      const reserve = new Reserve(disk, () => live.current)
      // On the host's timers: the disk fills up also while a test clock stands still.
      const timer = new Ticker(measureMs, () => void reserve.refresh()).unref()
      const stop = live.onChange(() => reserve.measure())
      yield* Effect.addFinalizer(() =>
        Effect.promise(() => {
          timer.stop()
          stop()
          return reserve.ballast.close()
        })
      )
      yield* Effect.promise(() => reserve.refresh())
      return reserve
    })
  )
