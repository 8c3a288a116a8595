/**
 * The checks of `effectmq doctor` over made-up facts. test/clients/commandLine.test.ts runs the command against a broker.
 */
import type { ClusterNode, NodeReport } from "@effectmq/schemas/admin/Cluster"
import type { NodeDiagnostics } from "@effectmq/schemas/admin/Diagnostics"
import type { GroupStatus } from "@effectmq/schemas/admin/ShardGroups"
import { defaults } from "@effectmq/schemas/config/Settings"
import { describe, expect, it } from "vitest"
import { diagnose, reportText } from "../src/doctor/diagnose.js"
import type { Facts } from "../src/doctor/Finding.js"

const nowMs = 1_800_000_000_000
const dayMs = 86_400_000
const gibibyte = 2 ** 30
const none = { count: 0, names: [] }

const listener = (name: string, isEncrypted: boolean) => ({ name, host: "::", port: 1, isLoopback: false, isEncrypted })
const certificate = (expiresAtMs: number | null, setting = "mqtt.tls.certFile") => [{ setting, file: "a.pem", expiresAtMs }]
const disk = (freeBytes: number, usedBytes: number, isInMemory = false) => ({ freeBytes, usedBytes, isInMemory })

const node = (nodeId: number): NodeDiagnostics => ({
  nodeId,
  version: "1.0.0",
  nowMs,
  alarms: [],
  openFilesMax: 104_096,
  dataDir: "/data",
  disk: disk(50 * gibibyte, 50 * gibibyte),
  certificates: certificate(nowMs + 90 * dayMs),
  authentication: "users",
  listeners: [listener("mqtt.tls", true), { ...listener("admin.http", false), isLoopback: true }],
  lastBackupAtMs: nowMs - dayMs,
  topicsWithoutRetention: none,
  tenantsAllowingByDefault: none,
  tenantsWithMirrors: [],
  settings: defaults
})

const member = (nodeId: number): ClusterNode => ({ nodeId, name: "", version: "1.0.0", part: "voter", fenced: false })

const group: GroupStatus = {
  ...{ groupId: 1, state: "online", owner: 1, primary: 1, epoch: 1, copies: 3, partitions: 0, followers: [] },
  ...{ replicas: [1, 2, 3], inSync: [1, 2, 3], target: [1, 2, 3], isDedicated: false, sharesHost: false }
}

const healthy: Facts = {
  nodes: [1, 2, 3].map(node),
  processes: [],
  cluster: { clusterId: "c", askedNodeId: 1, leaderId: 1, term: 1, stale: false, nodes: [1, 2, 3].map(member), groups: [group] },
  compatibility: { level: 12, newestLevel: 12, pending: [] },
  askedAtMs: nowMs - 10,
  answeredAtMs: nowMs + 10,
  backupAgeMsMax: 2 * dayMs
}

const onNode3 = (change: Partial<NodeDiagnostics>): Facts => ({
  ...healthy,
  nodes: [node(1), node(2), { ...node(3), ...change }]
})
const onAll = (change: Partial<NodeDiagnostics>): Facts => ({
  ...healthy,
  nodes: healthy.nodes.map((one) => ({ ...one, ...change }))
})
const inCluster = (change: Partial<Facts["cluster"]>, facts = healthy): Facts => ({
  ...facts,
  cluster: { ...facts.cluster, ...change }
})
const inGroup = (change: Partial<GroupStatus>, facts = healthy): Facts => inCluster({ groups: [{ ...group, ...change }] }, facts)
const twoNodes = { ...healthy, nodes: [node(1), node(2)] }

const found = (facts: Facts) =>
  diagnose(facts).checks.flatMap(({ check, findings }) => findings.map(({ code, severity }) => `${check} ${severity} ${code}`))

describe("doctor", () => {
  it("finds nothing in a healthy cluster", () => {
    expect(diagnose(healthy)).toMatchObject({ errors: 0, warnings: 0, checks: Array(9).fill({ status: "ok" }) })
  })

  it("lists what raising the compatibility level would change, and does not warn of it", () => {
    const pending = [{ name: "one", level: 2, description: "It differs.", defaults: [] }]
    const report = diagnose({ ...healthy, compatibility: { level: 1, newestLevel: 2, pending } })
    expect(report.warnings).toBe(0)
    expect(reportText(report).replace(/\s+/g, " ")).toContain("Level 2: It differs.")
  })

  it.each<[string, Facts]>([
    ["health error node-down", twoNodes],
    [
      "health warning node-unchecked",
      inCluster({ nodes: [member(1), member(2), { ...member(3), report: {} as NodeReport }] }, twoNodes)
    ],
    ["health warning mixed-releases", inCluster({ nodes: [member(1), member(2), { ...member(3), version: "0.6.0" }] })],
    ["health error no-quorum", inCluster({ stale: true })],
    ["health error node-fault", onNode3({ fault: "its log is fenced" })],
    ["limits warning open-files-low", onNode3({ openFilesMax: 104_095 })],
    ["limits warning memory-low", onNode3({ memory: { budgetBytes: gibibyte / 5, usedBytes: gibibyte / 10 } })],
    ["limits error memory-low", onNode3({ memory: { budgetBytes: gibibyte / 8, usedBytes: gibibyte / 10 } })],
    ["limits warning memory-high", onNode3({ alarms: [{ name: "memory-high", message: "" }] })],
    ["disks error storage-damaged", onNode3({ alarms: [{ name: "storage-damaged", message: "" }] })],
    ["disks warning disk-space-low", onNode3({ disk: disk(10 * gibibyte, 90 * gibibyte) })],
    ["disks error disk-space-low", onNode3({ disk: disk(4 * gibibyte, 96 * gibibyte) })],
    ["disks error disk-in-memory", onNode3({ disk: disk(gibibyte, 0, true) })],
    ["disks warning disk-unknown", onNode3({ disk: undefined })],
    ["disks warning engine-in-memory", onNode3({ settings: { ...defaults, "storage.engine": "memory" } })],
    ["disks warning durability-relaxed", onNode3({ settings: { ...defaults, "mqtt.log.durability": "os" } })],
    ["disks warning scrub-off", onNode3({ settings: { ...defaults, "storage.scrub.bytesPerSecond": 0 } })],
    ["disks warning no-retention", onAll({ topicsWithoutRetention: { count: 1, names: ["orders"] } })],
    ["replicas warning single-node", inCluster({ nodes: [member(1)] }, { ...healthy, nodes: [node(1)] })],
    ["replicas warning too-few-voters", inCluster({ nodes: [member(1), member(2)] }, twoNodes)],
    ["replicas error groups-offline", inGroup({ state: "offline" })],
    ["replicas error groups-degraded", inGroup({ state: "degraded" })],
    ["replicas warning groups-unreplicated", inGroup({ copies: 1 })],
    ["replicas warning groups-share-host", inGroup({ sharesHost: true })],
    ["clocks warning clock-skew", onNode3({ nowMs: nowMs + 2000 })],
    ["clocks error clock-skew", onNode3({ nowMs: nowMs - 60_000 })],
    ["clocks warning clock-offset", onAll({ nowMs: nowMs - 60_000 })],
    ["certificates warning certificate-expiring", onNode3({ certificates: certificate(nowMs + dayMs) })],
    ["certificates error certificate-expired", onNode3({ certificates: certificate(nowMs - 1) })],
    ["certificates warning certificate-expired", onNode3({ certificates: certificate(nowMs - 1, "mqtt.tls.caFile") })],
    [
      "certificates error revocation-list-faulty",
      onNode3({
        revocationLists: [{ setting: "mqtt.tls.crlFile", file: "lists.pem", problems: ["there is no list of the root"] }]
      })
    ],
    [
      "certificates warning revocation-list-expiring",
      onNode3({ revocationLists: [{ setting: "mqtt.tls.crlFile", file: "lists.pem", problems: [], expiresAtMs: nowMs + 1000 }] })
    ],
    ["certificates error certificate-unreadable", onNode3({ certificates: certificate(null) })],
    ["listeners error anonymous-access", onNode3({ authentication: "anonymous" })],
    ["listeners warning no-authentication", onNode3({ authentication: "open" })],
    ["listeners warning plaintext-clients", onNode3({ listeners: [listener("kafka.tcp", false)] })],
    ["listeners warning plaintext-http", onNode3({ listeners: [listener("amqp.http", false)] })],
    ["listeners warning plaintext-cluster", onNode3({ listeners: [listener("cluster.rpc", false)] })],
    ["listeners warning plaintext-sign-in", onNode3({ settings: { ...defaults, "admin.signIn.plainHttp": true } })],
    ["listeners warning acl-default-allow", onAll({ tenantsAllowingByDefault: { count: 1, names: ["default"] } })],
    ["backups warning no-backup", onAll({ lastBackupAtMs: undefined })],
    ["backups warning backup-old", onAll({ lastBackupAtMs: nowMs - 3 * dayMs })],
    ["backups warning backup-partial", inGroup({ replicas: [3] }, onNode3({ lastBackupAtMs: undefined }))]
  ])("finds %s", (finding, facts) => expect(found(facts)).toEqual([finding]))

  it("names a node with bad links, and does not advise starting it", () => {
    const probation = { cause: "links", reason: "its links to node 1 and node 2 do not carry large packets" } as const
    const nodes = [member(1), member(2), { ...member(3), fenced: true, probation }]
    const facts = inGroup({ state: "degraded", inSync: [1, 2] }, inCluster({ nodes }, twoNodes))
    const text = reportText(diagnose(facts)).replace(/\s+/g, " ")
    expect(found(facts)).toEqual(["health error node-failing", "replicas error groups-degraded"])
    expect(text).toContain(`Node 3: The node is fenced, because ${probation.reason}. Fix: Check the MTU`)
    expect(text).not.toContain("Start")
  })

  it("does not take a slow answer for a wrong clock", () => {
    expect(found({ ...onNode3({ nowMs: nowMs + 8000 }), answeredAtMs: nowMs + 9000 })).toEqual([])
  })

  it("reports a problem of several nodes once, with its fix, unless its check is skipped", () => {
    const facts = onAll({ openFilesMax: 1024 })
    expect(reportText(diagnose(facts))).toMatch(
      /^warning +limits +Nodes 1, 2, 3: The limit of 1024 .*^ +Fix: Raise the limit to 104096/ms
    )
    expect(diagnose(facts).warnings).toBe(1)
    expect(diagnose(facts, ["limits"]).warnings).toBe(0)
  })
})
