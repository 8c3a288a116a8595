/**
 * Lets the handler of a change read a resource whose parts the nodes of a cluster sum up. Each node catches up with the metadata first.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"

/** Gives the summed answer to a GET of the path. It gives undefined if the node is alone, or if the GET is refused. */
export class AllNodesReader extends Context.Reference("@effectmq/admin/AllNodesReader", {
  defaultValue: (): ((path: string) => Effect.Effect<unknown>) => () => Effect.undefined
}) {}

export const readFromAllNodes = (resource: string, tenant: string, name: string): Effect.Effect<unknown> =>
  Effect.flatMap(AllNodesReader, (read) =>
    read(`/api/v1/${resource}/${encodeURIComponent(name)}?tenant=${encodeURIComponent(tenant)}`)
  )
