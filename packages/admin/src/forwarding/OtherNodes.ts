/**
 * The admin API of a cluster is one: what lives on one node alone is found through any other.
 *
 * | request | asked |
 * | --- | --- |
 * | lists of sessions, connections, subscriptions, slow subscribers, consumer groups, delayed messages, errors of clients, backlog and changes; whom a rule would shut out | all nodes, and put together |
 * | one session, one connection, one group, one delayed message | this node, then the others until one has it; 503 if a silent one may |
 * | counters of rules and connectors | all nodes, and summed |
 * | deleting a retained message | all nodes, since any of them may hold it |
 * | reading retained messages, on a node without a shard group | another node |
 * | shard groups | their owners |
 * | what has a home, such as a virtual host | the node that has it |
 * | a protocol's resource, publishes, records and routing, on a node without protocols | a broker, which goes by this table |
 *
 * The node that receives a request authenticates its caller, and passes the identity on. A node that does not answer is left out of a list: see `untilComplete`.
 */
import type { Responder } from "../http/dispatch.js"
import { parseWithBigInts } from "@effectmq/schemas/json/ExactJson"
import type { GroupStatus } from "@effectmq/schemas/admin/ShardGroups"
import { brokerGroups } from "@effectmq/messaging/cluster/BrokerNodes"
import { isFinalized } from "@effectmq/metadata/core/cluster/compatibility"
import { groupsOf } from "@effectmq/metadata/core/placement/Groups"
import { stateOf } from "@effectmq/cluster/placement/GroupControl"
import { Metadata } from "@effectmq/metadata/Metadata"
import { brokerNodes } from "@effectmq/messaging/cluster/BrokerNodes"
import { MetricsExporter } from "@effectmq/metrics/MetricsExporter"
import { Meters } from "@effectmq/metrics/Meters"
import { isLoading } from "@effectmq/metrics/StoredGauges"
import type { NodeTarget } from "@effectmq/network/nodes/NodeTransport"
import { staleHeader } from "@effectmq/schemas/admin/AdminError"
import { defaultTenant } from "@effectmq/schemas/Ids"
import type { RouteNotFound } from "effect/http/HttpServerError"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type { Scope } from "effect/Scope"
import { faultOf, NodeState } from "../NodeState.js"
import { processStep } from "../ProcessLayout.js"
import { AdminCaller, administrator } from "../AdminCaller.js"
import { AdminError, errorResponse } from "../http/AdminRequest.js"
import { currentTraceparent, tracedAnswer } from "../http/AdminSpans.js"
import { withErrors } from "../AdminServer.js"
import { forwardedBody } from "./forwardedBody.js"
import { forPreviousRelease } from "./forPreviousRelease.js"
import { bodyOf, conditionsOf, requestOf } from "./forwardedHttp.js"
import { joinLongLists } from "./joinLists.js"
import { type Answered, textOf } from "./longAnswers.js"
import { type Asked, answerMsMax, importMsMax, nodeRequests } from "./nodeRequests.js"
import { byClientId, type ListOrder, type MergedList, mergedLists } from "../http/ListOrder.js"
import { AllNodesReader } from "../http/readFromAllNodes.js"
import * as Portion from "../http/Portion.js"
import { loadingReason, restoringReason, untilComplete } from "./untilComplete.js"
import type { Resources } from "../Protocol.js"
import type { Routes } from "../http/Routes.js"

type App<R> = Responder<AdminError | RouteNotFound, R>
type Api = App<HttpServerRequest.HttpServerRequest>

const unavailable = (message: string) => new AdminError({ status: 503, error: "NodeUnavailable", message })

/** Every node has these routes, but they need the registry, the rules and the subscribers of a broker. */
const ofBrokers: ReadonlySet<string> = new Set(["publish", "records", "routing", "subscribers"])

/** A node that keeps giving signs of life may take so long for a list or an object that only it has. */
const readMsMax = 120_000
/** Probes of readiness often give up after a second. */
const faultMsMax = 500
const progressMsMax = 2_000

/** What this node itself answers, refusals included. The answer is whole unless the request has `takesStream`. */
const answerOf = (
  app: Api,
  { body, caller = administrator, headers, method, takesStream, url }: Asked
): Effect.Effect<Answered> => {
  const request = requestOf(method, url, body, headers && { headers: { ...headers, "content-type": "application/json" } })
  const answered = (response: HttpServerResponse.HttpServerResponse): Effect.Effect<Answered> => {
    const long = Portion.longBodyOf(response)
    const first = long ? Portion.firstPortionOf(long) : Effect.promise(async () => ({ body: await bodyOf(response) }))
    return Effect.map(first, (portion) => ({ ...portion, status: response.status, stale: response.headers[staleHeader] }))
  }
  return (takesStream === true ? app : Effect.flatMap(app, Portion.wholeResponseOf)).pipe(
    withErrors,
    Effect.flatMap(answered),
    Effect.catchCause((cause) =>
      Effect.andThen(
        Effect.logError("a request of another node to the admin API failed", cause),
        answered(
          errorResponse(
            new AdminError({ status: 500, error: "Internal", message: "the request failed: see the log of the broker" })
          )
        )
      )
    ),
    Effect.provideService(HttpServerRequest.HttpServerRequest, request),
    Effect.provideService(AdminCaller, caller)
  )
}

const responseOf = (answer: Answered) => {
  const { body, stale, status } = answer
  const headers = stale === undefined ? {} : { [staleHeader]: stale }
  return body.length === 0 ? HttpServerResponse.empty({ status, headers }) : Portion.responseOf(answer, { status, headers })
}

/** Of a 404. Tenants and topics are in the metadata, which all nodes share. */
const isUnknownToAll = (answer: Answered): boolean => ["UnknownTenant", "UnknownTopic"].includes(JSON.parse(textOf(answer)).error)

const isGone = (answer: Answered | undefined): boolean => answer?.status === 204 || answer?.status === 404

type Listed = ReadonlyArray<unknown> | Readonly<Record<string, unknown>>

/** Lists as one, in the order if there is one (`true`: by client id). Those that have an order or say `more` are cut to the limit. */
export const together = (answers: ReadonlyArray<Listed>, limit: number, order: ListOrder | boolean = false): Listed => {
  const compare = order === true ? byClientId : order
  const [first] = answers as readonly [Listed]
  if (Array.isArray(first)) {
    const items = answers.flatMap((answer) => answer as ReadonlyArray<unknown>)
    return compare ? items.sort(compare).slice(0, limit) : items
  }
  const merged: Record<string, unknown> = { ...first }
  const all = answers as ReadonlyArray<Readonly<Record<string, unknown>>>
  let isCut = false
  for (const [key, value] of Object.entries(first)) {
    if (!Array.isArray(value)) continue
    const items = all.flatMap((answer) => answer[key] as ReadonlyArray<unknown>)
    if (compare) items.sort(compare)
    isCut ||= items.length > limit
    merged[key] = items.slice(0, limit)
  }
  if ("more" in merged) merged["more"] = isCut || all.some(({ more }) => more === true)
  return merged
}

const resourceOf = (path: string): string => path.split("/")[1] ?? ""

/** An import beyond `importBytesMax` is refused, and is not passed on. */
export const make = (
  app: Api,
  resources: ReadonlyArray<Resources>,
  routes: Routes,
  importBytesMax = 64 * 1024 * 1024
): Effect.Effect<Api, never, Scope> =>
  Effect.gen(function* () {
    const nodes = yield* brokerNodes
    if (nodes === undefined) return app
    const groups = yield* brokerGroups
    const metadata = Option.getOrThrow(yield* Effect.serviceOption(Metadata))
    const unserved = () => {
      const image = metadata.image()
      return [
        ...new Set(
          groupsOf(image).flatMap((group) => (["offline", "recovering"].includes(stateOf(image, group)) ? [group.owner] : []))
        )
      ]
    }
    const lists = new Map([mergedLists, ...resources.map((one) => one.lists ?? {})].flatMap((one) => Object.entries(one)))
    const homesByResource = new Map(resources.flatMap((one) => Object.entries(one.homes ?? {})))
    const served = new Set(Object.keys(routes).map(resourceOf))
    const state = Option.getOrUndefined(yield* Effect.serviceOption(NodeState))
    const exporter = Option.getOrUndefined(yield* Effect.serviceOption(MetricsExporter))
    const metrics = Effect.map(exporter?.scrape() ?? Effect.succeed(""), (body): Answered => ({ status: 200, body }))
    const meters = Option.getOrUndefined(yield* Effect.serviceOption(Meters))
    /** This node's answer. It is marked if it may lack the part of a shard group. */
    const ownAnswer = (asked: Asked) =>
      Effect.gen(function* () {
        const isOfGroups = lists.get(asked.url.split(/[/?]/)[3] ?? "")?.isOfGroups === true
        const lacksGroup = () => isOfGroups && meters !== undefined && isLoading(meters)
        const lackedGroup = lacksGroup()
        const answer = yield* answerOf(app, asked)
        const isConfirmed = (answer.stale ?? restoringReason) === restoringReason
        return isConfirmed && (lackedGroup || lacksGroup()) ? { ...answer, stale: loadingReason } : answer
      })
    // Until the routing below exists.
    let ofCluster = app
    const send = yield* nodeRequests(nodes, importBytesMax, (asked) => {
      const { isForwarded, traceparent, url } = asked
      if (url === "/fault") return Effect.succeed({ status: 200, body: (state && faultOf(state)) ?? "" })
      if (url === "/metrics") return metrics
      return tracedAnswer(
        isForwarded === true && resources.length > 0 ? answerOf(ofCluster, asked) : ownAnswer(asked),
        traceparent
      )
    })
    const within = (waitMsMax: number, answer: Effect.Effect<Answered | undefined>) =>
      Effect.map(Effect.timeoutOption(answer, waitMsMax), Option.getOrUndefined)
    /** Returns the first portion of the answer, for a caller that only passes it on. */
    const begin = (target: NodeTarget, asked: Asked) =>
      Effect.flatMap(currentTraceparent, (traceparent) => {
        const toTarget = (request: Asked) => send(target, { ...request, traceparent })
        return isFinalized(metadata.image()) ? toTarget(asked) : forPreviousRelease(toTarget, asked)
      })
    /** Returns the whole answer. One that breaks off counts as none. */
    const ask = (target: NodeTarget, asked: Asked, waitMsMax = answerMsMax): Effect.Effect<Answered | undefined> => {
      const completed = (first: Answered | undefined) =>
        first === undefined ? Effect.succeed(first) : Effect.catchDefect(Portion.whole(first), () => Effect.succeed(undefined))
      return within(waitMsMax, Effect.flatMap(begin(target, asked), completed))
    }
    const others = () => nodes.alive().filter(({ nodeId }) => nodeId !== nodes.transport.nodeId)
    const ofAllRoles = () =>
      [...metadata.image().nodesById.values()].flatMap(({ fencedAtMs, nodeId, rpcAddress: address }) =>
        nodeId === nodes.transport.nodeId || fencedAtMs !== undefined || address === undefined ? [] : [{ nodeId, address }]
      )

    if (state !== undefined && nodes.transport.nodeId < processStep) {
      const isProcess = ({ nodeId }: NodeTarget) => nodeId > processStep && nodeId % processStep === nodes.transport.nodeId
      state.ofProcesses = (url) =>
        Effect.forEach(others().filter(isProcess), (target) => ask(target, { method: "GET", url, body: "" }), {
          concurrency: "unbounded"
        }).pipe(Effect.map((answers) => answers.flatMap((answer) => (answer?.status === 200 ? [textOf(answer)] : []))))
      const faultAt = (target: NodeTarget) =>
        Effect.map(ask(target, { method: "GET", url: "/fault", body: "" }, faultMsMax), (answer) =>
          answer?.status === 200 && answer.body.length > 0
            ? [`process ${1 + Math.floor(target.nodeId / processStep)}: ${textOf(answer)}`]
            : []
        )
      state.faultOfProcesses = Effect.suspend(() =>
        Effect.forEach(others().filter(isProcess), faultAt, { concurrency: "unbounded" })
      ).pipe(Effect.map((faults) => faults.flat()[0]))
    }

    /** The first answer is that of this node. */
    const partsOf = (asked: Asked, list: MergedList) =>
      Effect.gen(function* () {
        const own = yield* ownAnswer(asked)
        const targets = own.status !== 200 ? [] : list.isOfAllRoles === true ? ofAllRoles() : others()
        const answers = yield* Effect.forEach(targets, (target) => ask(target, asked), { concurrency: "unbounded" })
        const value = [own, ...answers.flatMap((answer) => (answer?.status === 200 ? [answer] : []))]
        const ownsGroup = (nodeId: number) => groupsOf(metadata.image()).some(({ owner }) => owner === nodeId)
        const silent = targets.find(({ nodeId }, at) => answers[at]?.status !== 200 && ownsGroup(nodeId))
        const gap = silent
          ? `node ${silent.nodeId} does not answer`
          : [loadingReason, restoringReason].find((reason) => value.some(({ stale }) => stale === reason))
        const lacksMajority = own.stale !== undefined && ![loadingReason, restoringReason].includes(own.stale)
        return { value, gap: list.isOfGroups === true ? gap : undefined, isFinal: own.status !== 200 || lacksMajority }
      })

    const listed = (asked: Asked, limit: number, order: ListOrder | boolean, list: MergedList = {}) =>
      Effect.gen(function* () {
        const { isOfGroups, sum } = list
        const parts = partsOf(asked, list)
        const { gap, value } = yield* isOfGroups === true && asked.method === "GET" ? untilComplete(metadata, parts) : parts
        const [first, ...good] = value
        const own = { ...first, stale: first.stale ?? gap }
        if (own.status !== 200) return responseOf(own)
        const long = sum === undefined && order === false ? joinLongLists([own, ...good].map(({ body }) => body)) : undefined
        if (long !== undefined) return responseOf({ ...own, ...(yield* long) })
        const all = [own, ...good].map((answer) => parseWithBigInts(textOf(answer)) as Listed)
        return responseOf({ ...own, body: JSON.stringify(sum?.(all, gap !== undefined) ?? together(all, limit, order)) })
      })

    const summed = (asked: Asked, list: MergedList) =>
      Effect.map(partsOf(asked, list), ({ value }) =>
        value[0].status === 200 ? list.sum?.(value.map((answer) => parseWithBigInts(textOf(answer)))) : undefined
      )

    /** Each group as its primary reports it. */
    const ofPrimaries = (asked: Asked) =>
      Effect.gen(function* () {
        const own = yield* answerOf(app, asked)
        if (own.status !== 200) return responseOf(own)
        const groupsIn = (answer: Answered | undefined): ReadonlyArray<GroupStatus> =>
          answer?.status === 200 ? JSON.parse(textOf(answer)) : []
        const primaries = [...metadata.image().nodesById.values()].flatMap(({ fencedAtMs, nodeId, rpcAddress: address }) => {
          const isAsked = nodeId !== nodes.transport.nodeId && fencedAtMs === undefined
          return isAsked && address !== undefined && groupsIn(own).some(({ primary }) => primary === nodeId)
            ? [{ nodeId, address }]
            : []
        })
        const reportOf = (target: NodeTarget) =>
          Effect.map(ask(target, asked, progressMsMax), (answer) =>
            groupsIn(answer).filter(({ primary }) => primary === target.nodeId)
          )
        const reported = (yield* Effect.forEach(primaries, reportOf, { concurrency: "unbounded" })).flat()
        const all = groupsIn(own).map((group) => {
          const { followers, problem, sizeBytes } = reported.find(({ groupId }) => groupId === group.groupId) ?? group
          return { ...group, followers, problem, sizeBytes }
        })
        return responseOf({ ...own, body: JSON.stringify(all) })
      })

    /** `lost`: the owners of shard groups that may have it and are not served. */
    const found = (asked: Asked, lost: ReadonlyArray<number>) =>
      Effect.gen(function* () {
        const own = yield* ownAnswer(asked)
        if (own.status !== 404) return responseOf(own)
        const silent = new Set(own.stale === loadingReason ? [...lost, nodes.transport.nodeId] : lost)
        for (const target of others()) {
          const answer = yield* ask(target, asked, asked.method === "GET" ? readMsMax : answerMsMax)
          if (answer !== undefined && answer.status !== 404) return responseOf(answer)
          if (answer === undefined || answer.stale === loadingReason) silent.add(target.nodeId)
        }
        if (silent.size === 0 || isUnknownToAll(own)) return responseOf(own)
        return yield* Effect.fail(
          unavailable(`not found on the reachable nodes, but node ${[...silent].join(" or ")} may have it: try again later`)
        )
      })

    /** A fenced node hears of the removal when it is back. */
    const deletedEverywhere = (asked: Asked) =>
      Effect.gen(function* () {
        const own = yield* answerOf(app, asked)
        if (!isGone(own)) return responseOf(own)
        const targets = others()
        const answers = yield* Effect.forEach(targets, (target) => ask(target, asked), { concurrency: "unbounded" })
        const left = targets.filter((_, at) => !isGone(answers[at])).map(({ nodeId }) => nodeId)
        if (left.length > 0)
          return yield* Effect.fail(unavailable(`node ${left.join(" and ")} may still have it: try again later`))
        return responseOf(answers.find((answer) => answer?.status === 204) ?? own)
      })

    /** The first broker that answers does so for all. A change is sent once: a silent broker may have made it. */
    const forwarded = (asked: Asked) =>
      Effect.gen(function* () {
        const isRead = asked.method === "GET"
        for (const target of others().slice(0, isRead ? undefined : 1)) {
          const answer = yield* within(isRead ? readMsMax : importMsMax, begin(target, { ...asked, isForwarded: true }))
          if (answer !== undefined) return responseOf(answer)
        }
        return yield* Effect.fail(unavailable("this node serves no protocol, and no broker answers: try again later"))
      })

    ofCluster = Effect.gen(function* () {
      const request = yield* HttpServerRequest.HttpServerRequest
      const { pathname, searchParams } = new URL(request.url, "http://localhost")
      const [resource = "", ...rest] = pathname.split("/").slice(3)
      const homes = homesByResource.get(resource)
      const isImport = pathname === homes?.importPath
      const body = forwardedBody(request, pathname, yield* AdminCaller, { path: homes?.importPath, bytesMax: importBytesMax })
      // The home refuses what the other nodes cannot pass on, even if the route would ignore the body.
      if (homes !== undefined) yield* body.checkLength
      if (resource === "retained" && request.method === "DELETE") {
        return yield* deletedEverywhere({ method: "DELETE", url: request.url, body: "", caller: yield* AdminCaller })
      }
      const read: Asked = { method: request.method, url: request.url, body: "", caller: yield* AdminCaller }
      if (pathname === "/api/v1/cluster/groups") return yield* ofPrimaries(read)
      const standIn = resource === "retained" ? groups?.standIn("") : undefined
      const retained = standIn && (yield* ask(standIn, read))
      if (retained !== undefined) return responseOf(retained)
      if (resources.length === 0 && ofBrokers.has(resource) && others().length > 0) {
        return yield* forwarded({ ...read, body: yield* body.text })
      }
      const isTrial = pathname === "/api/v1/acl/try/rule"
      const list = lists.get(resource)
      if (list?.sum !== undefined) {
        if (request.method === "GET") return yield* listed(read, 0, false, list)
        return yield* Effect.provideService(app, AllNodesReader, (url) => summed({ ...read, method: "GET", url }, list))
      }
      const home = homes?.of(searchParams.get("tenant") ?? defaultTenant)
      const isElsewhere = resources.length === 0 && !served.has(resource) && others().length > 0
      if (!isTrial && list === undefined && home === undefined && !isElsewhere) return yield* app
      if (home?.is === "lost") {
        return yield* Effect.fail(unavailable(`the ${homes?.noun} is on node ${home.nodeId}, which is lost: try again later`))
      }
      const headers = request.method === "GET" ? undefined : conditionsOf(request)
      const asked: Asked = { ...read, body: yield* body.text, ...(headers && { headers }) }
      // The router also knows other spellings of this node's own paths, such as streams, which cannot be passed on.
      if (isElsewhere) return yield* Effect.catchTag(app, "RouteNotFound", () => forwarded(asked))
      if (home?.is === "there") {
        const waitMsMax = isImport ? importMsMax : request.method === "GET" ? readMsMax : answerMsMax
        const answer = yield* within(waitMsMax, begin(home.target, asked))
        if (answer !== undefined) return responseOf(answer)
        return yield* Effect.fail(unavailable(`node ${home.target.nodeId}, which has the ${homes?.noun}, does not answer`))
      }
      // A connection belongs to a node, so an offline shard group cannot have it.
      const isConnection = resource === "connections" || resource === "amqp-connections"
      if (rest.length > 0 && !isTrial) return yield* found(asked, isConnection ? [] : unserved())
      const limit = Number(searchParams.get("limit") ?? list?.limit ?? 100)
      return yield* listed(asked, limit > 0 ? limit : 100, list?.order?.(searchParams) ?? false, list)
    })
    return ofCluster
  })
