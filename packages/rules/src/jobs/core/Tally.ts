/**
 * The counters and last errors of a rule or connector on one node, and their sum over nodes.
 */
import type { JobStatus } from "@effectmq/schemas/admin/Rules"
import type { Permissions } from "@effectmq/security/Authorizer"

const errorsMax = 10
const messageLengthMax = 500
const failingMsMax = 60_000
/** The longest timeout of a webhook. */
const unansweredMsMax = 300_000

/** Of an error that may quote a message. */
export interface Restriction {
  /** What those see who may not read the message. */
  readonly summary: string
  readonly mayRead: (permissions: Permissions) => boolean
}

/** Why a part of a job is retrying. */
export interface Problem {
  readonly message: string
  readonly restriction: Restriction | undefined
  /** When the part began to fail, by the monotonic clock. */
  readonly sinceMs: number
}

type KeptError = JobStatus["errors"][number] & { readonly restriction: Restriction | undefined }

export class Tally {
  received = 0
  filtered = 0
  sent = 0
  failed = 0
  deadLetters = 0
  skipped = 0
  /** One for each partition that is read. */
  readonly lags = new Set<() => number>()
  /** By the part that is retrying. */
  readonly problems = new Map<object, Problem>()
  /** The requests that wait for an answer. */
  readonly requests = new Set<{ readonly sinceMs: number }>()
  awaitedMirror: (() => string | undefined) | undefined
  /** Why the job cannot work although none of its parts is retrying. */
  obstacle: (() => string | undefined) | undefined
  private errors: ReadonlyArray<KeptError> = []

  /** NaN while a partition is not open. */
  get lag(): number {
    return [...this.lags].reduce((sum, lag) => sum + lag(), 0)
  }

  /** Why a part of the job has made no progress for too long. The text quotes no message. */
  stallCause(nowMs: number): string | undefined {
    const obstacle = this.obstacle?.()
    if (obstacle !== undefined) return obstacle
    const problem = [...this.problems.values()].find(({ sinceMs }) => nowMs - sinceMs >= failingMsMax)
    if (problem !== undefined) return (problem.restriction?.summary ?? problem.message).slice(0, messageLengthMax)
    return [...this.requests].some(({ sinceMs }) => nowMs - sinceMs >= unansweredMsMax) ? "the target does not answer" : undefined
  }

  note(given: string, atMs: number, restriction?: Restriction): void {
    const message = given.slice(0, messageLengthMax)
    const count = 1 + (this.errors.find((error) => error.message === message)?.count ?? 0)
    this.errors = [{ atMs, message, count, restriction }, ...this.errors.filter((error) => error.message !== message)].slice(
      0,
      errorsMax
    )
  }

  /** `callerMay` applies a test to the permissions of the user who asks. */
  status(callerMay: (may: Restriction["mayRead"]) => boolean): JobStatus {
    const shown = ({ message, restriction }: Pick<Problem, "message" | "restriction">) =>
      restriction === undefined || callerMay(restriction.mayRead) ? message : restriction.summary
    const errors = this.errors.map((error) => ({ atMs: error.atMs, message: shown(error), count: error.count }))
    const { deadLetters, failed, filtered, received, sent, skipped } = this
    const lag = [...this.lags].reduce((sum, one) => sum + (one() || 0), 0)
    const [problem] = this.problems.values()
    const counts = {
      received,
      filtered,
      sent,
      failed,
      deadLetters,
      skipped,
      lag,
      isLagPartial: Number.isNaN(this.lag) || undefined
    } as const
    return {
      ...counts,
      problem: this.obstacle?.() ?? (problem && shown(problem)),
      waitsForMirror: this.awaitedMirror?.(),
      errors
    }
  }
}

export const sumStatus = (all: ReadonlyArray<JobStatus>, isPartial = false): JobStatus => {
  const sum = (name: keyof Omit<JobStatus, "problem" | "errors" | "waitsForMirror" | "isLagPartial">) =>
    all.reduce((total, one) => total + one[name], 0)
  return {
    received: sum("received"),
    filtered: sum("filtered"),
    sent: sum("sent"),
    failed: sum("failed"),
    deadLetters: sum("deadLetters"),
    skipped: sum("skipped"),
    lag: sum("lag"),
    isLagPartial: isPartial || all.some(({ isLagPartial }) => isLagPartial) || undefined,
    problem: all.find(({ problem }) => problem !== undefined)?.problem,
    waitsForMirror: all.find(({ waitsForMirror }) => waitsForMirror !== undefined)?.waitsForMirror,
    errors: all
      .flatMap(({ errors }) => errors)
      .sort((left, right) => right.atMs - left.atMs)
      .slice(0, errorsMax)
  }
}
