/**
 * Finds the nodes that a backup needs, for a command that names none.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import process from "node:process"
import { ListenerAddress } from "@effectmq/schemas/admin/Status"
import { type AdminTarget, adminUrl, call, callAs } from "../adminClient/AdminClient.js"

const answerMsMax = 10_000

/** Only these fields are read, so that the nodes may run another release. */
const Listening = Schema.Array(Schema.Struct({ nodeId: Schema.Int, listeners: Schema.Array(ListenerAddress) }))

const isLoopback = (host: string): boolean => /^(localhost|127(\.\d+){3}|\[?::1\]?)$/.test(host)

/** Has the scheme of `given`, so that a token which travels over TLS never travels without it. */
export const adminUrlOfNode = (given: URL, rpcAddress: string, listeners: ReadonlyArray<ListenerAddress>): string | undefined => {
  const listener = listeners.find(({ name }) => name === (given.protocol === "https:" ? "admin.tls" : "admin.http"))
  const rpcHost = rpcAddress.slice(0, rpcAddress.lastIndexOf(":"))
  if (listener === undefined) return undefined
  // Nodes that call each other on loopback share the machine of the given node.
  if (!isLoopback(rpcHost)) return `${given.protocol}//${rpcHost}:${listener.port}`
  const isOwnAddress = isLoopback(given.hostname) && listener.host.startsWith("127.")
  return `${given.protocol}//${isOwnAddress ? listener.host : given.hostname}:${listener.port}`
}

/**
 * The admin URLs of the cluster's nodes with a voter last, or none if the node of `target` stores every shard group. A node that cannot be
 * reached is left out. The backup then reports the shard groups that it lacks.
 */
export const nodesToBackUp = (target: AdminTarget): Effect.Effect<ReadonlyArray<string>> =>
  Effect.gen(function* () {
    const { askedNodeId, clusterId, groups = [], nodes } = yield* call(target, "GET /cluster")
    const { processStep } = yield* Effect.promise(() => import("@effectmq/server/processes/ProcessPart"))
    const stores = (nodeId: number, replicas: ReadonlyArray<number>) => replicas.some((id) => id % processStep === nodeId)
    if (groups.every(({ replicas }) => replicas.length === 0 || stores(askedNodeId, replicas))) return []
    const listening = yield* callAs(target, "GET /diagnostics", {}, Listening)
    const given = new URL(adminUrl(target))
    const wanted = nodes
      .filter(
        ({ nodeId, part }) =>
          nodeId < processStep && (part === "voter" || groups.some(({ replicas }) => stores(nodeId, replicas)))
      )
      .toSorted((one, other) => Number(one.part === "voter") - Number(other.part === "voter"))
    const reach = ({ address = "", nodeId }: (typeof nodes)[number]) =>
      Effect.gen(function* () {
        if (nodeId === askedNodeId) return [adminUrl(target)]
        const url = adminUrlOfNode(given, address, listening.find((one) => one.nodeId === nodeId)?.listeners ?? [])
        const asked =
          url === undefined ? undefined : call({ ...target, admin: Option.some(url) }, "GET /cluster", { answerMsMax })
        const answer = asked && (yield* Effect.orElseSucceed(asked, () => undefined))
        if (url !== undefined && answer?.clusterId === clusterId && answer.askedNodeId === nodeId) return [url]
        process.stderr.write(
          `Warning: node ${nodeId} is left out, because its admin API cannot be used${url ? ` at ${url}` : ""}.\n`
        )
        return []
      })
    const urls = (yield* Effect.forEach(wanted, reach, { concurrency: "unbounded" })).flat()
    return urls.length > 1 ? urls : []
  }).pipe(
    // The request for the backup then reports the cause, or the missing shard groups.
    Effect.orElseSucceed(() => [])
  )
