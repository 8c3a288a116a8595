/**
 * Opens the shards that a replica knows only from its catalog, so that a start does not wait for them. A shard is opened when it is first
 * needed, and the others are opened slowly in the background. Until then its engine keeps all its records.
 *
 * Invariant: a shard is opened before it is changed or removed, so an opening never undoes such a change.
 */
import { thresholds } from "@effectmq/runtime/Thresholds"
import type { Catalogued } from "@effectmq/schemas/journal/JournalState"
import { inTurnWithRoom } from "@effectmq/runtime/scheduler/turns"
import { SpareTime } from "@effectmq/runtime/scheduler/SpareTime"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import type { Run } from "../storageCalls.js"

export interface HeldShard extends Catalogued {
  /** It is absent until the shard has been opened. */
  readonly shard?: Shard
}

export interface OpenShard extends HeldShard {
  readonly shard: Shard
}

export interface OpeningHost {
  readonly held: Map<string, HeldShard>
  readonly run: Run
  /** The engine's options depend on this value, so an opening is repeated if the value has changed meanwhile. */
  optionsVersion(): unknown
  open(key: string, held: HeldShard): Effect.Effect<Shard, StorageError>
  opened(key: string): void
  roomBytes(): number | undefined
}

const shardsPerStep = 32
const restMs = 25

/** The rests of a node's replicas often end together, so their next steps share the limit for long work. */
const rest = (): Promise<void> =>
  new Promise((resolve) => setTimeout(() => inTurnWithRoom("journal.shard-openings", resolve), restMs))

export const isOpen = (held: HeldShard | undefined): held is OpenShard => held?.shard !== undefined

export class ShardOpenings {
  private unopenedCount = 0
  private readonly openingsByKey = new Map<string, Promise<void>>()
  private background: Iterator<string> | undefined
  private readonly spareTime = new SpareTime()
  private hasStepFailed = false

  constructor(private readonly host: OpeningHost) {}

  get hasUnopened(): boolean {
    return this.unopenedCount > 0
  }

  /** Holds a shard that was not held before, without opening it. */
  add(key: string, catalogued: Catalogued): void {
    this.host.held.set(key, catalogued)
    this.unopenedCount++
  }

  /** Forgets all shards. Resolves when no opening can reach the engines any more. */
  async clear(): Promise<void> {
    this.host.held.clear()
    this.unopenedCount = 0
    this.background = undefined
    await Promise.allSettled(this.openingsByKey.values())
  }

  /** Returns undefined if the shard is not held. */
  async open(key: string): Promise<OpenShard | undefined> {
    await this.openEach([key])
    const held = this.host.held.get(key)
    return held === undefined || isOpen(held) ? held : this.open(key)
  }

  async openAll(): Promise<void> {
    const steps = new Steps("journal.shard-openings")
    for (const keys = this.host.held.keys(); this.hasUnopened;) {
      const step = this.nextUnopened(keys)
      if (step.length === 0) return
      await this.openEach(step)
      await steps.pause()
    }
  }

  /** Opens a few shards and then rests. Returns undefined if all are open. */
  openSome(): Promise<void> | undefined {
    if (!this.hasUnopened) return undefined
    // A rest counts as a successful round, which would hide the replica's fault.
    const mayGiveWay = this.unopenedCount > thresholds.promptShards && !this.hasStepFailed
    if (mayGiveWay && !this.spareTime.allowsStep(this.host.roomBytes())) return rest()
    const step = this.nextUnopened((this.background ??= this.host.held.keys()))
    // The shards of a step that has failed are found by the next pass.
    if (step.length < shardsPerStep) this.background = undefined
    this.hasStepFailed = true
    return this.openEach(step).then(() => {
      this.hasStepFailed = false
      return this.hasUnopened ? rest() : undefined
    })
  }

  private nextUnopened(keys: Iterator<string>): ReadonlyArray<string> {
    const step: Array<string> = []
    while (step.length < shardsPerStep) {
      const next = keys.next()
      if (next.done === true) break
      if (!isOpen(this.host.held.get(next.value))) step.push(next.value)
    }
    return step
  }

  private async openEach(keys: ReadonlyArray<string>): Promise<void> {
    const { host, openingsByKey } = this
    const unbegun = keys.filter((key) => host.held.has(key) && !isOpen(host.held.get(key)) && !openingsByKey.has(key))
    if (unbegun.length > 0) {
      const all = Effect.forEach(unbegun, (key) => this.openOne(key), { discard: true })
      const opening = host.run(all).finally(() => {
        for (const key of unbegun) openingsByKey.delete(key)
      })
      for (const key of unbegun) openingsByKey.set(key, opening)
    }
    await Promise.all(new Set(keys.map((key) => openingsByKey.get(key))))
  }

  private openOne(key: string): Effect.Effect<void, StorageError> {
    const { host } = this
    const held = host.held.get(key)
    if (held === undefined || isOpen(held)) return Effect.void
    const version = host.optionsVersion()
    return Effect.flatMap(host.open(key, held), (shard) => {
      if (host.held.get(key) !== held || host.optionsVersion() !== version) return this.openOne(key)
      host.held.set(key, { born: held.born, options: held.options, shard })
      this.unopenedCount--
      host.opened(key)
      return Effect.void
    })
  }
}
