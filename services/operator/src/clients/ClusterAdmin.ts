/**
 * Finds a node of a cluster whose admin API answers with a majority behind it.
 */
import { HttpClient } from "effect/http/HttpClient"
import { ClusterStatus } from "@effectmq/schemas/admin/Cluster"
import type { AnswerOf } from "@effectmq/schemas/admin/RouteCall"
import { GroupStatus } from "@effectmq/schemas/admin/ShardGroups"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { tokenOfPod } from "../core/AdminTokens.js"
import { isDeleted, isReady, type KubeObject, type Pod } from "../core/Objects.js"
import type { Live } from "../core/Observed.js"
import { labelNames } from "../core/Roster.js"
import { type AdminRequest, adminRequest } from "../core/Step.js"
import { adminEndpoint, plainUrlOf, type SecretReader } from "./adminEndpoint.js"
import { orMissing, RequestFailed, requestJson, withAnswerLimit } from "./Http.js"

export type AdminCall = (request: AdminRequest) => Effect.Effect<unknown, RequestFailed>

export interface ClusterAdmin {
  readonly live: Live
  readonly call: AdminCall
}

const readTimeoutMs = 8000
const healthTimeoutMs = 3000
const changeTimeoutMs = 30_000
const podsAskedMax = 4

const unusable = (message: string) => new RequestFailed({ status: 0, message })

const idOf = ({ metadata }: Pod) => Number(metadata.labels?.[labelNames.node])
const isRunning = (pod: Pod) => pod.status?.podIP !== undefined && !isDeleted(pod)

const Health = Schema.Struct({
  fault: Schema.optional(Schema.String),
  degraded: Schema.optional(Schema.String),
  status: Schema.String
})

/** The nodes whose pods are not ready although the nodes are sound: they wait for a quorum or for replicas, or have just become ready. */
export const soundIdsOf = (pods: ReadonlyArray<Pod>): Effect.Effect<ReadonlyArray<number>, never, HttpClient> =>
  Effect.gen(function* () {
    const client = yield* HttpClient
    const isSound = (pod: Pod) =>
      client.get(`${plainUrlOf(pod)}/health/ready`).pipe(
        Effect.flatMap((response) => response.json),
        withAnswerLimit,
        Effect.flatMap(Schema.decodeUnknownEffect(Health)),
        Effect.timeout(healthTimeoutMs),
        Effect.match({
          onFailure: () => false,
          onSuccess: ({ degraded, fault, status }) => status === "serving" && (fault === undefined || degraded !== undefined)
        })
      )
    const unready = pods.filter((pod) => isRunning(pod) && !isReady(pod))
    return (yield* Effect.filter(unready, isSound, { concurrency: "unbounded" })).map(idOf)
  })

type StatusRoute = "GET /cluster" | "GET /cluster/groups"

const through = (pod: Pod, token: string, readSecret: SecretReader) =>
  Effect.gen(function* () {
    const endpoint = yield* adminEndpoint(pod, readSecret)
    const call: AdminCall = ({ body, mayBeMissing, method, path }) => {
      const url = `${endpoint.url}/api/v1${path}`
      const timeoutMs = method === "GET" ? readTimeoutMs : changeTimeoutMs
      const sent = Effect.scoped(
        Effect.flatMap(endpoint.client, (client) => requestJson(client, { method, url, token, body, timeoutMs }))
      )
      return mayBeMissing === true ? orMissing(sent) : sent
    }
    const read = <Name extends StatusRoute, I>(route: Name, schema: Schema.Codec<AnswerOf<Name>, I>) => {
      const request = adminRequest<StatusRoute>(route, {})
      return Effect.flatMap(call(request), (answer) =>
        Effect.mapError(Schema.decodeUnknownEffect(schema)(answer), () =>
          unusable(`unexpected response from ${request.path}: upgrade the operator`)
        )
      )
    }
    const { nodes, stale } = yield* read("GET /cluster", ClusterStatus)
    if (stale) return yield* unusable("no majority of the voters answers")
    const admin: ClusterAdmin = { call, live: { nodes, groups: yield* read("GET /cluster/groups", Schema.Array(GroupStatus)) } }
    return admin
  }).pipe(Effect.mapError(({ message }) => unusable(`${pod.metadata.name}: ${message}`)))

/** Ready pods are asked first, and among them the lowest numbers, which leave last. */
export const connect = (
  pods: ReadonlyArray<Pod>,
  { secret, tokens }: { readonly secret: KubeObject | undefined; readonly tokens: KubeObject | undefined },
  readSecret: SecretReader
): Effect.Effect<ClusterAdmin, RequestFailed, HttpClient> => {
  const running = pods
    .filter(isRunning)
    .sort((one, other) => Number(isReady(other)) - Number(isReady(one)) || idOf(one) - idOf(other))
  if (running.length === 0) return Effect.fail(unusable("no pod runs"))
  const ask = (pod: Pod) => {
    const token = tokenOfPod(pod, secret, tokens)
    return token === undefined ? Effect.fail(unusable("the cluster's Secret has no adminToken")) : through(pod, token, readSecret)
  }
  return Effect.firstSuccessOf(running.slice(0, podsAskedMax).map(ask))
}
