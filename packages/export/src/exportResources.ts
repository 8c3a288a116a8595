/**
 * `/topics/:name/export` of the admin API. What it needs is loaded by the first request.
 */
import { MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import { disconnect } from "@effectmq/admin/http/disconnect"
import { AdminError, audited, badRequest, notFound, ok, pathPart } from "@effectmq/admin/http/AdminRequest"
import { checkMayReadTopic, type RightsNeeds } from "@effectmq/admin/callers/CallerRights"
import { handle, type RouteRequest } from "@effectmq/admin/http/handle"
import { checkStillIn } from "@effectmq/admin/watches/EventsResource"
import type { Resources } from "@effectmq/admin/Protocol"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { isInternalTopic } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { ExportPlan } from "@effectmq/schemas/admin/Export"
import { exportRoutes, type PlanQuery } from "@effectmq/schemas/admin/routes/exportRoutes"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { Downloads } from "./Downloads.js"
import type { PartitionRange } from "./TopicExport.js"

const contentTypes = {
  parquet: "application/vnd.apache.parquet",
  arrow: "application/vnd.apache.arrow.stream",
  jsonl: "application/x-ndjson"
}

const loaded = Effect.promise(() => import("./TopicExport.js"))

const rangesOf = (topic: Topic, { range, ...bounds }: typeof PlanQuery.Type) =>
  Effect.gen(function* () {
    const exports = yield* loaded
    const given = range?.split(",").map((part): PartitionRange => {
      const [partition, from, to] = part.split(/[:-]/).map(Number)
      return { partition, from, to }
    })
    const partitions = given?.map((one) => one.partition) ?? [bounds.partition ?? 0]
    if (partitions.some((one) => one >= topic.partitions) || new Set(partitions).size < partitions.length) {
      return yield* badRequest(`topic ${topic.name} has partitions 0 to ${topic.partitions - 1}; name each at most once`)
    }
    if (given === undefined) return yield* exports.rangesOf(topic, bounds)
    if ((bounds.partition ?? bounds.from ?? bounds.to ?? bounds.sinceMs ?? bounds.untilMs) !== undefined) {
      return yield* badRequest("a range cannot be combined with other bounds")
    }
    const heldRanges = yield* exports.rangesOf(topic, {}, partitions)
    for (const [at, { from, partition, to }] of given.entries()) {
      if (from > to) return yield* badRequest(`the range of partition ${partition} ends before it begins`)
      const held = heldRanges[at]
      if (from === to || (from >= held.from && to <= held.to)) continue
      const message = `partition ${partition} holds the offsets ${held.from} to ${held.to} now, not ${from} to ${to}`
      return yield* new AdminError({ status: 409, error: "OffsetOutOfRange", message })
    }
    return given
  }).pipe(Effect.catchTag("StorageError", ({ _tag, message }) => new AdminError({ status: 503, error: _tag, message })))

const planOf = (wished: typeof PlanQuery.Type) =>
  Effect.gen(function* () {
    const name = yield* pathPart("name")
    const image = (yield* Metadata).image()
    const topic = isInternalTopic(name) ? undefined : topicOf(image, wished.tenant, name)
    if (topic === undefined) return yield* notFound(`there is no topic ${name} in tenant ${wished.tenant}`)
    const { columnSchema } = yield* Effect.promise(() => import("./FileEncoder.js"))
    const columns = yield* Effect.mapError(columnSchema(image, { ...wished, topic: name }), ({ message }) => notFound(message))
    const ranges = yield* rangesOf(topic, wished)
    const range = ranges.map(({ from, partition, to }) => `${partition}:${from}-${to}`).join()
    const plan: ExportPlan = { range, subject: columns?.subject, version: columns?.version ?? 0 }
    return { topic, ranges, plan }
  })

/** `runningMax` limits the exports that run at a time. The default is 8. */
export const exportResourcesUpTo = (runningMax?: number): Effect.Effect<Resources, never, ShardEngines | Metadata> =>
  Effect.map(Effect.context<ShardEngines | Metadata>(), (context) => {
    const downloads = new Downloads(Context.get(context, MemoryBudget), runningMax)
    const inNode = <A, E, R>(effect: Effect.Effect<A, E, R>) =>
      Effect.updateContext(
        effect,
        (own: Context.Context<Exclude<R, ShardEngines>>) => Context.merge(context, own) as Context.Context<R>
      )
    const showPlan = (request: RouteRequest<"GET /topics/:name/export/plan">) =>
      Effect.map(Effect.flatMap(request.query(), planOf), ({ plan }) => ok(plan))
    const download = Effect.fnUntraced(function* (request: RouteRequest<"GET /topics/:name/export">) {
      const { format, ...wished } = yield* request.query()
      const { plan, ranges, topic } = yield* planOf(wished)
      yield* checkMayReadTopic(topic)
      const watched = yield* downloads.begin(topic.tenant)
      yield* audited(topic.tenant, "topic-export", topic.name, plan.range.slice(0, 1000))
      const httpRequest = yield* HttpServerRequest.HttpServerRequest
      const stillIn = yield* checkStillIn
      const admitted = Effect.provide(Effect.andThen(stillIn, checkMayReadTopic(topic)), yield* Effect.context<RightsNeeds>())
      const file = Stream.provideContext((yield* loaded).stream(topic, ranges, { ...plan, format }), context)
      const content = watched(file).pipe(
        Stream.tap(() => admitted),
        Stream.tapError(({ message }) =>
          Effect.annotateLogs(Effect.logError("an export failed"), { topic: topic.name, problem: message })
        ),
        // The HTTP server would end a failed response as if it were complete.
        Stream.tapCause(() => Effect.sync(() => disconnect(httpRequest)))
      )
      const headers = { "content-disposition": `attachment; filename="${topic.name}.${format}"` }
      return HttpServerResponse.stream(content, { contentType: contentTypes[format], headers })
    })
    return {
      routes: exportRoutes,
      handlers: [
        handle(exportRoutes, "GET /topics/:name/export", (request) => inNode(download(request))),
        handle(exportRoutes, "GET /topics/:name/export/plan", (request) => inNode(showPlan(request)))
      ]
    }
  })

export const exportResources: Effect.Effect<Resources, never, ShardEngines | Metadata> = exportResourcesUpTo()
