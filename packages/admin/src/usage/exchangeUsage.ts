/**
 * Tells all other nodes what each tenant uses on this one: a few times a second, and only the tenants whose figures have changed. A change of
 * connections under a quota is reported at once. A node that may have missed a report gets all tenants again.
 */
import type { BrokerNodes } from "@effectmq/messaging/cluster/BrokerNodes"
import { randomId } from "@effectmq/metadata/Controller"
import { isFinalized } from "@effectmq/metadata/core/cluster/compatibility"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { type NodeTarget, NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import * as NodeRpcBrief from "@effectmq/network/nodes/rpc/NodeRpcBrief"
import { repeatOnTicks } from "@effectmq/runtime/clock/Ticks"
import { systemTime } from "@effectmq/runtime/clock/Time"
import { gaugeNames, totalNames, type UsageGauges } from "@effectmq/schemas/metadata/TenantUsage"
import { type UsageReport, UsageRpcs, usageChannel } from "@effectmq/schemas/rpc/UsageRpcs"
import type { TenantAccount } from "@effectmq/security/accounts/core/TenantAccount"
import type { TenantAccounts } from "@effectmq/security/accounts/TenantAccounts"
import * as Arr from "effect/Array"
import * as Effect from "effect/Effect"
import type * as RpcGroup from "effect/rpc/RpcGroup"
import type { Scope } from "effect/Scope"
import { ConnectionKeeper } from "./ConnectionKeeper.js"
import type { OwnGauges } from "./OwnGauges.js"
import type { PeerUsage } from "./PeerUsage.js"
import type { SavedTotals } from "./SavedTotals.js"

export interface ExchangeParts {
  readonly nodes: BrokerNodes
  readonly metadata: MetadataService
  readonly accounts: TenantAccounts
  readonly gauges: OwnGauges
  readonly peers: PeerUsage
  readonly saved: SavedTotals
}

/** What the latest report of an account was made from. */
interface Reported {
  readonly gauges: UsageGauges
  /** The sum of all counts, which grows with each of them. */
  readonly countSum: number
  readonly takenMessages: number
  readonly takenBytes: number
}

const reportMs = 250
/** A node that does not answer is sent all tenants in only one of this many rounds. */
const roundsPerRetry = 4
/** The figures of a tenant without limits are only shown, so they may be older. */
const roundsPerUnlimitedReport = 8
const reportsPerCallMax = 1000
/** A client waits this long for a keeper that does not answer. */
const callTimeoutMs = 1000

const hasSharedLimit = ({ quota, rate }: TenantAccount): boolean => {
  const { connectionsMax, storedBytesMax, subscriptionsMax } = quota()
  return !rate.unlimited || (connectionsMax ?? storedBytesMax ?? subscriptionsMax) !== undefined
}

export const exchangeUsage = ({
  accounts,
  gauges,
  metadata,
  nodes,
  peers,
  saved
}: ExchangeParts): Effect.Effect<void, never, Scope> =>
  Effect.gen(function* () {
    const clients = yield* NodeRpcBrief.peers(UsageRpcs, usageChannel, { callTimeoutMs })
    const incarnation = randomId()
    const incarnationByNode = new Map<number, string>()
    const upToDate = new Set<number>()
    const reportedByAccount = new WeakMap<TenantAccount, Reported>()
    const urgent = new Set<TenantAccount>()
    let targets: ReadonlyArray<NodeTarget> = []
    let round = 0
    let hasNewPeer = false

    const gaugesOf = (account: TenantAccount): UsageGauges => {
      const own = gauges.of(account)
      const claimed = keeper.claimedBy(account)
      return claimed === 0 ? own : { ...own, connections: own.connections + claimed }
    }

    const reportOf = (account: TenantAccount, takenMessages = 0, takenBytes = 0): ReadonlyArray<UsageReport> => {
      const { tenant } = account
      const createdAtMs = metadata.image().tenantsById.get(tenant)?.createdAtMs
      if (createdAtMs === undefined) return []
      return [{ tenant, createdAtMs, gauges: gaugesOf(account), totals: saved.own(account), takenMessages, takenBytes }]
    }

    const changeOf = (account: TenantAccount, isForced: boolean): ReadonlyArray<UsageReport> => {
      const { takenBytes, takenMessages } = account.rate
      let countSum = takenMessages
      for (const name of totalNames) countSum += account.counts[name]
      const [before, now] = [reportedByAccount.get(account), gaugesOf(account)]
      const isSame = countSum === (before?.countSum ?? 0) && gaugeNames.every((name) => now[name] === (before?.gauges[name] ?? 0))
      if (isSame && !isForced) return []
      reportedByAccount.set(account, { gauges: now, countSum, takenMessages, takenBytes })
      return reportOf(account, takenMessages - (before?.takenMessages ?? 0), takenBytes - (before?.takenBytes ?? 0))
    }

    const send = (target: NodeTarget, all: ReadonlyArray<UsageReport>): void => {
      for (const reports of all.length === 0 ? [all] : Arr.chunksOf(all, reportsPerCallMax)) {
        clients.at(target)("ReportUsage", { incarnation, reports }, (_failure, isComplete) => {
          if (isComplete !== true) upToDate.delete(target.nodeId)
        })
      }
    }

    const sendChanges = (candidates: Iterable<TenantAccount>, isForced: boolean): void => {
      const changes = [...candidates].flatMap((account) => changeOf(account, isForced))
      if (changes.length > 0) for (const target of targets) send(target, changes)
    }

    const catchUp = (): void => {
      const behind = targets.filter(({ nodeId }) => !upToDate.has(nodeId))
      const all = behind.length === 0 ? [] : [...accounts.values()].flatMap((account) => reportOf(account))
      for (const target of behind) {
        upToDate.add(target.nodeId)
        send(target, all)
      }
    }

    const reportSoon = (account: TenantAccount): void => {
      if (urgent.size === 0) {
        systemTime.afterTick(() => {
          sendChanges(urgent, true)
          urgent.clear()
        })
      }
      urgent.add(account)
    }

    const keeper = new ConnectionKeeper({
      nodes,
      accounts,
      peers,
      ask: (target, claim, answer) => clients.at(target)("ClaimConnections", claim, (_failure, granted) => answer(granted)),
      report: reportSoon
    })
    const claims = { claim: keeper.claim.bind(keeper), connectionsChanged: reportSoon }

    /** Nodes without clients get the reports too, because their admin API shows the usage. */
    const followNodes = (): void => {
      const image = metadata.image()
      const live = isFinalized(image) ? [...image.nodesById.values()].filter(({ fencedAtMs }) => fencedAtMs === undefined) : []
      targets = live.flatMap(({ nodeId, rpcAddress: address }) =>
        address === undefined || nodeId === nodes.transport.nodeId ? [] : [{ nodeId, address }]
      )
      const nodeIds = new Set(targets.map(({ nodeId }) => nodeId))
      for (const nodeId of upToDate.difference(nodeIds)) upToDate.delete(nodeId)
      clients.retain(nodeIds)
      accounts.claims = targets.length === 0 ? undefined : claims
      peers.nodesChanged()
    }

    const handlers: NodeRpcBrief.BriefHandlers<RpcGroup.Rpcs<typeof UsageRpcs>> = {
      ReportUsage: (call, { nodeId }, answer) => {
        if (incarnationByNode.get(nodeId) !== call.incarnation) {
          incarnationByNode.set(nodeId, call.incarnation)
          peers.forgetNode(nodeId)
          upToDate.delete(nodeId)
          hasNewPeer = true
        }
        answer(call.reports.filter((report) => !peers.take(nodeId, report)).length === 0)
      },
      ClaimConnections: (claim, { nodeId }, answer) =>
        answer(metadata.image().tenantsById.has(claim.tenant) ? keeper.grant(nodeId, claim) : claim.wanted)
    }
    yield* NodeRpcBrief.serve(UsageRpcs, usageChannel, handlers)
    const stop = metadata.onChange(({ after, before }) => {
      const isFinalizedNow = after.definitions !== before.definitions && targets.length === 0 && isFinalized(after)
      if (after.nodesById !== before.nodesById || isFinalizedNow) followNodes()
    })
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        stop()
        accounts.claims = undefined
        targets = []
      })
    )
    followNodes()
    yield* repeatOnTicks(reportMs, () => {
      const all = accounts.values()
      sendChanges(++round % roundsPerUnlimitedReport === 0 ? all : all.filter(hasSharedLimit), false)
      if (hasNewPeer || round % roundsPerRetry === 1) catchUp()
      hasNewPeer = false
    })
  }).pipe(Effect.provideService(NodeTransport, nodes.transport))
