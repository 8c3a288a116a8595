/**
 * A job's copied position can lie beyond the copied records. A restore of the source gives those offsets to other records, which the job
 * would skip after a failover. The source may never report the job again, so the mirror limits the position without asking.
 */
import type { Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { clusterMirrors } from "@effectmq/schemas/metadata/ClusterMirror"
import { type JobPosition, sourceJobs } from "@effectmq/schemas/metadata/SourceJob"
import * as Effect from "effect/Effect"
import type { ValuesByTopicId } from "../history/PartitionChanges.js"
import { inChunks, type MirrorContext } from "../MirrorContext.js"
import { fitted, limitedToCopy, type NewHistory } from "./jobPositions.js"

/** Positions and definitions in one change of the metadata. */
const changeSizeMax = 250

export const limitPositions = async <History extends NewHistory>(
  context: MirrorContext,
  histories: ValuesByTopicId<History>,
  limit: (jobId: string, position: JobPosition, history: History) => JobPosition = limitedToCopy
): Promise<void> => {
  const { host, identity } = context
  const historiesByTopic = new Map(Array.from(histories.values(), (one) => [one.topic.name, one]))
  const all = host.metadata.image().definitions.setOf(sourceJobs.kind, identity.tenant).byName.values()
  const jobs = [...all].flatMap(({ name }) => {
    const [mirrorId, jobId, topic] = name.split("/")
    const changed = historiesByTopic.get(topic)
    return mirrorId === identity.id && changed !== undefined ? [{ ...changed, name, jobId }] : []
  })
  for (const chunk of inChunks(jobs, changeSizeMax, ({ topic }) => topic.partitions + 5)) {
    const stepsIn = (image: Image) => {
      const mirror = context.definitionIn(image)
      if (mirror === undefined || !context.isCopying) return []
      const steps = chunk.flatMap(({ byPartition, jobId, name }) => {
        const stored = Definitions.get(image, sourceJobs, identity.tenant, name)
        if (stored === undefined) return []
        const positions = stored.value.positions.map((position, partition) => {
          const history = byPartition.get(partition)
          return history === undefined ? position : limit(jobId, position, history)
        })
        // The version rejects the earlier answers that still wait for their outputs.
        const value = { ...stored.value, positions: fitted(positions), askedAtVersion: image.version + 1 }
        return [Definitions.put(sourceJobs, name, value, stored.revision)]
      })
      return steps.length === 0 ? [] : [...steps, Definitions.unchanged(clusterMirrors, identity.name, mirror.revision)]
    }
    await host.run(Definitions.update(identity.tenant, (image) => Effect.succeed({ steps: stepsIn(image), result: undefined })))
  }
}
