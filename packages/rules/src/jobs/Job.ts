/**
 * What a running rule and a running connector share: who they publish as, their counters, their log lines and their dead letters.
 */
import { backoffMs } from "@effectmq/runtime/clock/Backoff"
import type {
  BrokerPublisherService,
  Content,
  Destination,
  PublishDone,
  PublishFailure,
  Sender
} from "@effectmq/messaging/publisher/BrokerPublisher"
import { mayReadTopic } from "@effectmq/messaging/topics/TopicRights"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { ownDeadLetterTopicOf, ownTopicOf } from "@effectmq/schemas/metadata/Connector"
import type { RuleAction } from "@effectmq/schemas/metadata/Rule"
import type { JobPosition } from "@effectmq/schemas/metadata/SourceJob"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import { Actor } from "@effectmq/security/login/Actor"
import { mayUseName, type Permissions } from "@effectmq/security/Authorizer"
import type { RightsPorts } from "@effectmq/security/login/Rights"
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import { type Chain, newChain } from "../core/Chain.js"
import type { SourceLayout } from "../definitions/core/copyMarks.js"
import type { Environment } from "../core/Frame.js"
import type { Tally } from "./core/Tally.js"
import { verifiedChain } from "./chains.js"
import { deadLetterParts } from "./deadLetterParts.js"
import { type DeadLetterTopic, ownDeadLettersOfRule } from "./deadLetterTopics.js"
import { type Letter, Outage } from "../Connector.js"
import type { JobKind, Tallies } from "./Tallies.js"

export interface JobHost {
  readonly budget: Budget
  readonly metadata: MetadataService
  readonly nodeSettings: Settings
  readonly publisher: BrokerPublisherService
  readonly rights: RightsPorts
  readonly run: (effect: Effect.Effect<void>) => void
  readonly tallies: Tallies
  /** Includes the changes since the node started. */
  currentSettings(): Settings
  environmentOf(tenant: string): Environment
  /** Unless it exists. With `owner`, it is marked as the own topic of the job with that name. */
  createTopic(tenant: string, name: string, owner: string | undefined, mqttFilter?: string): Promise<void>
  /** See `adaptCopy` in admin/topics. */
  adaptCopy(copy: Topic, source: SourceLayout): Promise<string | undefined>
}

export interface JobSettings {
  readonly run: string
  readonly startOffsets: Readonly<Record<string, ReadonlyArray<number>>>
  /** The version of the metadata that last changed its definition. */
  readonly revision?: number | undefined
  /** It is equal for the same job at another site. */
  readonly sharedId?: string | undefined
  /** Identifies the inbound part of a connector across sites. */
  readonly inboundId?: string | undefined
  /** Only a rule has actions. */
  readonly actions?: ReadonlyArray<RuleAction> | undefined
  readonly user?: string | undefined
  /** It is absent for a rule that uses its own topic. */
  readonly deadLetterTopic?: string | undefined
  readonly isPaused?: boolean | undefined
}

const warningEveryMs = 10_000

export const pauseMs = (failures: number): number =>
  backoffMs({ firstMs: 100, maxMs: 30_000, jitter: [0.75, 1] }, failures, Math.random())

/** The reason for an invalid message comes from a schema or an interceptor, and can quote the message. */
const outageOfFailure = (summary: string, { code, reason }: PublishFailure): Outage =>
  code === "invalid"
    ? new Outage(`${summary}: its topic refuses it`, 0, `${summary}: ${reason}`)
    : new Outage(`${summary}: ${reason}`)

/** What the reports for a mirror need of a `ReaderPosition`. */
interface ReportedPosition {
  readonly trim: { noteMirror(): void }
  readonly historyId: number | undefined
  report(): JobPosition
  reportDeadLetters(): JobPosition
}

export class Job {
  readonly sender: Sender
  readonly tally: Tally
  readonly environment: Environment
  /** Where it is in the partitions that this node reads, by `<topic id>/<partition>`. */
  readonly positionsByPartition = new Map<string, ReportedPosition>()
  /** Each returns the positions in the remote Kafka partitions that one shard group of this node copies. */
  readonly remotePositions = new Set<() => Iterable<readonly [partition: number, position: JobPosition]>>()
  /** Its definition has changed or is gone. */
  isStopped = false
  /** Undefined for a job without a user, which has all rights in its tenant. */
  private readonly actor: Actor | undefined
  /** The dead letters of one batch wait for the same creation of their topic. */
  private readonly creationsByTopic = new Map<string, Promise<void>>()
  private warnedAtMs = Number.NEGATIVE_INFINITY
  /** The target has asked for no requests before this time of the monotonic clock. */
  private targetPausedUntilMs = 0

  constructor(
    readonly host: JobHost,
    readonly kind: JobKind,
    readonly tenant: string,
    readonly name: string,
    readonly settings: JobSettings,
    /** Whether a user may read all that the job reads, and so the errors that can quote its messages. */
    private readonly mayReadSources: (permissions: Permissions) => boolean
  ) {
    const { user } = settings
    const clientId = `$${kind}/${name}`
    const subject = { principal: { tenant, user, superuser: false }, clientId, address: "" }
    this.actor = user === undefined ? undefined : new Actor(host.rights, subject)
    this.sender = { tenant, clientId, user, permissions: this.actor?.permissions }
    this.tally = host.tallies.of(kind, tenant, name)
    this.environment = host.environmentOf(tenant)
  }

  /** Why its user may not read this now. */
  refusalToRead(what: string, may: (permissions: Permissions) => boolean): string | undefined {
    const { permissions, user } = this.sender
    if (permissions === undefined) return undefined
    return this.actor?.refusal(agreedNowMs()) ?? (may(permissions) ? undefined : `user ${user} may not read ${what}`)
  }

  /** A connector needs no right to what rules have given it. */
  refusalOfTopic(topic: Topic): string | undefined {
    const isOwn = this.kind === "connector" && topic.name === ownTopicOf(this.name) && topic.mqttFilter === undefined
    return this.refusalToRead(`the topic ${topic.name}`, (permissions) => isOwn || mayReadTopic(permissions, topic))
  }

  refusalOfQueue(queue: string): string | undefined {
    return this.refusalToRead(`the queue ${queue}`, (permissions) => mayUseName(permissions, "subscribe", queue))
  }

  mayDeclare(queue: string): boolean {
    const { actor } = this
    return actor === undefined || (actor.loss(agreedNowMs()) === undefined && mayUseName(actor.permissions, "configure", queue))
  }

  chainOf(header: string | undefined, payload: Buffer | undefined): Chain {
    return verifiedChain(this.host.metadata.image(), this.tenant, header, payload)?.chain ?? newChain(header)
  }

  /** Keeps an error, and logs one every few seconds. */
  note(error: string): void {
    this.tally.note(error, Date.now())
    this.warn(error)
  }

  /** For an error that may quote a message. The log, and users who may not read the job's sources, get only the summary. */
  noteAboutMessage(error: string, summary: string): void {
    this.tally.note(error, Date.now(), { summary, mayRead: this.mayReadSources })
    this.warn(summary)
  }

  noteOutage({ detail, message }: Outage): void {
    if (detail === undefined) this.note(message)
    else this.noteAboutMessage(detail, message)
  }

  /** Shows the outage in the job's status until `part` is deleted from the tally's problems. */
  noteProblem(part: object, outage: Outage, sinceMs: number): void {
    const { detail, message } = outage
    if (this.host.publisher.isStarted) this.noteOutage(outage)
    const restriction = detail === undefined ? undefined : { summary: message, mayRead: this.mayReadSources }
    this.tally.problems.set(part, { message: detail ?? message, restriction, sinceMs })
  }

  pauseTarget(ms: number): void {
    this.targetPausedUntilMs = Math.max(this.targetPausedUntilMs, performance.now() + ms)
  }

  get isTargetPaused(): boolean {
    return this.targetPausedUntilMs > performance.now()
  }

  /** Waits for the end of the pauses that the target has asked for, in an answer for any partition. */
  awaitTarget(): Effect.Effect<void> {
    return Effect.suspend(() => {
      const ms = this.targetPausedUntilMs - performance.now()
      return ms > 0 ? Effect.andThen(Effect.sleep(Math.ceil(ms)), this.awaitTarget()) : Effect.void
    })
  }

  /** Lets the tally notice a request that never ends. */
  watched<A, E>(request: Effect.Effect<A, E>): Effect.Effect<A, E> {
    return Effect.suspend(() => {
      const entry = { sinceMs: performance.now() }
      this.tally.requests.add(entry)
      return Effect.ensuring(
        request,
        Effect.sync(() => this.tally.requests.delete(entry))
      )
    })
  }

  private warn(error: string): void {
    const nowMs = Date.now()
    if (Math.abs(nowMs - this.warnedAtMs) < warningEveryMs) return
    this.warnedAtMs = nowMs
    const { kind, name, tenant } = this
    this.host.run(Effect.annotateLogs(Effect.logWarning(`a ${kind} has an error`), { tenant, name, error: error.slice(0, 500) }))
  }

  publish(destination: Destination, content: Content, sender = this.sender): Promise<PublishFailure | undefined> {
    return new Promise((resolve) => this.submit(destination, content, sender, resolve))
  }

  /** `publish` without a promise. If the job's user has lost its login, `done` is called at once. */
  submit(destination: Destination, content: Content, sender: Sender, done: PublishDone): void {
    const reason = sender.user === undefined ? undefined : this.actor?.refusal(agreedNowMs())
    if (reason === undefined) this.host.publisher.publish(sender, destination, content, done)
    else done({ code: "unavailable", reason })
  }

  get ownDeadLetters(): DeadLetterTopic {
    const { host, kind, name, tenant } = this
    return kind === "rule"
      ? ownDeadLettersOfRule(host.metadata.image(), tenant, name)
      : { name: ownDeadLetterTopicOf(name), isOwn: true }
  }

  get deadLetters(): DeadLetterTopic {
    const { deadLetterTopic: name } = this.settings
    if (name === undefined) return this.ownDeadLetters
    return { name, isOwn: this.kind === "connector" && name === ownDeadLetterTopicOf(this.name) }
  }

  /**
   * Counts a message that is given up, and stores it as a dead letter. That passes rights and interceptors as any output does.
   * Rejects with an `Outage`, so a message whose dead letter is refused stays where it is.
   */
  async reject(
    { headers, key, value }: Letter,
    source: string,
    reason: string,
    summary = "the destination rejected a message",
    sourceId?: string,
    topic = this.deadLetters
  ): Promise<void> {
    const { clientId, tenant } = this.sender
    this.noteAboutMessage(reason, summary)
    await this.create(topic)
    const why = Object.entries({ by: `${this.kind} ${this.name}`, source, reason: reason.slice(0, 1000) })
    const all = [...headers, ...why.map(([name, value]) => ({ name: `dead-letter-${name}`, value }))]
    const parts = deadLetterParts({ payload: value, headers: all, isDurable: true, sourceId })
    const sender: Sender = { ...(topic.isOwn ? { tenant, clientId } : this.sender), cause: "dead-letter" }
    // Without a key, the parts would be spread over the partitions.
    const partition = parts.length > 1 && key === undefined ? 0 : undefined
    for (const part of parts) {
      const failure = await this.publish({ to: "topic", topic: topic.name, key, partition }, part, sender)
      if (failure !== undefined) throw outageOfFailure("a dead letter cannot be stored", failure)
    }
    this.tally.deadLetters++
    this.tally.failed++
  }

  private create({ isOwn, name }: DeadLetterTopic): Promise<void> {
    return this.creationsByTopic.getOrInsertComputed(name, () =>
      this.host.createTopic(this.tenant, name, isOwn ? this.name : undefined).finally(() => this.creationsByTopic.delete(name))
    )
  }

  /**
   * Runs the effect until it succeeds, with growing pauses. The effect calls `working` once it is connected, which ends the outage if it
   * lasts. It calls `advanced` when it has made progress, which ends the outage at once.
   */
  retried<A, R>(effect: (working: () => void, advanced: () => void) => Effect.Effect<A, Outage, R>): Effect.Effect<A, never, R> {
    return Effect.suspend(() => {
      let failures = 0
      let failingSinceMs = 0
      let workingSinceMs = Number.POSITIVE_INFINITY
      const working = () => {
        workingSinceMs = Math.min(workingSinceMs, performance.now())
        this.tally.problems.delete(working)
      }
      const advanced = () => {
        failures = 0
        working()
      }
      const pause = (outage: Outage) => {
        // A link that breaks as soon as it is up is one outage.
        if (performance.now() - workingSinceMs > 5000) failures = 0
        if (failures === 0) failingSinceMs = performance.now()
        workingSinceMs = Number.POSITIVE_INFINITY
        this.noteProblem(working, outage, failingSinceMs)
        return Effect.sleep(Math.max(outage.pauseMs, pauseMs(failures++)))
      }
      return Effect.suspend(() => effect(working, advanced)).pipe(
        Effect.catchDefect((defect) => Effect.fail(new Outage(String(defect)))),
        Effect.tapError(pause),
        Effect.eventually,
        Effect.ensuring(Effect.sync(working))
      )
    })
  }
}
