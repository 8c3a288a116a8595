/**
 * The answers of an HTTP service about rights, on one node. Clients that need the same request share its answer.
 *
 * | age of an answer | a check that uses it |
 * | --- | --- |
 * | below `cacheMs` | does not wait |
 * | below twice that | does not wait, and has it refreshed in the background |
 * | older | waits for a new answer, unless a refresh is under way, the service is down, or the check has just waited with this answer |
 *
 * Subscriptions and consumers are not checked for each message. So twice in each `cacheMs`, the protocols are asked to check their clients again,
 * which refreshes these answers. An answer that has changed is reported at once.
 */
import { Cache } from "@effectmq/runtime/caches/Cache"
import { FairQueue, type Requester } from "@effectmq/runtime/scheduler/FairQueue"
import { Listeners } from "../../core/Listeners.js"
import type { Verdict } from "../core/LoginRules.js"
import type { HttpRequest } from "../core/RequestTemplate.js"
import type { RightsChange } from "../../core/RightsChange.js"
import { causeText } from "../RemoteLogins.js"
import { ServiceDown } from "./HttpService.js"

export class Question {
  /** Undefined until the service has answered. */
  verdict: Verdict | undefined = undefined
  /** When the answered request was sent. */
  askedAtMs = 0
  failedAtMs = Number.NEGATIVE_INFINITY
  /** Until then, a check that has waited for the service can be repeated with this answer, however long the wait was. */
  heldUntilMs = 0
  asking: Promise<boolean> | undefined = undefined
  isRefreshing = false
  /** The clients that wait for `asking`. */
  waiterCount = 0
  /** Set while the request waits for its turn. */
  leaveQueue: (() => void) | undefined = undefined

  constructor(
    readonly request: HttpRequest,
    readonly sizeBytes: number,
    readonly owner: { readonly tenant: string; readonly user: string }
  ) {}
}

export interface Asked {
  readonly answered: Promise<boolean>
  /** Call it at most once. A request that has not been sent yet is dropped when its last client withdraws. */
  withdraw(): void
}

export interface AskedRightsOptions {
  readonly cacheMs: number
  readonly concurrencyMax: number
  readonly waitingMax: number
  /** The monotonic clock. */
  nowMs(): number
  ask(request: HttpRequest): Promise<Verdict>
  warn(problem: string): void
}

const sharedBytesMax = 32 * 1024 * 1024
const refreshersMax = 4
const graceMsMin = 5000
/** A question that has failed is not asked again for this time. */
export const failurePauseMs = 1000
const warnEveryMs = 10_000
const tooManyWaiting = "too many requests are waiting for it: see auth.waitingLoginsMax"

export class AskedRights {
  readonly listeners = new Listeners<RightsChange>()
  /** Each client also keeps the questions that it uses, so other clients cannot evict those. */
  private readonly questionsByKey = new Cache<string, Question>({ bytesMax: sharedBytesMax })
  private readonly queue: FairQueue<undefined>
  private readonly toRefresh = new Set<Question>()
  private refresherCount = 0
  private readonly activeTenants = new Set<string>()
  private isFailing = false
  private warnedAtMs = Number.NEGATIVE_INFINITY

  constructor(readonly options: AskedRightsOptions) {
    const waiting = { max: options.waitingMax, refusal: () => undefined }
    this.queue = new FairQueue({ runningMax: options.concurrencyMax, waiting })
  }

  questionOf(request: HttpRequest, owner: Question["owner"]): Question {
    const key = JSON.stringify([owner, request])
    const known = this.questionsByKey.get(key)
    if (known !== undefined) return known
    const question = new Question(request, 4 * key.length, owner)
    this.questionsByKey.set(key, question, question.sizeBytes)
    return question
  }

  /** Returns undefined if the service must be asked first. With `acceptsOld`, any earlier answer will do. */
  verdictOf(question: Question, acceptsOld: boolean): Verdict | undefined {
    const { cacheMs, nowMs } = this.options
    this.activeTenants.add(question.owner.tenant)
    const atMs = nowMs()
    const ageMs = atMs - question.askedAtMs
    if (question.verdict === undefined || ageMs < cacheMs || question.isRefreshing) return question.verdict
    if (atMs - question.failedAtMs < failurePauseMs) return question.verdict
    const isExpired = ageMs >= cacheMs + Math.max(cacheMs, graceMsMin) && atMs >= question.heldUntilMs
    if (isExpired && !acceptsOld && !this.isFailing) return undefined
    question.isRefreshing = true
    this.toRefresh.add(question)
    if (this.refresherCount < refreshersMax) void this.refresh()
    return question.verdict
  }

  /** Resolves to whether the question has a verdict now, which is an earlier one if the service has failed. */
  ask(question: Question, requester: Requester): Asked {
    const answered = this.once(question, () => this.sendInTurn(question, requester))
    question.waiterCount++
    const withdraw = (): void => {
      if (question.asking !== answered || --question.waiterCount > 0) return
      question.leaveQueue?.()
    }
    return { answered, withdraw }
  }

  /** Must be called twice in each `cacheMs`. */
  tick(): void {
    const tenants = [...this.activeTenants]
    this.activeTenants.clear()
    for (const tenant of tenants) this.listeners.tell({ tenant })
  }

  close(): void {
    this.toRefresh.clear()
    this.questionsByKey.clear()
  }

  private once(question: Question, send: () => Promise<void>): Promise<boolean> {
    if (question.asking !== undefined) return question.asking
    const asking: Promise<boolean> = send().then(() => {
      if (question.asking === asking) question.asking = undefined
      return question.verdict !== undefined
    })
    question.waiterCount = 0
    question.asking = asking
    return asking
  }

  private sendInTurn(question: Question, requester: Requester): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        leave()
        resolve()
      }
      question.leaveQueue = () => {
        // A client that asks in this same turn must begin a new request.
        question.asking = question.leaveQueue = undefined
        end()
      }
      const leave = this.queue.enter(requester, (isAdmitted) => {
        question.leaveQueue = undefined
        if (isAdmitted) void this.send(question).finally(end)
        else resolve(this.failed(question, new Error(tooManyWaiting)))
      })
    })
  }

  private async refresh(): Promise<void> {
    this.refresherCount++
    for (const question of this.toRefresh) {
      this.toRefresh.delete(question)
      await this.once(question, () => this.send(question))
      question.isRefreshing = false
    }
    this.refresherCount--
  }

  private async send(question: Question): Promise<void> {
    const [before, askedAtMs] = [question.verdict, this.options.nowMs()]
    try {
      question.verdict = await this.options.ask(question.request)
    } catch (error) {
      return this.failed(question, error)
    }
    question.askedAtMs = askedAtMs
    this.isFailing = false
    if (before !== undefined && before !== question.verdict) this.listeners.tell(question.owner)
  }

  private failed(question: Question, error: unknown): void {
    const nowMs = this.options.nowMs()
    question.failedAtMs = nowMs
    // The failure of a single request says nothing about others, and a client can provoke it.
    if (error instanceof ServiceDown) this.isFailing = true
    if (nowMs - this.warnedAtMs < warnEveryMs) return
    this.warnedAtMs = nowMs
    this.options.warn(causeText(error))
  }
}
