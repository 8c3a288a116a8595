/**
 * Runs the checks of `effectmq doctor`, adds the active alarms to them, and words the report.
 */
import { adviceFor } from "@effectmq/schemas/admin/alarmAdvice"
import { wrap } from "../output/Output.js"
import { backups, compatibility, health, listeners, replicas } from "./clusterChecks.js"
import { type Check, type CheckName, checkNames, error, type Facts, type Finding, type Severity, warning } from "./Finding.js"
import { certificates, clocks, disks, limits } from "./machineChecks.js"

export interface CheckResult {
  readonly check: CheckName
  readonly status: "ok" | "skipped" | Severity
  /** Only with the status `ok`. */
  readonly summary?: string
  /** Further paragraphs after the summary or the findings. */
  readonly notes?: ReadonlyArray<string> | undefined
  readonly findings: ReadonlyArray<Finding>
}

export interface Report {
  readonly errors: number
  readonly warnings: number
  readonly checks: ReadonlyArray<CheckResult>
}

const checks: Readonly<Record<CheckName, Check>> = {
  health,
  limits,
  disks,
  replicas,
  clocks,
  certificates,
  listeners,
  backups,
  compatibility
}

/** The checks find these conditions themselves, and without the delay of an alarm. */
const redundantAlarms = new Set(["nodes-silent", "nodes-failing", "metadata-no-leader", "replicas-missing"])

const checkOfAlarm = (alarm: string): CheckName =>
  /near-limit$|^memory-/.test(alarm) ? "limits" : /^(storage|object-store)-/.test(alarm) ? "disks" : "health"

const alarmFindings = ({ nodes, processes }: Facts, check: CheckName): ReadonlyArray<Finding> =>
  [...nodes, ...processes].flatMap(({ alarms, nodeId, processOfNodeId }) =>
    alarms
      .filter(({ name }) => !redundantAlarms.has(name) && checkOfAlarm(name) === check)
      .map(({ message, name }) => {
        const report = /-(near-limit|high|slow|cut|set-aside)$/.test(name) ? warning : error
        return report(name, processOfNodeId ?? nodeId, `Alarm ${name}: ${message}.`, adviceFor(name) ?? "See the node's log.")
      })
  )

/** Makes one finding of those that differ only in their node, and puts errors first. */
const merged = (findings: ReadonlyArray<Finding>): ReadonlyArray<Finding> => {
  const byText = new Map<string, Finding>()
  for (const finding of findings) {
    const key = `${finding.problem} ${finding.advice}`
    byText.set(key, { ...finding, nodeIds: [...new Set([...(byText.get(key)?.nodeIds ?? []), ...finding.nodeIds])] })
  }
  return [...byText.values()].sort((left, right) => Number(right.severity === "error") - Number(left.severity === "error"))
}

export const diagnose = (facts: Facts, skipped: ReadonlyArray<CheckName> = []): Report => {
  const results = checkNames.map((check): CheckResult => {
    if (skipped.includes(check)) return { check, status: "skipped", findings: [] }
    const findings = merged([...checks[check].findings(facts), ...alarmFindings(facts, check)])
    const notes = checks[check].notes?.(facts)
    return findings.length === 0
      ? { check, status: "ok", summary: checks[check].passed(facts), notes, findings }
      : { check, status: findings[0].severity, notes, findings }
  })
  const count = (severity: Severity) =>
    results.flatMap(({ findings }) => findings).filter((one) => one.severity === severity).length
  return { errors: count("error"), warnings: count("warning"), checks: results }
}

export const totalsText = ({ errors, warnings }: Report): string =>
  `${errors} ${errors === 1 ? "error" : "errors"} and ${warnings} ${warnings === 1 ? "warning" : "warnings"}`

const textWidth = 86

const rows = (status: CheckResult["status"], check: CheckName, ...paragraphs: ReadonlyArray<string>): ReadonlyArray<string> => {
  const head = `${status.padEnd(9)}${check.padEnd(14)}`
  const lines = paragraphs.flatMap((text) => wrap(text, textWidth))
  return lines.map((line, at) => `${at === 0 ? head : " ".repeat(head.length)}${line}`.trimEnd())
}

export const reportText = (report: Report): string =>
  report.checks
    .flatMap(({ check, findings, notes = [], status, summary = "" }) =>
      findings.length === 0
        ? rows(status, check, summary, ...notes)
        : findings.flatMap(({ advice, nodeIds, problem, severity }, index) => {
            const where = nodeIds.length === 0 ? "" : `${nodeIds.length === 1 ? "Node" : "Nodes"} ${nodeIds.join(", ")}: `
            return rows(severity, check, `${where}${problem}`, `Fix: ${advice}`, ...(index === findings.length - 1 ? notes : []))
          })
    )
    .join("\n")
