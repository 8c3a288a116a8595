/**
 * What Fetch and OffsetCommit tell `ConsumerTraces`, while tracing is on.
 */
import type { Call } from "../requests/Api.js"
import type { Collected } from "./collectReads.js"

export const traceFetch = ({ client, clientId, session }: Call, { readByEntry, sizeBytes }: Collected): void => {
  const { principal, traces } = client
  if (!traces.spans.isOn) return
  const reads = Array.from(readByEntry, ([{ followed, index, offset, partition }, { batches, messageCount }]) => {
    const topic = (partition ?? followed)?.topic.name ?? ""
    // Messages of the old format have no headers, and so no trace context.
    return {
      tenant: principal.tenant,
      clientId,
      topic,
      partition: index,
      fromOffset: offset,
      batches: messageCount === undefined ? batches : []
    }
  })
  session.budget.charge((traces.fetched(reads) >> 7) + (sizeBytes >> 10))
}

interface Committed {
  readonly topic: string
  readonly partition: number
  readonly committed: { readonly offset: number }
}

export const traceCommit = ({ client, clientId }: Call, groupId: string, commits: ReadonlyArray<Committed>): void => {
  const { principal, traces } = client
  if (!traces.spans.isOn) return
  for (const { committed, partition, topic } of commits) {
    traces.committed({ tenant: principal.tenant, clientId, topic, partition, groupId, offset: committed.offset })
  }
}
