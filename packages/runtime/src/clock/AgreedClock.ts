/**
 * The time of a node. It is the host's clock as long as that is close to the time that the cluster agrees on. Otherwise it is the agreed time,
 * advanced by the monotonic clock. A node that has no other clock to compare with distrusts a jump of its own for a grace period.
 *
 * Invariants
 * - While two times are possible, `nowMs` is the later one, so that nothing is stamped too old. Deletions go by the earlier one (`postponedMs`).
 * - Reading the clock never shortens the postponement. A caller may therefore combine `postponedMs` with any `nowMs` of the same turn.
 * - A clock that no node uses is the host's clock, and postpones nothing.
 */
import { areClose, type TimeBounds } from "./Agreement.js"

export interface HostClocks {
  /** The time of day, which anybody may set. */
  wallMs(): number
  /** Monotonic. It stands still while the machine sleeps. */
  uptimeMs(): number
}

/** What a node stores of its clock, so that its next start can notice a jump. */
export interface ClockState {
  /** The last time that was not in doubt, advanced by the monotonic clock. */
  readonly trustedMs: number
  /** Whether `trustedMs` came from a majority of several clocks. */
  readonly isAgreed: boolean
  /** For how much longer a host clock that differs from `trustedMs` is distrusted. Absent: for the whole grace period. */
  readonly graceLeftMs?: number | undefined
}

export const defaultGraceMs = 24 * 3_600_000

/** The wall clock is compared with the monotonic clock whenever it has moved by this much. */
const compareAfterMs = 1_000

const spanText = (ms: number): string => {
  const units = [
    ["days", 86_400_000],
    ["hours", 3_600_000],
    ["minutes", 60_000]
  ] as const
  const [name, unitMs] = units.find((unit) => ms >= 2 * unit[1]) ?? ["seconds", 1_000]
  return `${Math.round(ms / unitMs)} ${name}`
}

const offsetText = (aheadMs: number): string => `${spanText(Math.abs(aheadMs))} ${aheadMs > 0 ? "ahead of" : "behind"}`

/** Times are kept as bases: a base plus the steady clock is a time of day. */
export class AgreedClock {
  /** For how long a node without other clocks distrusts a jump. */
  graceMs = defaultGraceMs
  private users = 0
  /** `unknown`: the node has started, and does not know yet whether other clocks confirm its own. */
  private source: "unknown" | "host" | "cluster" = "unknown"
  private trustedBaseMs = 0
  /** The bases of the bounds that the cluster has reported last. */
  private clusterBases: TimeBounds | undefined
  private isAgreed = false
  /** The jump to `baseMs`, at `sinceMs` of the steady clock. `graceMs` is a shorter grace period that was carried over a restart. */
  private doubt: { readonly baseMs: number; readonly sinceMs: number; readonly graceMs: number } | undefined
  private sleep: { readonly machineUptimeMs: () => number; readonly gapMs: number } | undefined
  private sleptMs = 0
  private comparedAtMs = Number.NEGATIVE_INFINITY
  private nowBaseMs = 0
  private correctionMs = 0
  private postponementMs = 0
  /** `nowMs` when it last jumped, or when the postponement began. Later timestamps come from the clock that `nowMs` still follows. */
  private continuousSinceMs = 0

  constructor(private readonly host: HostClocks) {}

  /** Milliseconds since 1970, for timestamps and deadlines. */
  nowMs(): number {
    const wallMs = this.host.wallMs()
    if (this.users === 0) return wallMs
    if (wallMs < this.comparedAtMs || wallMs >= this.comparedAtMs + compareAfterMs) this.compare(wallMs)
    return wallMs + this.correctionMs
  }

  /**
   * How much later than its deadline something may be deleted. It is 0 unless the time is in doubt. If the caller passes the node's
   * own timestamp from which the deadline was computed, periods that began during the doubt end on time.
   */
  postponedMs(stampedAtMs = 0): number {
    return stampedAtMs >= this.continuousSinceMs ? 0 : this.postponementMs
  }

  /** Whether the node has learned which time to go by. Until then it deletes nothing by age. */
  get isKnown(): boolean {
    return this.source !== "unknown"
  }

  /** The last agreed time, advanced by the monotonic clock. */
  get carriedMs(): number | undefined {
    return this.isAgreed ? this.steadyMs() + this.trustedBaseMs : undefined
  }

  /** A node begins to use this clock, until it calls the result. The nodes of one process share the clock, as they share the host's. */
  use(): () => void {
    if (this.users++ === 0) {
      this.source = "unknown"
      this.isAgreed = false
      this.clusterBases = this.doubt = undefined
      const wallMs = this.host.wallMs()
      this.trustedBaseMs = wallMs - this.steadyMs()
      this.compare(wallMs)
    }
    return () => {
      if (--this.users === 0) this.postponementMs = 0
    }
  }

  /** Given a monotonic clock that keeps running while the machine sleeps, waking up is not mistaken for a jump. */
  countSleepBy(machineUptimeMs: () => number): void {
    this.sleep = { machineUptimeMs, gapMs: machineUptimeMs() - this.host.uptimeMs() - this.sleptMs }
  }

  /** Continues from the state of an earlier process, which the caller has advanced by the time that is known to have passed. */
  resume({ graceLeftMs, isAgreed, trustedMs }: ClockState): void {
    if (isAgreed) return this.follow({ earliestMs: trustedMs, latestMs: trustedMs })
    const steadyMs = this.steadyMs()
    this.trustedBaseMs = trustedMs - steadyMs
    const baseMs = this.host.wallMs() - steadyMs
    this.doubt = graceLeftMs === undefined ? undefined : { baseMs, sinceMs: steadyMs, graceMs: graceLeftMs }
    this.review()
  }

  /** Adopts the time that the cluster reports. */
  follow({ earliestMs, latestMs }: TimeBounds): void {
    const steadyMs = this.steadyMs()
    this.source = "cluster"
    this.clusterBases = { earliestMs: earliestMs - steadyMs, latestMs: latestMs - steadyMs }
    this.doubt = undefined
    this.isAgreed = earliestMs === latestMs
    if (this.isAgreed) this.trustedBaseMs = latestMs - steadyMs
    this.review()
  }

  /** There is no other clock to compare with. */
  followHost(): void {
    this.source = "host"
    this.clusterBases = undefined
    this.isAgreed = false
    this.review()
  }

  /** Compares the clocks, and ends a postponement whose reason has gone. It is called a few times a second. */
  review(): void {
    this.postponementMs = this.compare(this.host.wallMs())
  }

  /** undefined until the time is known. */
  bounds(): TimeBounds | undefined {
    const latestMs = this.nowMs()
    return this.isKnown ? { earliestMs: latestMs - this.postponementMs, latestMs } : undefined
  }

  state(): ClockState {
    this.nowMs()
    const trustedMs = Math.round(this.steadyMs() + this.trustedBaseMs)
    return { trustedMs, isAgreed: this.isAgreed, graceLeftMs: this.doubt && Math.round(this.graceLeftMs()) }
  }

  /** What is wrong with the clocks, for the operator. */
  problem(): string | undefined {
    this.nowMs()
    const { clusterBases, correctionMs, doubt } = this
    if (doubt !== undefined) {
      const aheadMs = this.host.wallMs() - this.steadyMs() - this.trustedBaseMs
      const wait = spanText(this.graceLeftMs())
      return `the clock is ${offsetText(aheadMs)} the time that this node expected; expiry and retention use the earlier time for another ${wait}`
    }
    if (clusterBases !== undefined && clusterBases.earliestMs !== clusterBases.latestMs) {
      const span = spanText(clusterBases.latestMs - clusterBases.earliestMs)
      return `the time of the cluster is uncertain by ${span}; expiry and retention use the earlier time`
    }
    return correctionMs === 0
      ? undefined
      : `the clock is ${offsetText(-correctionMs)} the time of the cluster, which this node uses instead`
  }

  private steadyMs(): number {
    return this.host.uptimeMs() + this.sleptMs
  }

  private graceLeftMs(): number {
    const { doubt } = this
    return doubt === undefined ? this.graceMs : Math.min(doubt.graceMs, this.graceMs) - (this.steadyMs() - doubt.sinceMs)
  }

  /** Returns the postponement that is needed now. */
  private compare(wallMs: number): number {
    if (this.sleep !== undefined && !areClose(wallMs - this.steadyMs(), this.trustedBaseMs)) {
      const sleptMs = this.sleep.machineUptimeMs() - this.host.uptimeMs() - this.sleep.gapMs
      if (sleptMs > this.sleptMs + compareAfterMs) this.sleptMs = sleptMs
    }
    const steadyMs = this.steadyMs()
    const hostBaseMs = wallMs - steadyMs
    const { earliestMs, latestMs } = this.clusterBases ?? this.guard(hostBaseMs, steadyMs)
    const nowBaseMs = areClose(hostBaseMs, latestMs) ? hostBaseMs : latestMs
    this.correctionMs = Math.round(nowBaseMs - hostBaseMs)
    const nowMs = wallMs + this.correctionMs
    const neededMs = this.isKnown ? Math.round(latestMs - earliestMs) : nowMs
    if (this.postponementMs === 0 || !areClose(nowBaseMs, this.nowBaseMs)) this.continuousSinceMs = nowMs
    this.postponementMs = Math.max(this.postponementMs, neededMs)
    this.nowBaseMs = nowBaseMs
    this.comparedAtMs = wallMs
    return neededMs
  }

  /** The bases of the bounds, judged by the host's clock alone. */
  private guard(hostBaseMs: number, steadyMs: number): TimeBounds {
    if (this.doubt !== undefined && this.graceLeftMs() <= 0) {
      // Only as much of the jump as has lasted is accepted. A later jump gets a grace period of its own.
      this.trustedBaseMs = [this.trustedBaseMs, this.doubt.baseMs, hostBaseMs].sort((left, right) => left - right)[1] as number
      this.doubt = undefined
    }
    if (areClose(hostBaseMs, this.trustedBaseMs) || this.graceMs === 0) {
      this.trustedBaseMs = hostBaseMs
      this.doubt = undefined
    } else this.doubt ??= { baseMs: hostBaseMs, sinceMs: steadyMs, graceMs: Number.POSITIVE_INFINITY }
    return { earliestMs: Math.min(hostBaseMs, this.trustedBaseMs), latestMs: Math.max(hostBaseMs, this.trustedBaseMs) }
  }
}
