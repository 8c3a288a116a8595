/**
 * Reads the records of nodes that have failed recently. A node on probation stores its replicas as usual, but hands its shard groups over and gets
 * none back. `fencing/Probations` writes the records.
 */
import { defaultTenant } from "@effectmq/schemas/Ids"
import { failedNodes, type NodeFailure } from "@effectmq/schemas/metadata/NodeAdmission"
import { get } from "../image/definitionReads.js"
import type { Image } from "../image/Image.js"

export const failureRecordOf = (image: Image, nodeId: number) => get(image, failedNodes, defaultTenant, String(nodeId))

/** The failure for which the node is on probation, if it is. */
export const probationOf = (image: Image, nodeId: number): NodeFailure | undefined => {
  const record = failureRecordOf(image, nodeId)?.value
  return record?.isOnProbation === true ? { cause: record.cause, reason: record.reason } : undefined
}

export const isOnProbation = (image: Image, nodeId: number): boolean => probationOf(image, nodeId) !== undefined

/** Why a fenced node is fenced, as a clause about it. */
export const fenceReasonOf = (image: Image, nodeId: number): string => {
  const failure = probationOf(image, nodeId)
  return failure === undefined || failure.cause === "silence" ? "the leader gets no heartbeats from it" : failure.reason
}
