/**
 * The sound replica's side of `repair/1`: answers one read at a time.
 */
import type { NodeLink, NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import { encodeEntry } from "@effectmq/schemas/journal/JournalEntry"
import { type RepairAnswer, RepairRequest } from "@effectmq/schemas/journal/RepairMessage"
import { asStorageError } from "../storageCalls.js"
import { MessageLink } from "../MessageLink.js"
import { readForRepair } from "./readForRepair.js"
import type { Replica } from "../replica/Replica.js"

/** `replicaFor` returns this node's replica of a group, provided that the metadata name the other node as a replica too. */
export const acceptRepair = (
  replicaFor: (groupId: number, otherNodeId: number) => Replica | undefined,
  nodeLink: NodeLink
): NodeLinkHandler => {
  let releaseCompaction: (() => void) | undefined
  let isReading = false
  const answer = async (request: RepairRequest): Promise<RepairAnswer> => {
    const replica = replicaFor(request.groupId, nodeLink.peerNodeId)
    if (replica === undefined) return { problem: "it does not share this shard group" }
    if (request.holdsCompaction) releaseCompaction ??= replica.holdCompaction()
    const { batches, nextOffset, startOffset } = await readForRepair(replica, request)
    const operations = batches.map((payload) => ({ kind: "append", key: "", payload }) as const)
    link.send(encodeEntry(0, 0, operations))
    return { startOffset, nextOffset }
  }
  const link: MessageLink<RepairAnswer, RepairRequest> = new MessageLink(
    nodeLink,
    RepairRequest,
    (message) => {
      if (Buffer.isBuffer(message)) return link.close("a request must be JSON")
      if (isReading) return link.close("a request came before the last one was answered")
      isReading = true
      void answer(message)
        .catch((cause) => ({ problem: asStorageError(cause).message }))
        .then((answered) => {
          isReading = false
          link.send(answered)
        })
    },
    () => releaseCompaction?.()
  )
  return link
}
