/**
 * The input and the result of the checks of `effectmq doctor`. The checks are pure functions.
 */
import type { ClusterStatus } from "@effectmq/schemas/admin/Cluster"
import type { CompatibilityStatus } from "@effectmq/schemas/admin/Compatibility"
import type { NameSample, NodeDiagnostics } from "@effectmq/schemas/admin/Diagnostics"

/** Between `health` and `compatibility`, these are the sections of the production checklist. */
export const checkNames = [
  "health",
  "limits",
  "disks",
  "replicas",
  "clocks",
  "certificates",
  "listeners",
  "backups",
  "compatibility"
] as const

export type CheckName = (typeof checkNames)[number]

export interface WaitingJob {
  /** Such as `rule alerts`. */
  readonly title: string
  readonly tenant: string
  readonly mirror: string
  readonly lag: number
}

export interface Facts {
  /** The nodes that responded, each once. */
  readonly nodes: ReadonlyArray<NodeDiagnostics>
  /** The second and later processes of those nodes. */
  readonly processes: ReadonlyArray<NodeDiagnostics>
  readonly cluster: ClusterStatus
  readonly compatibility: CompatibilityStatus
  /** The rules and connectors that wait for the end of a mirror. */
  readonly waitingJobs?: ReadonlyArray<WaitingJob>
  /** The clock of this machine just before and just after the nodes read theirs. */
  readonly askedAtMs: number
  readonly answeredAtMs: number
  readonly backupAgeMsMax: number
}

/** `error`: the broker is impaired or open to abuse now. `warning`: a risk in production. */
export type Severity = "warning" | "error"

export interface Finding {
  /** A stable name for scripts. */
  readonly code: string
  readonly severity: Severity
  /** Empty if it concerns the cluster as a whole. */
  readonly nodeIds: ReadonlyArray<number>
  readonly problem: string
  readonly advice: string
}

export interface Check {
  /** What the report says if there is no finding. */
  passed(facts: Facts): string
  /** Further paragraphs after `passed` or the findings. They are information, and not a risk. */
  notes?(facts: Facts): ReadonlyArray<string>
  findings(facts: Facts): ReadonlyArray<Finding>
}

const finding =
  (severity: Severity) =>
  (code: string, nodeId: number | undefined, problem: string, advice: string): Finding => ({
    code,
    severity,
    nodeIds: nodeId === undefined ? [] : [nodeId],
    problem,
    advice
  })

export const warning = finding("warning")
export const error = finding("error")

export const namesText = ({ count, names }: NameSample): string =>
  `${names.join(", ")}${count > names.length ? ` and ${count - names.length} more` : ""}`

const spanUnits = [
  ["day", 86_400_000],
  ["hour", 3_600_000],
  ["minute", 60_000]
] as const

/** A rounded length of time, such as `3 days`. */
export const roughly = (ms: number): string => {
  const [unit, unitMs] = spanUnits.find(([, length]) => ms >= 2 * length) ?? ["second", 1000]
  const count = Math.round(ms / unitMs)
  return `${count} ${unit}${count === 1 ? "" : "s"}`
}
