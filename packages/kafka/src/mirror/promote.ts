/**
 * The checks before a planned promotion: the source is quiet, and its topics, records, offsets, ACLs and schemas have all been copied.
 * Nothing can keep another cluster from taking writes, so its ends are read once more after the promotion.
 */
import { Controller, randomId, stamp } from "@effectmq/metadata/Controller"
import type { MirrorDifference } from "@effectmq/schemas/metadata/ClusterMirror"
import { filterRulesId } from "@effectmq/schemas/metadata/SourceJob"
import * as Effect from "effect/Effect"
import { compareSides } from "./comparison/compareSides.js"
import { listed } from "./comparison/differences.js"
import { readSourceFacts } from "./comparison/SourceFacts.js"
import { copyAcls } from "./copyAcls.js"
import { groupsAt, offsetsAt, shardGroupIdsOf } from "./copyOffsets.js"
import { stopReasonOf } from "./history/undecided.js"
import { inChunks, type MirrorContext } from "./MirrorContext.js"
import { messageOf } from "./MirrorHost.js"
import type { SchemaCopy } from "./SchemaCopy.js"
import { JobCopy } from "./site/JobCopy.js"
import type { SourceMetadata } from "./source/SourceCluster.js"
import { copiedEndOf, endsOf, nameOf, refuseStopped, type SourceEnd } from "./sourceEnds.js"
import { type Findings, syncTopics } from "./syncTopics.js"

/** The source counts as quiet if it has received nothing for this long. */
const quietMs = 1000
const pollMs = 20
/** The paced reads of a registry may add this much to the timeout. The command line waits for 60 s more. */
const schemasMsMax = 40_000
const jobsWaitMsMax = 10_000
/** A complete copy can be promoted at the quota, so the round of offsets gets this long before the quota is blamed. */
const offsetsAtQuotaMsMax = 5000

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

/** Waits until `obstacle` returns undefined. At the deadline, it throws the last obstacle. */
export const waitUntil = async (deadlineMs: number, obstacle: () => Promise<string | undefined> | string | undefined) => {
  for (let found = await obstacle(); found !== undefined; found = await obstacle()) {
    if (performance.now() > deadlineMs) throw new Error(found)
    await sleep(pollMs)
  }
}

/** What the source has received since `before` was read, in words. */
const growthSince = async (context: MirrorContext, before: ReadonlyArray<SourceEnd>): Promise<string | undefined> => {
  const endsByName = new Map(before.map((end) => [nameOf(end), end.endOffset]))
  const grown = (await endsOf(context, await context.source.metadata())).find(
    (end) => endsByName.get(nameOf(end)) !== end.endOffset
  )
  return grown && `${nameOf(grown)} has grown from offset ${endsByName.get(nameOf(grown)) ?? 0} to ${grown.endOffset}`
}

/** A mirror fetches nothing at its tenant's quota of stored bytes, so waiting would not remove the obstacle. */
const refuseAtQuota = ({ identity: { tenant }, quota }: MirrorContext, obstacle: string): void => {
  if (quota.refusal() === undefined) return
  throw new Error(
    `the copy has stopped at the tenant's quota of stored bytes, and ${obstacle}. Raise the quota with ` +
      `"effectmq tenant alter ${tenant} --stored-bytes-max SIZE", delete other stored messages, or fail over to keep only the copied records`
  )
}

const awaitRecords = async (context: MirrorContext, ends: ReadonlyArray<SourceEnd>, deadlineMs: number): Promise<void> => {
  const obstacleOf = async (end: SourceEnd): Promise<string | undefined> => {
    const local = context.copiedTopics().get(end.topic)
    refuseStopped(end.topic, local && stopReasonOf(local.state))
    if (local === undefined || local.state.unchecked !== undefined) return `the topic ${end.topic} is not being copied yet`
    try {
      const copied = await copiedEndOf(context, local.topic, end.partition)
      return copied === end.endOffset
        ? undefined
        : `${nameOf(end)} ends at offset ${copied} here, and at ${end.endOffset} in the source`
    } catch (error) {
      return `${nameOf(end)}: ${messageOf(error)}`
    }
  }
  for (const chunk of inChunks(ends, 64)) {
    await waitUntil(deadlineMs, async () => {
      const obstacle = (await Promise.all(chunk.map(obstacleOf))).find((one) => one !== undefined)
      if (obstacle === undefined) return undefined
      refuseAtQuota(context, obstacle)
      // A copy that is ahead of the ends never equals them.
      await checkQuiet(context, ends)
      await sleep(5 * pollMs)
      return obstacle
    })
  }
}

const checkQuiet = async (context: MirrorContext, ends: ReadonlyArray<SourceEnd>): Promise<void> => {
  const growth = await growthSince(context, ends)
  if (growth !== undefined) throw new Error(`the source still receives records: ${growth}`)
}

const awaitOffsets = async (context: MirrorContext, deadlineMs: number): Promise<void> => {
  const offsetSync = { id: randomId(), shardGroupIds: shardGroupIdsOf(context.host.metadata.image()) }
  await context.changeMirror((mirror) => ({ ...mirror, offsetSync }))
  const quotaDeadlineMs = Math.min(deadlineMs, performance.now() + offsetsAtQuotaMsMax)
  await waitUntil(deadlineMs, () => {
    const current = context.definitionIn()?.value.offsetSync
    if (current?.id !== offsetSync.id) throw new Error("the mirror was changed meanwhile")
    for (const { state, topic } of context.copiedTopics().values()) refuseStopped(topic.name, stopReasonOf(state))
    if (current.shardGroupIds.length === 0) return undefined
    if (performance.now() > quotaDeadlineMs) refuseAtQuota(context, "the comparison with the source is unfinished")
    return "the offsets of the consumer groups are not all copied, or a partition is still compared with its source: see the mirror's status"
  })
}

const activeGroupsOf = async (context: MirrorContext, source: SourceMetadata): Promise<ReadonlyArray<string>> => {
  const ofBroker = async (broker: SourceMetadata["brokers"][number]) => {
    const connection = await context.source.connectionTo(broker)
    const active = (await groupsAt(context, connection)).filter(({ groupState }) => !["", "Empty", "Dead"].includes(groupState))
    const groupIds = active.map(({ groupId }) => groupId)
    return (await offsetsAt(context, connection, groupIds, { problems: [], requireStable: false })).map(({ groupId }) => groupId)
  }
  return context.options.groups?.length === 0 ? [] : [...new Set((await Promise.all(source.brokers.map(ofBroker))).flat())]
}

const checked = ({ differences = [], problems }: Findings): ReadonlyArray<MirrorDifference> => {
  if (problems.length > 0) throw new Error(problems[0])
  return differences
}

/** The source's jobs keep running after the promotion. They get some time to send their last records, which both sites would send otherwise. */
const awaitJobs = async (context: MirrorContext, ends: ReadonlyArray<SourceEnd>, deadlineMs: number) => {
  const jobs = new JobCopy(context)
  const endsByName = new Map(ends.map((end) => [nameOf(end), end.endOffset]))
  // The positions of rules on MQTT filters are confirmed in the second round at the earliest.
  checked(await jobs.round())
  for (const lastMs = Math.min(deadlineMs, performance.now() + jobsWaitMsMax); ; await sleep(10 * pollMs)) {
    const differences = checked(await jobs.round())
    const behind = jobs.shared
      .filter(
        ({ id, mayRepeat, positions, topic }) =>
          mayRepeat &&
          positions.some(
            ({ isInitial, offset }, partition) =>
              (id === filterRulesId && isInitial === true ? 0 : offset) < (endsByName.get(nameOf({ topic, partition })) ?? 0)
          )
      )
      .map(
        ({ title = "job", topic }): MirrorDifference => ({
          area: "jobs",
          text: `the source's ${title} has not sent all of ${topic}: pause it there, or both sites send the rest`
        })
      )
    if (behind.length === 0 || performance.now() > lastMs) return [...behind, ...differences]
  }
}

const denyByDefault = ({ host, identity: { tenant } }: MirrorContext) =>
  host.run(
    Effect.flatMap(Effect.all([Controller, stamp]), ([controller, stamped]) =>
      controller.submit({ _tag: "SetAclDefault", ...stamped, tenant, effect: "deny" })
    )
  )

export interface PromotionOptions {
  readonly timeoutMs: number
  readonly acceptsOpenRights: boolean
}

/** Ends the copying if all checks pass, and throws otherwise. */
export const promote = async (
  context: MirrorContext,
  schemas: SchemaCopy,
  { acceptsOpenRights, timeoutMs }: PromotionOptions
) => {
  let deadlineMs = performance.now() + timeoutMs
  const source = await context.source.metadata()
  checked(await syncTopics(context, source, false))
  const { topics } = context.options
  if (context.copiedTopics().size === 0 && !topics.includes("*"))
    throw new Error(`it has copied no topic, because the source shows none that matches ${topics.join(", ")}`)
  const ends = await endsOf(context, source)
  const quietAtMs = performance.now() + quietMs
  const open = ends.find(({ endOffset, stableOffset }) => stableOffset < endOffset)
  if (open !== undefined) throw new Error(`the source has an open transaction at offset ${open.stableOffset} in ${nameOf(open)}`)
  await awaitRecords(context, ends, deadlineMs)
  const copied = [await syncTopics(context, source, true)]
  if (context.options.copiesAcls === true) copied.push(await copyAcls(context))
  const schemasFromMs = performance.now()
  copied.push(await schemas.round(context, deadlineMs + schemasMsMax))
  deadlineMs += Math.min(performance.now() - schemasFromMs, schemasMsMax)
  const ofCopies = copied.flatMap(checked)
  const compared = await compareSides(
    context,
    source,
    await readSourceFacts(context, source),
    acceptsOpenRights ? "open promotion" : "promotion"
  )
  const openings = compared.differences.filter(({ opensRights }) => opensRights === true).map(({ text }) => text)
  if (openings.length > 0 && !acceptsOpenRights)
    throw new Error(`it would open rights, which needs --accept-open-rights: ${openings.join("; ")}`)
  await awaitOffsets(context, deadlineMs)
  const ofOffsets = context.definitionIn()?.value.offsetSync?.differences ?? []
  const ofJobs = await awaitJobs(context, ends, deadlineMs)
  const activeGroups = await activeGroupsOf(context, source)
  await sleep(Math.max(0, quietAtMs - performance.now()))
  await checkQuiet(context, ends)
  if (compared.closesDefault) await denyByDefault(context)
  await context.changeMirror((mirror) =>
    mirror.ending === undefined ? { ...mirror, offsetSync: undefined, ending: "promote" } : undefined
  )
  const growth = await growthSince(context, ends).catch((error) => `its ends cannot be read (${messageOf(error)})`)
  const warnings = [
    ...(growth === undefined ? [] : [`the source may have records that were not copied: ${growth}`]),
    ...activeGroups
      .slice(0, 100)
      .map((groupId) => `the group ${groupId} has members at the source, whose later commits are not copied`)
  ]
  const differences = listed([...compared.differences, ...ofCopies, ...ofOffsets, ...ofJobs])
  return { warnings, differences, hasClosedDefault: compared.closesDefault }
}
