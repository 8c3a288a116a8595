/**
 * The checks of each node's machine: open files, memory, disk, clock and certificates.
 */
import type { NodeDiagnostics } from "@effectmq/schemas/admin/Diagnostics"
import { formatSize } from "@effectmq/schemas/config/Units"
import { connectionsPossible, openFilesNeeded } from "@effectmq/server/settings/ConnectionRoom"
import { type Check, error, type Facts, type Finding, namesText, roughly, warning } from "./Finding.js"

const budgetBytesMin = 256 * 2 ** 20

const memoryFindings = ({ memory, nodeId }: NodeDiagnostics): ReadonlyArray<Finding> => {
  if (memory === undefined || memory.budgetBytes >= budgetBytesMin) return []
  const problem = `The process has a memory budget of ${formatSize(memory.budgetBytes)}, but needs at least ${formatSize(budgetBytesMin)}.`
  const advice = "Raise the container's memory limit or node.memoryBytes, or start fewer processes."
  return [(memory.usedBytes > 0.6 * memory.budgetBytes ? error : warning)("memory-low", nodeId, problem, advice)]
}

export const limits: Check = {
  passed: () => "The limit of open files covers limits.connectionsMax, and no limit is nearly reached.",
  findings: ({ nodes }) =>
    nodes
      .flatMap(({ nodeId, openFilesMax, settings }) => {
        const [wanted, possible] = [settings["limits.connectionsMax"], connectionsPossible(openFilesMax)]
        if (wanted <= possible) return []
        return warning(
          "open-files-low",
          nodeId,
          `The limit of ${openFilesMax} open files allows only ${possible} connections, but limits.connectionsMax is ${wanted}.`,
          `Raise the limit to ${openFilesNeeded(wanted)} (ulimit -n, or LimitNOFILE with systemd) and restart the node, or lower limits.connectionsMax.`
        )
      })
      .concat(nodes.flatMap(memoryFindings))
}

const freeShareLow = 0.15
const freeShareCritical = 0.05
const freeBytesCritical = 256 * 2 ** 20

const spaceFindings = ({ dataDir, disk, nodeId }: NodeDiagnostics): ReadonlyArray<Finding> => {
  if (disk === undefined) {
    const advice = "Check that the directory exists and that the broker's user can read it."
    return [warning("disk-unknown", nodeId, `The free space of ${dataDir} cannot be determined.`, advice)]
  }
  const found: Array<Finding> = []
  if (disk.isInMemory) {
    const problem = `The data directory ${dataDir} is on a file system in memory, so a reboot deletes all data.`
    found.push(error("disk-in-memory", nodeId, problem, "Stop the node, move the directory to a disk, and set data.dir."))
  }
  const freeShare = disk.freeBytes / Math.max(1, disk.freeBytes + disk.usedBytes)
  const isCritical = freeShare < freeShareCritical || disk.freeBytes < freeBytesCritical
  if (isCritical || freeShare < freeShareLow) {
    found.push(
      (isCritical ? error : warning)(
        "disk-space-low",
        nodeId,
        `Only ${formatSize(disk.freeBytes)} (${Math.floor(100 * freeShare)}%) is free on the disk of ${dataDir}.`,
        "Enlarge the disk, or shorten the retention of large topics with effectmq topic alter. A node with a full disk refuses writes."
      )
    )
  }
  return found
}

const durabilityFindings = ({ nodeId, settings }: NodeDiagnostics): ReadonlyArray<Finding> => [
  ...(["storage.engine", "kafka.topic.engine", "mqtt.log.engine"] as const)
    .filter((key) => settings[key] === "memory")
    .map((key) =>
      warning("engine-in-memory", nodeId, `${key} is memory, so a restart loses these messages.`, `Set ${key} to file.`)
    ),
  ...(["mqtt.log.durability", "amqp.queues.durability"] as const)
    .filter((key) => settings[key] !== "fsync")
    .map((key) =>
      warning(
        "durability-relaxed",
        nodeId,
        `${key} is ${settings[key]}, so a power failure can lose acknowledged messages.`,
        `Set ${key} to fsync, unless you accept that loss.`
      )
    )
]

const scrubFindings = ({ nodeId, settings }: NodeDiagnostics): ReadonlyArray<Finding> => {
  if (settings["storage.scrub.bytesPerSecond"] > 0) return []
  const problem = "The background scrub is off, so damaged files are found only when a client reads them."
  return [warning("scrub-off", nodeId, problem, "Set storage.scrub.bytesPerSecond to 2MiB or more.")]
}

const retentionFindings = ({ topicsWithoutRetention: topics }: NodeDiagnostics): ReadonlyArray<Finding> => {
  if (topics.count === 0) return []
  const problem = `These topics have no retention limit and can fill the disk: ${namesText(topics)}.`
  return [
    warning("no-retention", undefined, problem, "Set a limit, for example with effectmq topic alter NAME --retention-ms 7d.")
  ]
}

export const disks: Check = {
  passed: ({ nodes }) =>
    `At least ${formatSize(Math.min(...nodes.map(({ disk }) => disk?.freeBytes ?? 0)))} is free for each data directory.`,
  findings: ({ nodes }) =>
    nodes.flatMap((node) => [spaceFindings, durabilityFindings, scrubFindings, retentionFindings].flatMap((check) => check(node)))
}

const skewMsMax = 1000
const skewMsCritical = 30_000
const clockAdvice = "Synchronize the clocks with NTP. The expiry of messages, sessions, bans and certificates depends on them."

/** The nodes read their clocks at unknown moments of the request, so its duration is subtracted: a slow answer is not skew. */
const clockFindings = ({ answeredAtMs, askedAtMs, nodes }: Facts): ReadonlyArray<Finding> => {
  const inOrder = nodes.toSorted((left, right) => left.nowMs - right.nowMs)
  const [earliest, latest] = [inOrder[0], inOrder[inOrder.length - 1]]
  const skewMs = latest.nowMs - earliest.nowMs - (answeredAtMs - askedAtMs)
  if (skewMs > skewMsMax) {
    const problem = `The clock of node ${latest.nodeId} is ${roughly(skewMs)} ahead of the clock of node ${earliest.nodeId}.`
    return [(skewMs > skewMsCritical ? error : warning)("clock-skew", undefined, problem, clockAdvice)]
  }
  const [aheadMs, behindMs] = [earliest.nowMs - answeredAtMs, askedAtMs - latest.nowMs]
  if (Math.max(aheadMs, behindMs) <= skewMsMax) return []
  const offset = aheadMs > 0 ? `${roughly(aheadMs)} ahead of` : `${roughly(behindMs)} behind`
  return [warning("clock-offset", undefined, `The broker's clock is ${offset} the clock of this machine.`, clockAdvice)]
}

export const clocks: Check = {
  passed: () => "No clock differs measurably from the others or from the clock of this machine.",
  findings: clockFindings
}

const renewalMs = 30 * 86_400_000

/** Lists often last only a week, so the warning comes much later than for a certificate. */
const listRenewalMs = 86_400_000

const listFindings = ({ nodeId, nowMs, revocationLists = [] }: NodeDiagnostics) =>
  revocationLists.flatMap(({ expiresAtMs = Number.POSITIVE_INFINITY, file, problems, setting }) => {
    const advice = "Put a current revocation list of every authority, including the root, into the file."
    const findings = problems.map((problem) =>
      error(
        "revocation-list-faulty",
        nodeId,
        `Good client certificates are refused, because ${problem}: ${file} (${setting}).`,
        advice
      )
    )
    if (expiresAtMs - nowMs > listRenewalMs) return findings
    const text = `A revocation list in ${file} (${setting}) expires in ${roughly(expiresAtMs - nowMs)}. Its authority's clients are refused from then on.`
    return [...findings, warning("revocation-list-expiring", nodeId, text, advice)]
  })

export const certificates: Check = {
  passed: ({ nodes }) => {
    const remainingMs = nodes.flatMap((node) => node.certificates.map(({ expiresAtMs }) => (expiresAtMs ?? 0) - node.nowMs))
    return remainingMs.length === 0
      ? "No certificates are configured."
      : `The next certificate expires in ${roughly(Math.min(...remainingMs))}.`
  },
  findings: ({ nodes }) => [
    ...nodes.flatMap(listFindings),
    ...nodes.flatMap(({ certificates, nodeId, nowMs }) =>
      certificates.flatMap(({ expiresAtMs, file, setting }) => {
        if (expiresAtMs === null) {
          const advice = "Restore the file and let the broker's user read it. The node cannot restart without it."
          return error("certificate-unreadable", nodeId, `No certificate can be read from ${file} (${setting}).`, advice)
        }
        if (expiresAtMs - nowMs > renewalMs) return []
        const subject = `A certificate in ${file} (${setting})`
        const advice = "Renew the certificate and replace the file."
        if (expiresAtMs > nowMs) {
          return warning("certificate-expiring", nodeId, `${subject} expires in ${roughly(expiresAtMs - nowMs)}.`, advice)
        }
        // A bundle of CAs can contain an expired one that is no longer used.
        const report = setting.endsWith("caFile") ? warning : error
        return report("certificate-expired", nodeId, `${subject} expired ${roughly(nowMs - expiresAtMs)} ago.`, advice)
      })
    )
  ]
}
