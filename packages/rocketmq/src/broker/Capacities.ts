/**
 * The limits on clients and connections that are settings. Each refusal and warning names its setting.
 */
import type { Live } from "@effectmq/schemas/config/Live"
import type { KeyName, Settings } from "@effectmq/schemas/config/Settings"
import { Refusal } from "../core/Refusal.js"

type Capacity = Extract<KeyName, `rocketmq.${string}Max`>

export class Capacities {
  /** @param log is called for each event, so it must limit the number of its lines. */
  constructor(
    private readonly settings: Live<Settings>,
    private readonly log: (message: string, tenant: string) => void
  ) {}

  max(setting: Capacity): number {
    return this.settings.current[setting]
  }

  /** Returns undefined if `count` is within the limit. */
  refusal(setting: Capacity, count: number, what: string, max = this.max(setting)): Refusal | undefined {
    return count > max ? new Refusal("busy", `the limit of ${max} ${what} is reached: see ${setting}`) : undefined
  }

  /** @throws Refusal if `count` is over the limit */
  check(setting: Capacity, count: number, what: string, max?: number): void {
    const refusal = this.refusal(setting, count, what, max)
    if (refusal !== undefined) throw refusal
  }

  /** For a limit that refuses no request. Logs the consequence if `count` is over the limit. */
  isExceeded(setting: Capacity, count: number, tenant: string, consequence: string): boolean {
    if (count <= this.max(setting)) return false
    this.warn(setting, tenant, consequence)
    return true
  }

  warn(setting: KeyName, tenant: string, consequence: string): void {
    this.log(`${consequence}: see ${setting}`, tenant)
  }
}
