/**
 * `GET /diagnostics`: the facts about this node and its machine that `effectmq doctor` checks. `OtherNodes` adds those of the other nodes.
 */
import { resolve } from "node:path"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Alarms } from "@effectmq/metrics/Alarms"
import { isLoopback } from "@effectmq/network/sockets/Loopback"
import { expiryOf, listsReportOf } from "@effectmq/network/listeners/tls/TlsCertificates"
import { type NameSample, NodeDiagnostics } from "@effectmq/schemas/admin/Diagnostics"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { listenerProtocols } from "@effectmq/schemas/config/ListenerKeys"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { clusterMirrors } from "@effectmq/schemas/metadata/ClusterMirror"
import { type Topic, topicSettingName } from "@effectmq/schemas/metadata/Topic"
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import { version } from "@effectmq/schemas/Version"
import { diskSpace } from "@effectmq/storage/disk/DiskSpace"
import { openFilesMax } from "@effectmq/storage/disk/OpenFiles"
import { MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { Authorizer } from "@effectmq/security/Authorizer"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Struct from "effect/Struct"
import { ok } from "../http/AdminRequest.js"
import { faultOf, NodeState } from "../NodeState.js"
import { parentNodeOf } from "../ProcessLayout.js"
import { ServerSettings } from "../ServerSettings.js"
import { lastBackupAtMs } from "../backup/lastBackup.js"
import { handle } from "../http/handle.js"

const tenantsWithMirrorsMax = 200
const reportedSettings = Struct.keys(NodeDiagnostics.fields.settings.fields)

const certificatesOf = (settings: Settings) =>
  Effect.forEach(
    Object.entries(settings).filter(([key, file]) => /\.tls\.(cert|ca)File$/.test(key) && file !== undefined),
    ([setting, file]) => Effect.map(expiryOf(String(file)), (ms) => ({ setting, file: String(file), expiresAtMs: ms ?? null }))
  )

const revocationListsOf = (settings: Settings) =>
  Effect.all(
    listenerProtocols.flatMap((protocol) => {
      const setting = `${protocol}.tls.crlFile` as const
      const [authorities, file] = [settings[`${protocol}.tls.caFile`], settings[setting]]
      if (authorities === undefined || file === undefined) return []
      return [Effect.map(listsReportOf({ file: authorities }, { file }), (report) => ({ setting, file, ...report }))]
    })
  )

const isEncrypted = (listener: string, settings: Settings): boolean =>
  listener === "cluster.rpc" ? settings["cluster.tls.certFile"] !== undefined : /\.(tls|wss|quic|https)$/.test(listener)

const namesMax = 5

const sampleOf = (names: ReadonlyArray<string>): NameSample => ({ count: names.length, names: names.slice(0, namesMax) })

const isTiered = (topic: Topic, settings: Settings): boolean => {
  const chosen = topic.settings?.find(({ key }) => key === topicSettingName.tier)?.value
  return (
    settings["storage.tier.store"] !== "none" && (chosen === undefined ? settings["storage.tier.allTopics"] : chosen === "true")
  )
}

const canFillDisk = (topic: Topic, settings: Settings): boolean =>
  (topic.retentionMs ?? topic.retentionBytes) === undefined &&
  topic.cleanup === "delete" &&
  ["file", "journal", "rocksdb"].includes(topic.engine) &&
  !isReservedTopic(topic.name) &&
  !isTiered(topic, settings)

export const handlers = [
  handle(coreRoutes, "GET /diagnostics", function* () {
    const settings = (yield* ServerSettings).live.current
    const state = yield* NodeState
    const dataDir = resolve(settings["data.dir"])
    const disk = yield* diskSpace(dataDir)
    const { definitions, tenantsById, topicsByName } = (yield* Metadata).image()
    const unbounded = topicsByName.filter((topic) => canFillDisk(topic, settings))
    const { usesAcl = false } = yield* Authorizer
    const allowing = [...tenantsById.keys()].filter(
      (id) => usesAcl && (tenantsById.get(id)?.aclDefault ?? settings["auth.defaultAcl"]) === "allow"
    )
    const { limitBytes: budgetBytes, usedBytes } = (yield* MemoryBudget).measured
    const node: NodeDiagnostics = {
      nodeId: settings["node.id"],
      processOfNodeId: parentNodeOf(settings),
      version,
      nowMs: yield* Clock.currentTimeMillis,
      fault: faultOf(state),
      alarms: (yield* Alarms).active().map(({ message, name }) => ({ name, message })),
      openFilesMax: openFilesMax(),
      memory: Number.isFinite(budgetBytes) ? { budgetBytes, usedBytes } : undefined,
      dataDir,
      disk: disk && { freeBytes: disk.freeBytes, usedBytes: disk.usedBytes ?? 0, isInMemory: disk.isInMemory === true },
      certificates: yield* certificatesOf(settings),
      revocationLists: yield* revocationListsOf(settings),
      authentication: state.authentication(),
      listeners: state.listeners.map((listener) => ({
        ...listener,
        isLoopback: isLoopback(listener.host),
        isEncrypted: isEncrypted(listener.name, settings)
      })),
      lastBackupAtMs: yield* lastBackupAtMs(dataDir),
      topicsWithoutRetention: sampleOf(
        unbounded.map(({ name, tenant }) => (tenant === defaultTenant ? name : `${tenant}:${name}`))
      ),
      tenantsAllowingByDefault: sampleOf(allowing),
      tenantsWithMirrors: [...tenantsById.keys()]
        .filter((id) => definitions.setOf(clusterMirrors.kind, id).byName.size > 0)
        .slice(0, tenantsWithMirrorsMax),
      settings: Struct.pick(settings, reportedSettings)
    }
    return ok([node])
  })
]
