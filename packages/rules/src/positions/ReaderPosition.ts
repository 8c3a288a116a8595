/**
 * Where one run of a rule or connector is in one partition, and in which history of its log.
 *
 * Invariants
 * - A batch lies within one branch of the log, and its `logId` names that branch. So `logId` and an offset never name two records.
 * - The position never lies beyond a fork that is newer than the position.
 * - Records that a sink has lost are read again, or are counted as skipped once.
 */
import { ownTopicOf } from "@effectmq/schemas/metadata/Connector"
import type { JobPosition } from "@effectmq/schemas/metadata/SourceJob"
import type { Fork } from "@effectmq/schemas/state/PartitionForks"
import * as Effect from "effect/Effect"
import { type LogRecord, Outage, outageOf, type Partition, type Sink } from "../Connector.js"
import type { Job } from "../jobs/Job.js"
import { type Branch, branchAt, commonForks, divergenceOf, forksAfter, isPrivate } from "./core/forks.js"
import { DelayedTrim } from "./DelayedTrim.js"
import { IdSchemes } from "./IdSchemes.js"
import { firstLifeOf } from "./LogLife.js"
import { deadLetterReportOf, positionReportOf, type ReportedRun, uncopiedRefusalsOf } from "./positionReports.js"
import { ReaderBranches } from "./ReaderBranches.js"
import { type ReadLog, RunState } from "./RunState.js"
import { type BatchEvidence, TargetHistory } from "./TargetHistory.js"

export class ReaderPosition {
  /** The next offset to send. */
  offset = 0
  /** The log is the connector's own topic, which is trimmed up to the position. */
  readonly isOwn: boolean
  readonly trim = new DelayedTrim({
    isInMemory: () => this.log.topic().engine === "memory",
    get: (key) => this.state.get(key),
    set: (key, value) => this.state.set(key, value)
  })
  /** The sink can lose only records before this offset. The position is higher after transaction markers and removed records. */
  private taken: number | undefined
  private readonly target: TargetHistory | undefined
  /** All forks of the log when they were last followed, and those of them that apply to this reader. */
  private followed: ReadonlyArray<Fork> = []
  private forks: ReadonlyArray<Fork> = []
  private branch: Branch = branchAt([], 0)
  private readonly state: RunState
  private readonly branches: ReaderBranches
  private readonly ids: IdSchemes

  constructor(
    private readonly job: Job,
    private readonly sink: Pick<Sink, "namesRecords" | "position" | "ranges" | "sharesIds" | "storedPosition" | "targetId">,
    private readonly log: ReadLog
  ) {
    this.state = new RunState(job.settings.run, log)
    this.branches = new ReaderBranches(job, log, this.state)
    this.ids = new IdSchemes(sink, log, this.state)
    this.isOwn = job.kind === "connector" && log.topic().name === ownTopicOf(job.name)
    const stored = sink.storedPosition?.bind(sink)
    this.target =
      stored &&
      new TargetHistory(
        job.settings.run,
        stored,
        log,
        (branch) => this.branches.placeOf(branch),
        this.repeatsUndecided.bind(this)
      )
  }

  /** Names the branch that the position is in. */
  get place(): Partition {
    return this.branches.placeOf(this.branch)
  }

  /** Where that branch ends. */
  get until(): number {
    return this.branch.until
  }

  get checksumsFrom(): number | undefined {
    return this.ids.checksumsFrom(this.branch)
  }

  get sharedIdsFrom(): number | undefined {
    return this.ids.sharedIdsFrom(this.branch)
  }

  get historyId(): number | undefined {
    return this.log.life.historyId
  }

  report(): JobPosition {
    return positionReportOf(this.reported())
  }

  reportDeadLetters(): JobPosition {
    return deadLetterReportOf(this.reported())
  }

  /** The records before the position whose dead letters may exist only at the other site. */
  get uncopiedRefusals() {
    return uncopiedRefusalsOf(this.reported())
  }

  /** Is called once those dead letters are stored here. */
  settleRefusals(): void {
    if (this.state.get("/refused") !== undefined) this.state.set("/refused", undefined)
  }

  /**
   * Finds the position from what is stored here and at the sink. It must succeed before any other member is used, except that the reports
   * are valid once it has called `onReportable`.
   */
  resume(onReportable?: () => void): Effect.Effect<void, Outage> {
    return Effect.gen({ self: this }, function* () {
      const { life, shard, topic } = this.log
      const { settings } = this.job
      const stored = this.state.get("")
      const lifeBefore = this.state.get("/life")
      const isSameLife = (lifeBefore ?? (stored === undefined ? life.id : firstLifeOf(topic()))) === life.id
      this.offset = stored ?? this.startOffset() ?? shard.startOffset()
      this.taken = this.state.get("/taken")
      const isNew = stored === undefined && lifeBefore === undefined
      if (isNew || !isSameLife) this.ids.shareAllIds()
      this.state.set("/life", life.id)
      if (!isSameLife) this.goBack(Math.min(this.offset, shard.startOffset()), "was emptied")
      // A reader that has not run here yet took its start offset when it was defined.
      this.followForks(isNew ? (settings.revision ?? 0) : 0)
      const hasTakenOver = this.takeOver()
      yield* this.ids.beginChecksums(this.offset, isNew)
      yield* this.ids.beginSharedIds()
      if (this.offset > shard.committedOffset()) {
        if (stored !== undefined && (yield* life.forkIfUnreached(this.offset))) this.followForks(0)
        this.offset = Math.min(this.offset, topic().engine === "memory" ? shard.startOffset() : shard.committedOffset())
      }
      if (this.target !== undefined) yield* life.recordOpenings()
      onReportable?.()
      if (settings.isPaused === true) return
      if (this.target !== undefined) yield* this.target.findForks(this.offset)
      this.followForks(0)
      this.savePrivateForks()
      yield* this.askSink(stored !== undefined && isSameLife && !hasTakenOver)
    })
  }

  /** Moves to where the sink needs the next records. `isAtBatch`: no claimed range spans the position. */
  askSink(isAtBatch: boolean): Effect.Effect<void, Outage> {
    return Effect.andThen(this.findLost(), this.enter(isAtBatch))
  }

  /** Precedes each read. It follows new forks, and enters the next branch at the end of one. */
  follow(): Effect.Effect<void, Outage> {
    return Effect.gen({ self: this }, function* () {
      const { life, shard } = this.log
      while (life.forks() !== this.followed || Math.max(this.offset, shard.startOffset()) >= this.until) {
        this.followForks(0)
        const isAtBatch = this.offset >= shard.startOffset()
        this.passRemoved()
        // If the sink cannot be asked now, the next call tries again.
        this.branch = { ...this.branch, until: 0 }
        yield* this.enter(isAtBatch)
      }
    })
  }

  /** Must succeed before the records up to `until` are sent. */
  expose(until: number): Effect.Effect<void, Outage> {
    return Effect.gen({ self: this }, function* () {
      const { life } = this.log
      if (this.target !== undefined) yield* life.recordOpenings()
      yield* life.expose(until)
      yield* this.ids.beginChecksums(this.offset, false)
      if (this.sink.namesRecords === true && this.checksumsFrom === undefined) life.namedUntil = Math.max(life.namedUntil, until)
      if ((this.sink.ranges ?? this.sink.position) === undefined) return
      // A claim or a position must not outlast the anchor of a log in memory, nor the first offset of its target.
      life.save()
      yield* Effect.mapError(this.state.store("/life", life.id), outageOf)
    })
  }

  /** Fixes the end of the batch from `from`, which is `until` unless an earlier attempt has claimed another. */
  claim(from: number, until: number): Effect.Effect<number, Outage> {
    return Effect.gen({ self: this }, function* () {
      const { ranges } = this.sink
      // The claim can be stored although the call fails or is interrupted.
      if (this.target !== undefined) this.log.life.giveOut(this.job.settings.run, until)
      return Math.min(ranges === undefined ? until : yield* ranges.claim(this.place, from, until), this.until)
    })
  }

  /** For a batch with these records that ends at `until`. Undefined if the sink stores no evidence. */
  evidenceFor(records: ReadonlyArray<LogRecord>, until: number): Effect.Effect<BatchEvidence | undefined, Outage> {
    return this.target === undefined || records.length === 0 ? Effect.succeed(undefined) : this.target.evidenceFor(records, until)
  }

  /** Moves to `offset`. `lastTaken` is the offset of the last record before it, if the sink has just settled one. */
  pass(offset: number, lastTaken: number | undefined): void {
    this.offset = offset
    if (lastTaken !== undefined && this.sink.position !== undefined) this.taken = lastTaken + 1
  }

  /** Moves past the records that retention or a trim has removed. */
  passRemoved(): void {
    const removed = this.log.shard.startOffset() - this.offset
    if (removed <= 0) return
    this.offset += removed
    if (this.isOnlyTrimmed()) return
    this.job.tally.skipped += removed
    this.job.note(`retention removed offsets of ${this.log.topic().name} before they were read`)
  }

  save(): void {
    this.log.life.save()
    if (this.job.settings.isPaused === true) return
    this.state.set("", this.offset)
    this.state.set("/taken", this.taken)
  }

  private reported(): ReportedRun {
    const { branches, followed, ids, log, offset, place, state } = this
    return { branches, followed, ids, log, offset, place, state }
  }

  /** Moves to the position of the same job at the source of a mirror that has ended, and returns whether it did. */
  private takeOver(): boolean {
    const { job, sink } = this
    const offset = this.branches.inherit()
    if (offset === undefined) return false
    this.offset = offset
    const before = this.state.get("") ?? this.offset
    if (before < this.offset)
      job.note(`the other site has sent offsets ${before} to ${this.offset - 1} of ${this.name()}: they are skipped here`)
    this.taken = undefined
    this.state.set("", this.offset)
    this.state.set("/taken", undefined)
    this.state.set("/first", this.offset)
    this.state.set("/refused", this.branches.handoverOfDeadLetters()?.offset)
    this.state.set("/target", sink.targetId ?? 0)
    return true
  }

  /** Goes back to the first record that the sink has lost, and counts those that the log no longer has. */
  private findLost(): Effect.Effect<void, Outage> {
    return Effect.gen({ self: this }, function* () {
      const { job, log, sink } = this
      if (sink.position === undefined) return
      // After a crash, the stored position can be older than the last trim.
      const sent = this.isOnlyTrimmed() ? Math.max(this.offset, log.shard.startOffset()) : this.offset
      let branch = this.branches.at(sent, this.forks)
      let known = yield* sink.position(this.branches.placeOf(branch))
      // A position before a switch of sites is from an earlier time at which the same site ran the job.
      while ((known === undefined || known < Math.min(branch.from, this.branches.inheritedUntil)) && branch.from > 0) {
        branch = this.branches.at(branch.from - 1, this.forks)
        known = yield* sink.position(this.branches.placeOf(branch))
      }
      if (this.state.get("/target") !== (sink.targetId ?? 0)) {
        this.state.set("/target", sink.targetId ?? 0)
        this.state.set("/first", known === undefined ? sent : Math.min(sent, known, this.startOffset() ?? 0))
      }
      const lostFrom = Math.max(Math.min(known ?? 0, branch.until), this.state.get("/first") ?? 0)
      const keptFrom = Math.min(sent, Math.max(lostFrom, log.shard.startOffset()))
      const lostUntil = Math.min(keptFrom, sent > this.offset ? sent : (this.taken ?? sent))
      if (lostUntil > lostFrom) {
        job.tally.skipped += lostUntil - lostFrom
        job.note(
          `the target has lost offsets ${lostFrom} to ${lostUntil - 1} of ${this.name()}, which no longer has them: they are skipped`
        )
        this.state.set("/first", keptFrom)
      }
      this.offset = keptFrom
      this.taken = lostUntil
    })
  }

  /** Enters the branch of the position. */
  private enter(isAtBatch: boolean): Effect.Effect<void, Outage> {
    return Effect.gen({ self: this }, function* () {
      const { ranges } = this.sink
      const branch = this.branches.at(this.offset, this.forks)
      const divergence = this.target && (yield* this.target.compare(branch, this.offset))
      if (divergence !== undefined) {
        this.followForks(0)
        this.savePrivateForks()
        // A connector that was created again with a later start is not owed the records before that start.
        const offset = Math.min(this.offset, Math.max(divergence, this.startOffset() ?? 0))
        this.goBack(offset, `has a new history from offset ${divergence} on`)
        return yield* this.enter(isAtBatch)
      }
      const lastFrom =
        ranges === undefined ? this.offset : yield* ranges.lastFrom(this.branches.placeOf(branch), this.offset, isAtBatch)
      this.branch = branch
      this.offset = Math.min(lastFrom, branch.until)
      this.target?.continueAt(this.offset)
    })
  }

  private repeatsUndecided(from: number, until: number): Effect.Effect<boolean, Outage> {
    const choice = this.job.host.currentSettings()["connectors.undecidedRecords"]
    const doubt = `the target has offsets ${from} to ${until - 1} of ${this.name()}, but nothing shows whether they are the same records`
    if (choice === "stop") {
      const advice = "set connectors.undecidedRecords to repeat if a data directory was ever rolled back, and otherwise to skip"
      return Effect.fail(new Outage(`${doubt}: ${advice}`))
    }
    this.job.note(`${doubt}: they are ${choice === "repeat" ? "sent again" : "skipped"}, as connectors.undecidedRecords says`)
    return Effect.succeed(choice === "repeat")
  }

  /** Forks from before that version of the metadata are older than the position. */
  private followForks(sinceVersion: number): void {
    this.followed = this.log.life.forks()
    const common = commonForks(this.followed)
    this.forks = this.target?.forks() ?? common
    const news = forksAfter(common, this.state.get("/fork")).filter(({ version }) => version >= sinceVersion)
    const divergence = divergenceOf(news)
    if (news.length > 0)
      this.goBack(Math.min(this.offset, divergence), `has a new history from offset ${divergence} on`, divergence)
    this.ids.followFork(divergence)
    this.state.set("/fork", common.at(-1)?.id)
  }

  private savePrivateForks(): void {
    for (const fork of this.followed.filter(isPrivate))
      this.state.set(`/fork-${fork.id}`, this.forks.includes(fork) ? 1 : undefined)
  }

  /** The records before `divergence` keep their names. */
  private goBack(offset: number, reason: string, divergence = offset): void {
    const first = this.state.get("/first")
    this.offset = offset
    this.state.set("", offset)
    if (this.taken !== undefined) this.taken = Math.min(this.taken, offset)
    this.state.set("/taken", this.taken)
    if (divergence < (this.state.get("/inherited") ?? 0)) this.state.set("/inherited", divergence)
    if (first !== undefined) this.state.set("/first", Math.min(first, offset))
    this.job.note(`${this.name()} ${reason}: the ${this.job.kind} continues from offset ${offset}`)
  }

  private startOffset(): number | undefined {
    return this.job.settings.startOffsets[this.log.topic().topicId]?.[this.log.shard.id.partition]
  }

  private isOnlyTrimmed(): boolean {
    const { retentionBytes, retentionMs } = this.log.topic()
    return this.isOwn && retentionMs === undefined && retentionBytes === undefined
  }

  private name(): string {
    return `partition ${this.log.shard.id.partition} of ${this.log.topic().name}`
  }
}
