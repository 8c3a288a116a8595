/**
 * Counts what each setting has refused or dropped in a tenant, so that the log can name the setting.
 */
import type { KeyName } from "@effectmq/schemas/config/Settings"

const reportIntervalMs = 60_000

export class ReachedLimits {
  private readonly bySetting = new Map<KeyName, { count: number; reportedAtMs: number }>()

  note(setting: KeyName): void {
    const known = this.bySetting.get(setting)
    if (known === undefined) this.bySetting.set(setting, { count: 1, reportedAtMs: Number.NEGATIVE_INFINITY })
    else known.count++
  }

  /** Returns the counts since their last report. A setting is reported at most once a minute. */
  take(nowMs: number): ReadonlyArray<{ readonly setting: KeyName; readonly count: number }> {
    return [...this.bySetting].flatMap(([setting, { count, reportedAtMs }]) => {
      if (count === 0 || Math.abs(nowMs - reportedAtMs) < reportIntervalMs) return []
      this.bySetting.set(setting, { count: 0, reportedAtMs: nowMs })
      return { setting, count }
    })
  }
}
