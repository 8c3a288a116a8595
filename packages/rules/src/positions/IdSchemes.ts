/**
 * The offsets from which a run's record ids have checksums, and from which a second site can derive the ids of its outputs.
 *
 * Invariant: a record that is sent again keeps its id. So the position of a run that an earlier release began gets each scheme only after
 * the records that the run may have sent without it.
 */
import * as Effect from "effect/Effect"
import type { Sink } from "../Connector.js"
import type { Branch } from "./core/forks.js"
import type { ReadLog, RunState } from "./RunState.js"

export class IdSchemes {
  constructor(
    private readonly sink: Pick<Sink, "namesRecords" | "sharesIds">,
    private readonly log: ReadLog,
    private readonly state: RunState
  ) {}

  checksumsFrom({ inherited }: Branch): number | undefined {
    return inherited === undefined ? this.state.get("/checksums") : inherited.checksumsFrom
  }

  sharedIdsFrom({ inherited }: Branch): number | undefined {
    return inherited === undefined ? this.state.get("/shared") : 0
  }

  /**
   * Nothing tells a sink that `namesRecords` that a data directory was rolled back, so its ids need checksums.
   *
   * The loss of the stored offset must not change the ids. So a new reader begins at 0, and a reader of a shared store, whose records
   * outlive the positions of a lost shard group, does not begin at all.
   */
  beginChecksums(offset: number, isNew: boolean): Effect.Effect<void> {
    const { namedUntil, openedAt } = this.log.life
    if (this.sink.namesRecords !== true || this.state.get("/checksums") !== undefined || !Number.isFinite(openedAt))
      return Effect.void
    // A full disk must not stop the connector. Losing this offset can only repeat records.
    return Effect.ignore(this.state.store("/checksums", isNew ? 0 : Math.max(offset, openedAt, namedUntil)))
  }

  /** For a run that has read no record of this log. */
  shareAllIds(): void {
    if (this.sink.sharesIds === true) this.state.set("/shared", 0)
  }

  /** Releases before 0.9.0 derived the ids of outputs from the secret run. The records that they may have read must keep those ids. */
  beginSharedIds(): Effect.Effect<void> {
    if (this.sink.sharesIds !== true || this.state.get("/shared") !== undefined) return Effect.void
    return Effect.ignore(this.state.store("/shared", this.log.shard.committedOffset()))
  }

  /** The records from a fork on are new, so both schemes apply to them. */
  followFork(divergence: number): void {
    for (const key of ["/checksums", "/shared"] as const)
      if (divergence < (this.state.get(key) ?? 0)) this.state.set(key, divergence)
  }
}
