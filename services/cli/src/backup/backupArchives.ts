/**
 * Requests the archives of a backup from the admin API.
 */
import { randomUUID } from "node:crypto"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import { type AdminTarget, type CallInput, callAs, receive } from "../adminClient/AdminClient.js"
import { type CliFailure, failed } from "../CliFailure.js"
import { nodesToBackUp } from "./clusterNodes.js"

export interface NodeArchive {
  /** Absent if the command has named no nodes, and the backup needs only one. */
  readonly nodeId?: number
  /** The node is asked when the stream is run. The streams of one backup must run concurrently. */
  readonly content: Stream.Stream<Uint8Array, CliFailure>
}

export const cutOff = failed("backup failed: the broker stopped sending data. See its log for the cause")

const Identity = Schema.Struct({ nodeId: Schema.Int })

const download = (target: AdminTarget, query: NonNullable<CallInput<"GET /backup">["query"]>): NodeArchive["content"] =>
  Stream.unwrap(
    Effect.map(receive(target, "GET /backup", { query }), (content) =>
      Stream.fromReadableStream({ evaluate: () => content, onError: () => cutOff })
    )
  )

/** Without `namedUrls`, the backup contains the nodes that it needs. The last node coordinates the capture and supplies the metadata. */
export const backupArchives = (
  target: AdminTarget,
  namedUrls: ReadonlyArray<string>,
  bytesPerSecond: number
): Effect.Effect<ReadonlyArray<NodeArchive>, CliFailure> =>
  Effect.gen(function* () {
    const urls = namedUrls.length > 0 ? namedUrls : yield* nodesToBackUp(target)
    if (urls.length === 0) return [{ content: download(target, { bytesPerSecond }) }]
    const nodes = yield* Effect.forEach(urls, (url) => {
      const node = { ...target, admin: Option.some(url) }
      return Effect.map(callAs(node, "GET /status", {}, Identity), (identity) => ({ ...node, ...identity }))
    })
    if (nodes.length === 1) return nodes.map((node) => ({ nodeId: node.nodeId, content: download(node, { bytesPerSecond }) }))
    const nodeIds = nodes.map(({ nodeId }) => nodeId)
    for (const [at, { nodeId }] of nodes.entries()) {
      if (nodeIds.indexOf(nodeId) < at)
        return yield* failed(`node ${nodeId} was named twice: give the address of each node, not that of a load balancer`)
    }
    const backupId = randomUUID()
    return nodes.map((node) => ({
      nodeId: node.nodeId,
      content: download(node, { bytesPerSecond, backupId, nodeIds: node === nodes.at(-1) ? nodeIds.join(",") : undefined })
    }))
  })
