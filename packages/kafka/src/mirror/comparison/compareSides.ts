/**
 * Compares what a mirror does not copy. The jobs that copy configs, offsets, schemas and positions report their own differences, and the
 * status and a promotion show all of them in one list.
 */
import type { MirrorDifference } from "@effectmq/schemas/metadata/ClusterMirror"
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import { brokerConfigs } from "../../admin/brokerConfigs.js"
import type { MirrorContext } from "../MirrorContext.js"
import type { SourceMetadata } from "../source/SourceCluster.js"
import { compareAccess, type Occasion } from "./compareAccess.js"
import { naming } from "./differences.js"
import type { SourceFacts } from "./SourceFacts.js"

const kafkasOwnTopics: ReadonlySet<string> = new Set(["__transaction_state", "__share_group_state"])

export const compareSides = async (context: MirrorContext, source: SourceMetadata, facts: SourceFacts, occasion: Occasion) => {
  const access = await compareAccess(context, facts, occasion)
  const leftOut = [...source.topicsByName.keys()].filter(
    (name) => !context.copiedTopics().has(name) && !isReservedTopic(name) && !kafkasOwnTopics.has(name)
  )
  const settings = brokerConfigs.flatMap(({ key, name, read }) => {
    const [there, here] = [facts.brokerConfigs?.get(name), String(read(context.host.options.current))]
    const text = `the brokers' ${name} is ${there} at the source and ${here} here: see the setting ${key}`
    return typeof there === "string" && there !== here ? [{ area: "configs", text } as const] : []
  })
  const parts = { "broker configs": facts.brokerConfigs, quotas: facts.quotas, users: facts.users, groups: facts.leftOutGroups }
  const differences: ReadonlyArray<MirrorDifference> = [
    ...access.differences,
    ...naming("topics", "topics that this mirror does not copy", leftOut),
    ...naming("offsets", "groups whose positions are not copied", facts.leftOutGroups ?? []),
    ...settings,
    ...naming("configs", "quotas of the source, which are not copied", facts.quotas ?? []),
    ...naming(
      "configs",
      "not compared, because the source does not show them",
      Object.entries(parts).flatMap(([name, part]) => (part === undefined ? [name] : []))
    )
  ]
  return { differences, closesDefault: access.closesDefault }
}
