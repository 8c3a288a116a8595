/**
 * Reports the devices whose previous secret has just become invalid, so that the clients which logged in with it are disconnected.
 * The devices of one rotation share a timer.
 */
import type { User } from "@effectmq/schemas/metadata/User"
import type { RightsChange } from "../core/RightsChange.js"
import { atTime } from "./atTime.js"
import { previousSecretOf } from "../passwords/core/DeviceSecret.js"

interface Ending {
  readonly usersByKey: Map<string, RightsChange>
  readonly cancel: () => void
}

export class SecretOverlaps {
  private readonly endingsByTime = new Map<number, Ending>()
  private readonly listeners = new Set<(change: RightsChange) => void>()

  constructor(private readonly nowMs: () => number) {}

  /** A user's record has been added to the metadata, or removed from it. */
  count({ name, passwordHash, tenant }: User, difference: 1 | -1): void {
    const untilMs = previousSecretOf(passwordHash, 0)?.untilMs
    if (untilMs === undefined || untilMs <= this.nowMs()) return
    const { cancel, usersByKey } = this.endingsByTime.getOrInsertComputed(untilMs, () => ({
      usersByKey: new Map(),
      cancel: atTime(untilMs, this.nowMs, () => this.end(untilMs))
    }))
    if (difference === 1) usersByKey.set(`${tenant}/${name}`, { tenant, user: name })
    else usersByKey.delete(`${tenant}/${name}`)
    if (usersByKey.size > 0) return
    cancel()
    this.endingsByTime.delete(untilMs)
  }

  /** Returns how to stop listening. */
  onEnd(listener: (change: RightsChange) => void): () => void {
    this.listeners.add(listener)
    return () => void this.listeners.delete(listener)
  }

  stop(): void {
    for (const { cancel } of this.endingsByTime.values()) cancel()
    this.endingsByTime.clear()
  }

  private end(untilMs: number): void {
    const changes = this.endingsByTime.get(untilMs)?.usersByKey.values() ?? []
    this.endingsByTime.delete(untilMs)
    for (const change of changes) for (const listener of this.listeners) listener(change)
  }
}
