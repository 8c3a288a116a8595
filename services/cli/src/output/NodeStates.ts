/**
 * What `effectmq cluster status` says of how nodes are below its table: a line for each node that is not well.
 */
import type { ClusterNode, ClusterStatus } from "@effectmq/schemas/admin/Cluster"

/** Named in full; the rest is counted. */
const namedMax = 5

const listed = (names: ReadonlyArray<string>): string =>
  names.length <= namedMax ? names.join(", ") : `${names.slice(0, namedMax).join(", ")} and ${names.length - namedMax} more`

const waitedFor = ({ fenced, holds }: ClusterNode): ReadonlyArray<string> => {
  if (!fenced || holds === undefined) return []
  const { partitions, virtualHosts } = holds
  return [
    ...(partitions.length > 0 ? [`clients wait for the partitions ${listed(partitions)}`] : []),
    ...(virtualHosts.length > 0 ? [`clients wait for AMQP of the tenants ${listed(virtualHosts)}`] : [])
  ]
}

const remarkOf = (node: ClusterNode): string | undefined => {
  const { fenced, probation, report } = node
  if (report?.fault !== undefined) return report.fault
  if (report?.standing === "joining") return "it has no cluster log yet"
  const silent = report === undefined ? ["it does not answer"] : []
  const unheard = fenced && (probation?.cause ?? "silence") === "silence" ? ["it has missed its heartbeats"] : []
  const failing = probation === undefined ? [] : [`it gets no shard groups for now, because ${probation.reason}`]
  const remarks = [...unheard, ...failing, ...silent, ...waitedFor(node)]
  return remarks.length === 0 ? undefined : remarks.join(", and ")
}

export const remarksOn = (nodes: ReadonlyArray<ClusterNode>): ReadonlyArray<string> =>
  nodes.flatMap((node) => {
    const remark = remarkOf(node)
    return remark === undefined ? [] : [`node ${node.nodeId}: ${remark.replace(/\s+/g, " ")}`]
  })

/** Why nobody is replaced where the one that is to go is not there: perhaps since another operator did the same. */
export const notReplaced = (
  { dead, nodeId, address }: { readonly dead: number; readonly nodeId: number; readonly address: string },
  { nodes }: Pick<ClusterStatus, "nodes">
): string => {
  const gone = `there is no node ${dead}`
  const node = nodes.find((one) => one.nodeId === nodeId && one.address === address && one.part !== "observer")
  if (node === undefined) return `${gone}, and node ${nodeId} at ${address} is not a member: see effectmq cluster status`
  return node.part === "learner"
    ? `${gone}, and node ${nodeId} is a learner: effectmq cluster promote ${nodeId} makes it a voter`
    : `${gone}, and node ${nodeId} is already a voter: another operator may have done the same`
}
