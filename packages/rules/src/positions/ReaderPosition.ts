/**
 * Where one run of a rule or connector is in one partition, and in which history of its log.
 *
 * Invariants
 * - A batch lies within one branch of the log, and its `logId` names that branch. So `logId` and an offset never name two records.
 * - The position never lies beyond a fork that is newer than the position.
 * - Records that a sink has lost are read again, or are counted as skipped once.
 *
 * | key among the positions | value                                                             |
 * | ----------------------- | ----------------------------------------------------------------- |
 * | `<run>`                 | the position                                                      |
 * | `<run>/life`            | the `LogLife` in which the position was taken                     |
 * | `<run>/fork`            | the id of the newest common fork when the position was taken      |
 * | `<run>/fork-<id>`       | 1 if that private fork applied when the target was last asked     |
 * | `<run>/target`          | the `targetId` of the sink                                        |
 * | `<run>/first`           | the first offset that this target has to get again if it loses it |
 * | `<run>/taken`           | the offset after the last record that the sink has taken          |
 * | `<run>/checksums`       | the first offset whose record has a checksum in its id            |
 * | `<run>/shared`          | the first offset whose output ids a second site can derive        |
 * | `<run>/handover`        | the id of the last `Handover` that the run has seen               |
 * | `<run>/inherited`       | the end of the records that have the names of the mirror's source |
 * | `<run>/successor`       | 1 if the run continues the one at the mirror's source             |
 * | `<run>/refused`         | the first offset whose dead letter the mirror may not have copied |
 * | `<run>/kept`            | in a connector's own topic: the end of the next delayed trim      |
 * | `<run>/kept-at`         | the time at which that end was the position                       |
 * | `site-<shared id>`      | the id of the last `Handover` that any run has continued          |
 */
import { clusterHas } from "@effectmq/schemas/Features"
import type { StreamPositions } from "@effectmq/messaging/bound/StreamPositions"
import { ownTopicOf } from "@effectmq/schemas/metadata/Connector"
import { earlierBranchesMax, type JobBranch, type JobPosition } from "@effectmq/schemas/metadata/SourceJob"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { Fork } from "@effectmq/schemas/state/PartitionForks"
import type { Shard } from "@effectmq/storage/Shard"
import * as Effect from "effect/Effect"
import { type Branch, branchAt, commonForks, divergenceOf, forksAfter, forksOfTarget, isPrivate } from "./core/forks.js"
import { type LogRecord, Outage, outageOf, type Partition, type Sink } from "../Connector.js"
import { DelayedTrim, type TrimKey } from "./DelayedTrim.js"
import type { Job } from "../jobs/Job.js"
import { jobBranchAt, refusalRangesOf } from "./jobBranches.js"
import { deadLettersIdOf } from "../definitions/jobIdentity.js"
import { firstLifeOf, type LogLife } from "./LogLife.js"
import { type Handover, handoverOf } from "../jobs/secondSite.js"
import { type BatchEvidence, TargetHistory } from "./TargetHistory.js"

type Key =
  | ""
  | "/life"
  | "/fork"
  | `/fork-${number}`
  | "/target"
  | "/first"
  | "/taken"
  | "/checksums"
  | "/shared"
  | "/handover"
  | "/inherited"
  | "/successor"
  | "/refused"
  | TrimKey

export interface ReadLog {
  readonly topic: () => Topic
  readonly shard: Shard
  readonly life: LogLife
  readonly positions: StreamPositions
}

export class ReaderPosition {
  /** The next offset to send. */
  offset = 0
  /** The log is the connector's own topic, which is trimmed up to the position. */
  readonly isOwn: boolean
  readonly trim = new DelayedTrim({
    isInMemory: () => this.log.topic().engine === "memory",
    get: (key) => this.get(key),
    set: (key, value) => this.set(key, value)
  })
  /** The sink can lose only records before this offset. The position is higher after transaction markers and removed records. */
  private taken: number | undefined
  private readonly target: TargetHistory | undefined
  /** All forks of the log when they were last followed, and those of them that apply to this reader. */
  private followed: ReadonlyArray<Fork> = []
  private forks: ReadonlyArray<Fork> = []
  private branch: Branch = branchAt([], 0)
  private handover: Handover | undefined

  constructor(
    private readonly job: Job,
    private readonly sink: Pick<Sink, "namesRecords" | "position" | "ranges" | "sharesIds" | "storedPosition" | "targetId">,
    private readonly log: ReadLog
  ) {
    this.isOwn = job.kind === "connector" && log.topic().name === ownTopicOf(job.name)
    const stored = sink.storedPosition?.bind(sink)
    this.target =
      stored &&
      new TargetHistory(job.settings.run, stored, log, (branch) => this.placeOf(branch), this.repeatsUndecided.bind(this))
  }

  /** Names the branch that the position is in. */
  get place(): Partition {
    return this.placeOf(this.branch)
  }

  /** Where that branch ends. */
  get until(): number {
    return this.branch.until
  }

  get checksumsFrom(): number | undefined {
    return this.checksumsIn(this.branch)
  }

  get sharedIdsFrom(): number | undefined {
    return this.branch.inherited !== undefined ? 0 : this.get("/shared")
  }

  get historyId(): number | undefined {
    return this.log.life.historyId
  }

  /** For the same job at a second site. It does not need the target, which may be down, and which a paused job does not ask. */
  report(): JobPosition {
    const privateIds = this.followed.flatMap(({ id }) => (this.get(`/fork-${id}`) === undefined ? [] : [id]))
    const forks = forksOfTarget(this.followed, new Set(privateIds))
    const namesOf = (branch: Branch) => {
      const { logId, run } = this.placeOf(branch)
      return { logId, run, checksumsFrom: this.checksumsIn(branch) }
    }
    const last = this.branchAt(Number.MAX_SAFE_INTEGER, forks)
    const keptFrom = Math.min(this.offset, this.log.shard.startOffset())
    const earlier: Array<JobBranch> = []
    // The newest of the removed branches is included, because the mirror may still have its records.
    for (let branch = last; branch.from > 0 && branch.until > keptFrom && earlier.length < earlierBranchesMax;) {
      branch = this.branchAt(branch.from - 1, forks)
      earlier.unshift({ ...namesOf(branch), until: branch.until })
    }
    return { offset: this.offset, ...namesOf(last), earlier: earlier.length > 0 ? earlier : undefined }
  }

  /** As `report`, but it stays before the dead letters that are yet to be recovered. */
  reportDeadLetters(): JobPosition {
    const [first, copied] = [this.uncopiedRefusals.at(0), this.handoverOfDeadLetters() ?? this.handover]
    if (first === undefined || copied === undefined) return this.report()
    return { offset: first.from, logId: copied.logId, run: copied.run, earlier: copied.earlier }
  }

  /** The records before the position whose dead letters may exist only at the other site. */
  get uncopiedRefusals() {
    const { handover, inheritedUntil, offset } = this
    const from = this.get("/refused")
    if (from === undefined || handover === undefined) return []
    const copied = { ...(this.handoverOfDeadLetters() ?? handover), offset: from }
    return refusalRangesOf(copied, { ...handover, offset, until: inheritedUntil }).map(({ logId, run, ...range }) => ({
      ...range,
      place: { ...this.place, logId, run }
    }))
  }

  /** Is called once those dead letters are stored here. */
  settleRefusals(): void {
    if (this.get("/refused") !== undefined) this.set("/refused", undefined)
  }

  /**
   * Finds the position from what is stored here and at the sink. It must succeed before any other member is used, except that the reports
   * are valid once it has called `onReportable`.
   */
  resume(onReportable?: () => void): Effect.Effect<void, Outage> {
    return Effect.gen({ self: this }, function* () {
      const { life, shard, topic } = this.log
      const { settings } = this.job
      const stored = this.get("")
      const lifeBefore = this.get("/life")
      const isSameLife = (lifeBefore ?? (stored === undefined ? life.id : firstLifeOf(topic()))) === life.id
      this.offset = stored ?? this.startOffset() ?? shard.startOffset()
      this.taken = this.get("/taken")
      const isNew = stored === undefined && lifeBefore === undefined
      if ((isNew || !isSameLife) && this.mayShareIds()) this.set("/shared", 0)
      this.set("/life", life.id)
      if (!isSameLife) this.goBack(Math.min(this.offset, shard.startOffset()), "was emptied")
      // A reader that has not run here yet took its start offset when it was defined.
      this.followForks(isNew ? (settings.revision ?? 0) : 0)
      const hasTakenOver = this.takeOver()
      yield* this.beginChecksums(isNew)
      yield* this.beginSharedIds()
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
      const { life, positions, shard, topic } = this.log
      if (this.target !== undefined) yield* life.recordOpenings()
      yield* life.expose(until)
      yield* this.beginChecksums(false)
      yield* this.beginSharedIds()
      if (this.sink.namesRecords === true && this.checksumsFrom === undefined) life.namedUntil = Math.max(life.namedUntil, until)
      if ((this.sink.ranges ?? this.sink.position) === undefined) return
      // A claim or a position must not outlast the anchor of a log in memory, nor the first offset of its target.
      life.save()
      const reader = `${this.job.settings.run}/life`
      yield* Effect.mapError(positions.store(topic().topicId, shard.id.partition, life.id, reader), outageOf)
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
    this.set("", this.offset)
    this.set("/taken", this.taken)
  }

  /**
   * Moves to the position of the same job at the source of a mirror that has ended, and returns whether it did. Only the first run does so,
   * because a later run has been given its start on purpose.
   */
  private takeOver(): boolean {
    const { job, log, sink } = this
    const { life, positions, shard, topic } = log
    const handover = (this.handover = handoverOf(job.host.metadata.image(), topic(), shard.id.partition, job.settings))
    if (handover === undefined || this.get("/handover") === handover.id) return false
    const laterForks = commonForks(life.forks()).filter(({ version }) => version >= handover.version)
    // A log in memory that was emptied has none of the copied records.
    const isEmptied = topic().engine === "memory" && shard.committedOffset() < handover.until
    const until = isEmptied ? 0 : Math.min(handover.until, shard.committedOffset(), divergenceOf(laterForks))
    const jobKey = `site-${job.settings.sharedId}`
    const isSuccessor = positions.get(topic().topicId, shard.id.partition, jobKey) !== handover.id
    positions.set(topic().topicId, shard.id.partition, handover.id, jobKey)
    this.set("/handover", handover.id)
    this.set("/inherited", until)
    this.set("/successor", isSuccessor ? 1 : undefined)
    if (!isSuccessor) return false
    this.offset = Math.min(handover.offset, until)
    const before = this.get("") ?? this.offset
    if (before < this.offset)
      job.note(`the other site has sent offsets ${before} to ${this.offset - 1} of ${this.name()}: they are skipped here`)
    this.taken = undefined
    this.set("", this.offset)
    this.set("/taken", undefined)
    this.set("/first", this.offset)
    this.set("/refused", this.handoverOfDeadLetters()?.offset)
    this.set("/target", sink.targetId ?? 0)
    return true
  }

  private handoverOfDeadLetters(): Handover | undefined {
    const { job, log } = this
    const sharedId = deadLettersIdOf(job.settings.sharedId)
    return handoverOf(job.host.metadata.image(), log.topic(), log.shard.id.partition, { sharedId })
  }

  private get inheritedUntil(): number {
    return this.handover === undefined ? 0 : (this.get("/inherited") ?? 0)
  }

  private branchAt(offset: number, forks = this.forks): Branch {
    const until = this.inheritedUntil
    if (this.handover !== undefined && offset < until) {
      const inherited = jobBranchAt(this.handover, offset)
      return { forkId: undefined, from: inherited.from, until: Math.min(inherited.until, until), inherited }
    }
    const own = branchAt(forks, offset)
    return { ...own, from: Math.max(own.from, until) }
  }

  private checksumsIn({ inherited }: Branch): number | undefined {
    return inherited === undefined ? this.get("/checksums") : inherited.checksumsFrom
  }

  /**
   * Nothing tells a sink that `namesRecords` that a data directory was rolled back, so its ids need checksums. They begin after the records
   * that may have been sent without one, because a repeated record must keep its id.
   *
   * The loss of the stored offset must not change the ids either. So a new reader begins at 0, and a reader of a shared store, whose records
   * outlive the positions of a lost shard group, does not begin at all.
   */
  private beginChecksums(isNew: boolean): Effect.Effect<void> {
    const { job, log, sink } = this
    if (sink.namesRecords !== true || this.get("/checksums") !== undefined) return Effect.void
    const { namedUntil, openedAt } = log.life
    if (!Number.isFinite(openedAt) || !clusterHas(job.host.metadata.image(), "position-checksums")) return Effect.void
    const from = isNew ? 0 : Math.max(this.offset, openedAt, namedUntil)
    // A full disk must not stop the connector. Losing this offset can only repeat records.
    return Effect.ignore(log.positions.store(log.topic().topicId, log.shard.id.partition, from, `${job.settings.run}/checksums`))
  }

  private mayShareIds(): boolean {
    return this.sink.sharesIds === true && clusterHas(this.job.host.metadata.image(), "source-jobs")
  }

  /** Releases before 0.9.0 derive the ids of outputs from the secret run. The records that they may have read must keep those ids. */
  private beginSharedIds(): Effect.Effect<void> {
    if (this.get("/shared") !== undefined || !this.mayShareIds()) return Effect.void
    const { positions, shard, topic } = this.log
    return Effect.ignore(
      positions.store(topic().topicId, shard.id.partition, shard.committedOffset(), `${this.job.settings.run}/shared`)
    )
  }

  /** Goes back to the first record that the sink has lost, and counts those that the log no longer has. */
  private findLost(): Effect.Effect<void, Outage> {
    return Effect.gen({ self: this }, function* () {
      const { job, log, sink } = this
      if (sink.position === undefined) return
      // After a crash, the stored position can be older than the last trim.
      const sent = this.isOnlyTrimmed() ? Math.max(this.offset, log.shard.startOffset()) : this.offset
      let branch = this.branchAt(sent)
      let known = yield* sink.position(this.placeOf(branch))
      // A position before a switch of sites is from an earlier time at which the same site ran the job.
      while ((known === undefined || known < Math.min(branch.from, this.inheritedUntil)) && branch.from > 0) {
        branch = this.branchAt(branch.from - 1)
        known = yield* sink.position(this.placeOf(branch))
      }
      if (this.get("/target") !== (sink.targetId ?? 0)) {
        this.set("/target", sink.targetId ?? 0)
        this.set("/first", known === undefined ? sent : Math.min(sent, known, this.startOffset() ?? 0))
      }
      const lostFrom = Math.max(Math.min(known ?? 0, branch.until), this.get("/first") ?? 0)
      const keptFrom = Math.min(sent, Math.max(lostFrom, log.shard.startOffset()))
      const lostUntil = Math.min(keptFrom, sent > this.offset ? sent : (this.taken ?? sent))
      if (lostUntil > lostFrom) {
        job.tally.skipped += lostUntil - lostFrom
        job.note(
          `the target has lost offsets ${lostFrom} to ${lostUntil - 1} of ${this.name()}, which no longer has them: they are skipped`
        )
        this.set("/first", keptFrom)
      }
      this.offset = keptFrom
      this.taken = lostUntil
    })
  }

  /** Enters the branch of the position. */
  private enter(isAtBatch: boolean): Effect.Effect<void, Outage> {
    return Effect.gen({ self: this }, function* () {
      const { ranges } = this.sink
      const branch = this.branchAt(this.offset)
      const divergence = this.target && (yield* this.target.compare(branch, this.offset))
      if (divergence !== undefined) {
        this.followForks(0)
        this.savePrivateForks()
        // A connector that was created again with a later start is not owed the records before that start.
        const offset = Math.min(this.offset, Math.max(divergence, this.startOffset() ?? 0))
        this.goBack(offset, `has a new history from offset ${divergence} on`)
        return yield* this.enter(isAtBatch)
      }
      const lastFrom = ranges === undefined ? this.offset : yield* ranges.lastFrom(this.placeOf(branch), this.offset, isAtBatch)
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
    const news = forksAfter(common, this.get("/fork")).filter(({ version }) => version >= sinceVersion)
    const divergence = divergenceOf(news)
    if (news.length > 0)
      this.goBack(Math.min(this.offset, divergence), `has a new history from offset ${divergence} on`, divergence)
    for (const key of ["/checksums", "/shared"] as const) if (divergence < (this.get(key) ?? 0)) this.set(key, divergence)
    this.set("/fork", common.at(-1)?.id)
  }

  private savePrivateForks(): void {
    for (const fork of this.followed.filter(isPrivate)) this.set(`/fork-${fork.id}`, this.forks.includes(fork) ? 1 : undefined)
  }

  /** The records before `divergence` keep their names. */
  private goBack(offset: number, reason: string, divergence = offset): void {
    const first = this.get("/first")
    this.offset = offset
    this.set("", offset)
    if (this.taken !== undefined) this.taken = Math.min(this.taken, offset)
    this.set("/taken", this.taken)
    if (divergence < (this.get("/inherited") ?? 0)) this.set("/inherited", divergence)
    if (first !== undefined) this.set("/first", Math.min(first, offset))
    this.job.note(`${this.name()} ${reason}: the ${this.job.kind} continues from offset ${offset}`)
  }

  private startOffset(): number | undefined {
    return this.job.settings.startOffsets[this.log.topic().topicId]?.[this.log.shard.id.partition]
  }

  private isOnlyTrimmed(): boolean {
    const { retentionBytes, retentionMs } = this.log.topic()
    return this.isOwn && retentionMs === undefined && retentionBytes === undefined
  }

  private placeOf({ forkId, inherited }: Pick<Branch, "forkId" | "inherited">): Partition {
    const { life, shard, topic } = this.log
    if (inherited !== undefined) {
      const run = this.get("/successor") === undefined ? undefined : inherited.run
      return { name: topic().name, logId: inherited.logId, run, partition: shard.id.partition }
    }
    return { name: topic().name, logId: `${life.id}${topic().topicId}${forkId ?? ""}`, partition: shard.id.partition }
  }

  private name(): string {
    return `partition ${this.log.shard.id.partition} of ${this.log.topic().name}`
  }

  private get(key: Key): number | undefined {
    const { positions, shard, topic } = this.log
    return positions.get(topic().topicId, shard.id.partition, this.job.settings.run + key)
  }

  private set(key: Key, value: number | undefined): void {
    const { positions, shard, topic } = this.log
    positions.set(topic().topicId, shard.id.partition, value, this.job.settings.run + key)
  }
}
