/**
 * Judges validities at one moment, and says until when the answers hold.
 */
import type { Validity } from "@effectmq/schemas/metadata/Validity"
import { parseHours, spansHold, type WeeklySpan, weekClock } from "@effectmq/schemas/metadata/WeeklyHours"

const minuteMs = 60_000

/** Many rules have the same hours, and a snapshot brings a new validity for each of them. Texts beyond the limit are kept by validity. */
const spansByHours = new Map<string, ReadonlyArray<WeeklySpan>>()
const sharedHoursMax = 1000
const spansByValidity = new WeakMap<Validity, ReadonlyArray<WeeklySpan>>()

const spansOf = (validity: Validity, hours: string): ReadonlyArray<WeeklySpan> => {
  const known = spansByHours.get(hours) ?? spansByValidity.get(validity)
  if (known !== undefined) return known
  const spans = parseHours(hours) ?? []
  if (spansByHours.size < sharedHoursMax) spansByHours.set(hours, spans)
  else spansByValidity.set(validity, spans)
  return spans
}

/** A formatter takes long to make. Only zones that exist are kept, and they are a few hundred. */
const clocksByZone = new Map<string, (atMs: number) => number>()

export class ValidityClock {
  /** The first time after `nowMs` at which an answer given so far can change. */
  nextChangeMs = Number.POSITIVE_INFINITY
  private readonly minutesByZone = new Map<string, number | undefined>()

  constructor(readonly nowMs: number) {}

  /** @param ifUnknown the answer if this node does not know the time zone */
  holds(validity: Validity | undefined, ifUnknown = false): boolean {
    if (validity === undefined) return true
    const { fromMs = 0, hours, timeZone = "UTC", untilMs = Number.POSITIVE_INFINITY } = validity
    if (this.nowMs >= untilMs) return false
    if (this.nowMs < fromMs) {
      this.changesAt(fromMs)
      return false
    }
    this.changesAt(untilMs)
    if (hours === undefined) return true
    this.changesAt((Math.floor(this.nowMs / minuteMs) + 1) * minuteMs)
    const minute = this.minuteIn(timeZone.toLowerCase())
    return minute === undefined ? ifUnknown : spansHold(spansOf(validity, hours), minute)
  }

  private changesAt(atMs: number): void {
    this.nextChangeMs = Math.min(this.nextChangeMs, atMs)
  }

  private minuteIn(zone: string): number | undefined {
    if (!this.minutesByZone.has(zone)) {
      const clock = clocksByZone.get(zone) ?? weekClock(zone)
      if (clock !== undefined) clocksByZone.set(zone, clock)
      this.minutesByZone.set(zone, clock?.(this.nowMs))
    }
    return this.minutesByZone.get(zone)
  }
}
