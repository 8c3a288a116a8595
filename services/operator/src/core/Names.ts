/**
 * The names and labels of what the operator creates for a cluster.
 */
import type { Strings } from "./Objects.js"
import { type ClusterResource, serves } from "./Resources.js"
import { labelNames, type Member } from "./Roster.js"

export const adminPort = 9644
export const rpcPort = 9645

/** Of a node's StatefulSet and volume claim. */
export const nodeName = ({ metadata }: ClusterResource, { id }: Member): string => `${metadata.name}-${id}`
export const podName = (cluster: ClusterResource, member: Member): string => `${nodeName(cluster, member)}-0`
export const kafkaServiceName = (cluster: ClusterResource, member: Member): string => `${nodeName(cluster, member)}-kafka`
/** Of the headless Service and of the roster. */
export const nodesName = ({ metadata }: ClusterResource): string => `${metadata.name}-nodes`
export const secretName = ({ metadata }: ClusterResource): string => `${metadata.name}-secrets`
export const tokensName = ({ metadata }: ClusterResource): string => `${metadata.name}-admin-tokens`
export const httpServiceName = ({ metadata }: ClusterResource): string => `${metadata.name}-http`
export const insideKafkaServiceName = ({ metadata }: ClusterResource): string => `${metadata.name}-kafka`
export const backupName = ({ metadata }: ClusterResource): string => `${metadata.name}-backup`

export const hostName = (cluster: ClusterResource, member: Member): string =>
  `${podName(cluster, member)}.${nodesName(cluster)}.${cluster.metadata.namespace}.svc`
export const rpcAddress = (cluster: ClusterResource, member: Member): string => `${hostName(cluster, member)}:${rpcPort}`

export const clusterSelector = ({ metadata }: ClusterResource): Strings => ({ [labelNames.cluster]: metadata.name })

export const nodeSelector = (cluster: ClusterResource, { id }: Member): Strings => ({
  ...clusterSelector(cluster),
  [labelNames.node]: String(id)
})

export const labelsOf = (cluster: ClusterResource, member?: Member): Strings => ({
  "app.kubernetes.io/name": "effectmq",
  "app.kubernetes.io/instance": cluster.metadata.name,
  "app.kubernetes.io/managed-by": "effectmq-operator",
  ...clusterSelector(cluster),
  ...(member && {
    ...nodeSelector(cluster, member),
    [labelNames.pool]: member.pool,
    [labelNames.serves]: String(serves(member.pool)),
    ...(member.zone !== undefined && { [labelNames.zone]: member.zone })
  })
})

/** Each node has two node ports: for Kafka, and for Kafka over TLS. */
export const kafkaNodePort = (firstNodePort: number, { id }: Member, isTls: boolean): number =>
  firstNodePort + 2 * (id - 1) + Number(isTls)

export const withId = (template: string, { id }: Member): string => template.replaceAll("{id}", String(id))
