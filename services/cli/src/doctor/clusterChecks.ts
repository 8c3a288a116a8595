/**
 * The checks of the cluster as a whole: health, replicas, listeners, backups and the compatibility level.
 */
import type { NodeDiagnostics } from "@effectmq/schemas/admin/Diagnostics"
import type { GroupStatus } from "@effectmq/schemas/admin/ShardGroups"
import type { NodeFailure } from "@effectmq/schemas/metadata/NodeAdmission"
import { changeText, levelText, noteText } from "../output/compatibilityText.js"
import { type Check, error, type Facts, type Finding, namesText, roughly, warning } from "./Finding.js"

const uncheckedNodes = ({ cluster, nodes, processes }: Facts): ReadonlyArray<Finding> => {
  const checked = new Set([...nodes, ...processes].map(({ nodeId }) => nodeId))
  return cluster.nodes
    .filter(({ nodeId, probation }) => !checked.has(nodeId) && probation?.cause !== "links")
    .map(({ nodeId, report, version }) =>
      report === undefined
        ? error(
            "node-down",
            nodeId,
            "The node does not respond.",
            "Start the node or fix the network. If the node is lost, use effectmq cluster replace or effectmq cluster remove."
          )
        : warning(
            "node-unchecked",
            nodeId,
            `The node (release ${version || "unknown"}) runs but reported no diagnostics, so it was not checked.`,
            "See effectmq cluster status and the node's log."
          )
    )
}

const adviceByCause: Readonly<Record<NodeFailure["cause"], string>> = {
  silence: "Check the node's log, its network and its processor time.",
  commits: "Check the node's disk, its processor time and the latency of its links.",
  links: "Check the MTU and the packet loss on these links, for example with ping -M do -s 1472."
}

const failingNodes = ({ cluster }: Facts): ReadonlyArray<Finding> =>
  cluster.nodes.flatMap(({ fenced, nodeId, probation }) => {
    if (probation === undefined) return []
    const problem = `The node ${fenced ? "is fenced" : "gets no shard groups for now"}, because ${probation.reason}.`
    const advice = `${adviceByCause[probation.cause]} It gets its shard groups back by itself once it has worked for a while.`
    return [(fenced ? error : warning)("node-failing", nodeId, problem, advice)]
  })

export const health: Check = {
  passed: ({ nodes }) =>
    `${nodes.length === 1 ? "The node responds" : `All ${nodes.length} nodes respond`} and no alarm about health is active.`,
  notes: ({ waitingJobs = [] }) =>
    waitingJobs.length === 0
      ? []
      : [
          "These jobs wait, because the source of their mirror has them too. To run one at both sites, give it another name here:",
          ...waitingJobs.map(
            ({ lag, mirror, tenant, title }) => `- ${title} of tenant ${tenant}: mirror ${mirror}, ${lag} offsets unread`
          )
        ],
  findings: (facts) => {
    const { cluster, nodes, processes } = facts
    const found = [...failingNodes(facts), ...uncheckedNodes(facts)]
    if (cluster.stale) {
      const advice = "Start a majority of the voters. If they are lost, see effectmq cluster recover --help."
      found.push(error("no-quorum", undefined, "The cluster has no quorum, so this report may be incomplete.", advice))
    }
    for (const { fault, nodeId } of [...nodes, ...processes]) {
      if (fault !== undefined) found.push(error("node-fault", nodeId, `The node is not ready: ${fault}.`, "See the node's log."))
    }
    const versions = [...new Set(cluster.nodes.map(({ version }) => version).filter((version) => version !== ""))]
    if (versions.length > 1) {
      const problem = `The nodes run different releases: ${versions.join(", ")}.`
      found.push(warning("mixed-releases", undefined, problem, "Finish the rolling upgrade."))
    }
    return found
  }
}

const groupsNamedMax = 10

const groupList = (groups: ReadonlyArray<GroupStatus>): string =>
  namesText({ count: groups.length, names: groups.slice(0, groupsNamedMax).map(({ groupId }) => String(groupId)) })

/** Only a node that does not respond may need a start. */
const replicaAdvice = ({ cluster }: Facts, groups: ReadonlyArray<GroupStatus>): string => {
  const lagging = cluster.nodes.filter(({ nodeId }) =>
    groups.some(({ inSync, replicas }) => replicas.includes(nodeId) && !inSync.includes(nodeId))
  )
  const down = lagging.filter(({ probation, report }) => report === undefined && probation?.cause !== "links")
  const running = lagging.filter((node) => !down.includes(node))
  const idsOf = (nodes: typeof lagging) => nodes.map(({ nodeId }) => nodeId).join(", ")
  return [
    ...(down.length > 0 ? [`Start these nodes or fix their network: ${idsOf(down)}.`] : []),
    ...(running.length > 0
      ? [`These nodes run but are behind: ${idsOf(running)}. If that lasts, check their links and disks.`]
      : []),
    ...(groups.some(({ copies, target }) => target.length < copies) ? ["Add a node for the missing replicas."] : []),
    "effectmq cluster status shows the state of each replica."
  ].join(" ")
}

const groupProblems = [
  {
    report: error,
    code: "groups-offline",
    applies: ({ state }: GroupStatus) => state === "offline" || state === "recovering",
    problem: "These shard groups are not serving clients",
    advice: undefined
  },
  {
    report: error,
    code: "groups-degraded",
    applies: ({ state }: GroupStatus) => state === "degraded",
    problem: "These shard groups have too few replicas in sync",
    advice: undefined
  },
  {
    report: warning,
    code: "groups-unreplicated",
    applies: ({ copies, isDedicated }: GroupStatus) => copies === 1 && !isDedicated,
    problem: "These shard groups have only one replica, so the loss of one disk loses data",
    advice: "With three or more nodes, run effectmq cluster replicate."
  },
  {
    report: warning,
    code: "groups-share-host",
    applies: ({ sharesHost }: GroupStatus) => sharesHost,
    problem: "These shard groups have several replicas on the same host",
    advice: "Run each node on its own machine, and check node.host."
  }
]

export const replicas: Check = {
  passed: () => "All shard groups are replicated and in sync.",
  findings: (facts) => {
    const { cluster, processes } = facts
    if (cluster.nodes.length - processes.length <= 1) {
      const problem = "This is a single node. It is unavailable during a restart, and its disk has the only copy of the data."
      return [warning("single-node", undefined, problem, "Run a cluster of three nodes, or rely on regular backups.")]
    }
    const found = groupProblems.flatMap(({ advice, applies, code, problem, report }) => {
      const groups = cluster.groups?.filter(applies) ?? []
      return groups.length === 0
        ? []
        : [report(code, undefined, `${problem}: ${groupList(groups)}.`, advice ?? replicaAdvice(facts, groups))]
    })
    const voters = cluster.nodes.filter(({ part }) => part === "voter").length
    if (voters < 3) {
      const problem = `The cluster has ${voters === 1 ? "1 voter" : `${voters} voters`}, so it loses its quorum if one fails.`
      found.push(warning("too-few-voters", undefined, problem, "Add voters with effectmq cluster add until there are three."))
    }
    return found
  }
}

const listenerNames = (listeners: NodeDiagnostics["listeners"]): string => listeners.map(({ name }) => name).join(", ")

const isForClients = (listener: string): boolean => !/^(admin|cluster|registry)\.|\.(https?|prometheus)$/.test(listener)

const listenerFindings = ({ authentication, listeners, nodeId, settings }: NodeDiagnostics): ReadonlyArray<Finding> => {
  const found: Array<Finding> = []
  const exposed = listeners.filter(({ isLoopback }) => !isLoopback)
  const forClients = exposed.filter(({ name }) => isForClients(name))
  if (authentication === "anonymous" && forClients.length > 0) {
    const problem = `Clients on other machines can connect without credentials (${listenerNames(forClients)}).`
    found.push(
      error("anonymous-access", nodeId, problem, "Add users with effectmq user add, and set auth.allowAnonymous to false.")
    )
  } else if (authentication !== "users" && listeners.some(({ name }) => isForClients(name))) {
    const advice =
      authentication === "open"
        ? "Add a user with effectmq user add. After a restart, the node also accepts clients from other machines."
        : "Add users with effectmq user add, and set auth.allowAnonymous to false."
    found.push(warning("no-authentication", nodeId, "Any program on the node's machine can connect without credentials.", advice))
  }
  const plain = exposed.filter(({ isEncrypted }) => !isEncrypted)
  const reportPlain = (code: string, applies: (name: string) => boolean, advice: string) => {
    const some = plain.filter(({ name }) => applies(name))
    if (some.length > 0)
      found.push(warning(code, nodeId, `Other machines can connect without TLS to ${listenerNames(some)}.`, advice))
  }
  reportPlain(
    "plaintext-clients",
    isForClients,
    "Set the protocol's tls.certFile and tls.keyFile. Then disable each of these listeners, or set its host to 127.0.0.1."
  )
  reportPlain(
    "plaintext-http",
    (name) => !isForClients(name) && name !== "cluster.rpc",
    "Set admin.tls.certFile and admin.tls.keyFile, and set the host of each of these listeners to 127.0.0.1."
  )
  reportPlain(
    "plaintext-cluster",
    (name) => name === "cluster.rpc",
    "Set cluster.tls.certFile, cluster.tls.keyFile and cluster.tls.caFile on all nodes."
  )
  if (settings["admin.signIn.plainHttp"]) {
    const problem = "admin.signIn.plainHttp allows passwords to be sent in clear text."
    found.push(
      warning("plaintext-sign-in", nodeId, problem, "Set it to false, unless a proxy in front of the node provides TLS.")
    )
  }
  return found
}

const aclFindings = ({ tenantsAllowingByDefault: tenants }: NodeDiagnostics): ReadonlyArray<Finding> => {
  if (tenants.count === 0) return []
  const problem = `In these tenants, clients may use every topic and queue that no ACL rule denies: ${namesText(tenants)}.`
  const advice = "Add the rules that your clients need with effectmq acl add, and then run effectmq acl default deny."
  return [warning("acl-default-allow", undefined, problem, advice)]
}

export const listeners: Check = {
  passed: () => "Clients must authenticate, and all listeners that other machines can reach use TLS.",
  findings: ({ nodes }) => [...nodes.flatMap(listenerFindings), ...nodes.flatMap(aclFindings)]
}

const backupAgeMs = ({ lastBackupAtMs, nowMs }: NodeDiagnostics): number =>
  lastBackupAtMs === undefined ? Number.POSITIVE_INFINITY : Math.max(0, nowMs - lastBackupAtMs)

const newestBackupAgeMs = ({ nodes }: Facts): number => Math.min(...nodes.map(backupAgeMs))

export const backups: Check = {
  passed: (facts) => `The last backup was made ${roughly(newestBackupAgeMs(facts))} ago.`,
  findings: (facts) => {
    const { backupAgeMsMax, cluster, nodes, processes } = facts
    const ageMs = newestBackupAgeMs(facts)
    const advice = "Schedule effectmq backup, for example effectmq backup s3://BUCKET/FOLDER --every 6h."
    if (ageMs === Number.POSITIVE_INFINITY) return [warning("no-backup", undefined, "No complete backup is recorded.", advice)]
    if (ageMs > backupAgeMsMax) return [warning("backup-old", undefined, `The last backup is ${roughly(ageMs)} old.`, advice)]
    const covered = new Set(nodes.filter((node) => backupAgeMs(node) <= backupAgeMsMax).map(({ nodeId }) => nodeId))
    for (const { nodeId, processOfNodeId = nodeId } of processes) if (covered.has(processOfNodeId)) covered.add(nodeId)
    const missed = cluster.groups?.filter(({ replicas }) => !replicas.some((nodeId) => covered.has(nodeId))) ?? []
    if (missed.length === 0) return []
    const problem = `No recent backup contains these shard groups: ${groupList(missed)}.`
    return [warning("backup-partial", undefined, problem, "Back up every node, for example with one --node option for each.")]
  }
}

/** An unfinished upgrade is no finding, because `--strict` would then begin to fail with an upgrade. */
export const compatibility: Check = {
  passed: ({ compatibility: status }) => levelText(status),
  notes: ({ compatibility: status }) => status.pending.map(changeText),
  findings: ({ compatibility: status }) =>
    (status.migrationNotes ?? []).map((note) =>
      note.paused === undefined
        ? warning("migration-note", undefined, noteText(note), "This note ends with effectmq cluster compatibility raise.")
        : warning(
            "migration-paused-job",
            undefined,
            noteText(note),
            `Check its target, and run effectmq ${note.paused.kind} resume ${note.paused.name} --tenant ${note.tenant} before retention deletes its backlog.`
          )
    )
}
