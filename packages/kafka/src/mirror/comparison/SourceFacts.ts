/**
 * Reads what a mirror compares without copying it. A part that the source does not show is undefined.
 */
import { choosesGroup } from "@effectmq/schemas/metadata/MirrorPatterns"
import { table as describeAcls } from "../../apis/DescribeAcls.js"
import { table as describeQuotas } from "../../apis/DescribeClientQuotas.js"
import { table as describeConfigs } from "../../apis/DescribeConfigs.js"
import { table as describeUsers } from "../../apis/DescribeUserScramCredentials.js"
import { table as listGroups } from "../../apis/ListGroups.js"
import { ErrorCode } from "../../codec/ErrorCode.js"
import { resource } from "../../configs/describeConfigs.js"
import type { Binding } from "../../admin/aclBindings.js"
import { brokerConfigs } from "../../admin/brokerConfigs.js"
import { allAcls } from "../copyAcls.js"
import type { MirrorContext } from "../MirrorContext.js"
import { askSite, SiteAccess } from "../site/askSite.js"
import type { SourceMetadata } from "../source/SourceCluster.js"
import type { BrokerConnection } from "../../client/BrokerConnection.js"

/** `disabled`: the source has no authorizer. `refused`: it has one, which does not let the mirror's login read them. */
const aclsAt = async (connection: BrokerConnection): Promise<ReadonlyArray<Binding> | "disabled" | "refused" | undefined> => {
  if (!connection.supports(describeAcls, [1, 3])) return undefined
  const { errorCode, resources } = await connection.call(describeAcls, [1, 3], allAcls, { inSteps: true })
  if (errorCode === ErrorCode.securityDisabled) return "disabled"
  if (errorCode === ErrorCode.clusterAuthorizationFailed) return "refused"
  return errorCode === ErrorCode.none
    ? resources.flatMap(({ acls, ...named }) => acls.map((acl) => ({ ...named, ...acl })))
    : undefined
}

const usersAt = async (connection: BrokerConnection) => {
  if (!connection.supports(describeUsers, [0, 0])) return undefined
  const { errorCode, results } = await connection.call(describeUsers, [0, 0], { users: null }, { inSteps: true })
  return errorCode === ErrorCode.none ? results.map(({ user }) => user) : undefined
}

const quotasAt = async (connection: BrokerConnection) => {
  if (!connection.supports(describeQuotas, [0, 1])) return undefined
  const { entries, errorCode } = await connection.call(
    describeQuotas,
    [0, 1],
    { components: [], strict: false },
    { inSteps: true }
  )
  if (errorCode !== ErrorCode.none) return undefined
  return entries?.map(({ entity }) =>
    entity.map(({ entityName, entityType }) => `${entityType} ${entityName ?? "(default)"}`).join(" with ")
  )
}

const brokerConfigsOf = async (context: MirrorContext, { brokers, firstBrokerId }: SourceMetadata) => {
  if (firstBrokerId === undefined || context.copiedTopics().size === 0) return undefined
  const resources = [
    {
      resourceType: resource.broker,
      resourceName: String(firstBrokerId),
      configurationKeys: brokerConfigs.map(({ name }) => name)
    }
  ]
  const connection = await context.source.connectionTo(brokers[0])
  const { results } = await connection.call(describeConfigs, [1, 4], {
    resources,
    includeSynonyms: false,
    includeDocumentation: false
  })
  return results[0]?.errorCode === ErrorCode.none
    ? new Map(results[0].configs.map(({ name, value }) => [name, value]))
    : undefined
}

const leftOutGroupsOf = async (context: MirrorContext, { brokers }: SourceMetadata) => {
  const ofBroker = async (broker: SourceMetadata["brokers"][number]) => {
    const connection = await context.source.connectionTo(broker)
    const { groups } = await connection.call(listGroups, [0, 4], { statesFilter: [], typesFilter: [] })
    return groups.flatMap(({ groupId, protocolType }) =>
      protocolType === "share" || !choosesGroup(context.options, groupId) ? [groupId] : []
    )
  }
  return (await Promise.all(brokers.map(ofBroker))).flat()
}

/** Only a failure to read the rights is an error, because nothing else decides about a promotion. */
export const readSourceFacts = async (context: MirrorContext, source: SourceMetadata) => {
  const connection = () => context.source.anyConnection()
  const unknown = () => undefined
  return {
    acls: await aclsAt(await connection()),
    site: await askSite(context, "/access", SiteAccess),
    users: await connection().then(usersAt).catch(unknown),
    quotas: await connection().then(quotasAt).catch(unknown),
    brokerConfigs: await brokerConfigsOf(context, source).catch(unknown),
    leftOutGroups: await leftOutGroupsOf(context, source).catch(unknown)
  }
}

export type SourceFacts = Awaited<ReturnType<typeof readSourceFacts>>
