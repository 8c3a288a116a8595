/**
 * Joins `GET /backlog` with the backlogs of rules, connectors and mirrors, which their own lists report.
 */
import type { BacklogEntry } from "./Backlog.js"
import { isLagKnown } from "./isLagKnown.js"
import type { MirrorView } from "./Mirrors.js"
import type { JobStatus } from "./Rules.js"

export interface AnyBacklog {
  readonly kind: BacklogEntry["kind"] | "rule" | "connector" | "mirror"
  readonly name: string
  readonly messages: number
  /** There may be more messages. */
  readonly isPartial?: true | undefined
}

type Jobs = ReadonlyArray<{ readonly name: string; readonly status: Pick<JobStatus, "isLagPartial" | "lag"> }>

interface Lists {
  readonly backlog: ReadonlyArray<BacklogEntry> | undefined
  readonly rules: Jobs | undefined
  readonly connectors: Jobs | undefined
  readonly mirrors: ReadonlyArray<MirrorView> | undefined
}

const ofJobs = (kind: "rule" | "connector", jobs: Jobs): ReadonlyArray<AnyBacklog> =>
  jobs.map(({ name, status }) => ({ kind, name, messages: status.lag, isPartial: status.isLagPartial || undefined }))

const ofMirror = ({ name, problems, topics }: MirrorView): AnyBacklog => ({
  kind: "mirror",
  name,
  messages: topics.reduce((sum, { lag }) => sum + lag, 0),
  isPartial: problems.length > 0 || !topics.every(isLagKnown) || undefined
})

/** The largest come first. A backlog of unknown size is listed too. */
export const largestBacklogs = ({ backlog = [], connectors = [], mirrors = [], rules = [] }: Lists, limit: number) => {
  const all: ReadonlyArray<AnyBacklog> = [
    ...backlog,
    ...ofJobs("rule", rules),
    ...ofJobs("connector", connectors),
    ...mirrors.filter(({ state }) => state === "copying").map(ofMirror)
  ]
  return all
    .filter(({ isPartial, messages }) => messages > 0 || isPartial)
    .toSorted((left, right) => right.messages - left.messages)
    .slice(0, limit)
}
