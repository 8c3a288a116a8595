/**
 * The partitions of a topic with their offsets, and in a cluster with their nodes. The nodes are also shown while a partition is offline.
 */
import type { ClusterStatus } from "@effectmq/schemas/admin/Cluster"
import type { TopicPartition } from "@effectmq/schemas/admin/Topics"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { useLive } from "../live.js"
import { GroupState } from "../node/Nodes.js"
import { caller } from "../rights.js"
import { bytes, number } from "../text.js"
import { type Column, Table } from "../ui.js"

export const Partitions = ({
  topic,
  offsets
}: {
  readonly topic: Topic
  readonly offsets: ReadonlyArray<TopicPartition> | undefined
}) => {
  const groups = useLive<ClusterStatus>(caller.value?.tenant === undefined ? ["cluster"] : undefined).data?.groups
  const groupOf = (partition: number) => groups?.find(({ groupId }) => groupId === topic.owners?.[partition])
  const figure = (head: string, text: (of: TopicPartition) => string): Column<number> => ({
    head,
    right: true,
    cell: (partition) => (offsets?.[partition] === undefined ? "–" : text(offsets[partition]))
  })
  const ofCluster: ReadonlyArray<Column<number>> = [
    { head: "Node", cell: (partition) => groupOf(partition)?.owner ?? "none yet" },
    { head: "Replicas on", cell: (partition) => groupOf(partition)?.replicas.join(", ") },
    { head: "State", cell: (partition) => <GroupState of={groupOf(partition)} /> }
  ]
  return (
    <Table<number>
      label="Offsets"
      items={[...Array(topic.partitions).keys()]}
      id={(partition) => partition}
      none="No partitions."
      columns={[
        { head: "Partition", cell: (partition) => partition },
        figure("Records", ({ endOffset, startOffset }) => number(endOffset - startOffset)),
        figure("Start offset", ({ startOffset }) => number(startOffset)),
        figure("End offset", ({ endOffset }) => number(endOffset)),
        figure("Size", ({ sizeBytes }) => bytes(sizeBytes)),
        ...(groups === undefined ? [] : ofCluster)
      ]}
    />
  )
}
