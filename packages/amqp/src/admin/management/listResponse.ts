/**
 * The parameters that all lists take: `sort`, `sort_reverse`, `columns`, and with `page` also `page_size`, `name` and `use_regex`.
 */
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import { ok, okList } from "@effectmq/admin/http/AdminRequest"
import * as Effect from "effect/Effect"
import { isObject } from "effect/Predicate"
import * as Stream from "effect/Stream"
import { withName } from "./namePattern.js"
import { collected, converted, type Items, isItems } from "./ViewRequest.js"
import { sortInSteps } from "@effectmq/runtime/scheduler/sortInSteps"
import { inSteps } from "@effectmq/runtime/scheduler/inSteps"

const pageSizeMax = 500

const valueAt = (item: unknown, path: ReadonlyArray<string>): unknown =>
  path.reduce((value, key) => (isObject(value) && Object.hasOwn(value, key) ? value[key] : undefined), item)

const picked = (item: unknown, paths: ReadonlyArray<ReadonlyArray<string>>): unknown => {
  if (Array.isArray(item)) return item.map((one) => picked(one, paths))
  if (isItems(item)) return Stream.map(item, (one) => picked(one, paths))
  if (!isObject(item) || paths.some((path) => path.length === 0)) return item
  return Object.fromEntries(
    Object.entries(item).flatMap(([key, value]) => {
      const rests = paths.filter(([first]) => first === key).map((path) => path.slice(1))
      return rests.length === 0 ? [] : [[key, picked(value, rests)]]
    })
  )
}

const columnsOf = (query: URLSearchParams) => (query.get("columns") || undefined)?.split(",").map((column) => column.split("."))

export const withColumns = (item: unknown, query: URLSearchParams): unknown => {
  const columns = columnsOf(query)
  return columns === undefined ? item : picked(item, columns)
}

const sorted = (items: ReadonlyArray<unknown>, query: URLSearchParams): Effect.Effect<ReadonlyArray<unknown>> =>
  Effect.gen(function* () {
    const path = query.get("sort")?.split(".")
    let inOrder = items
    if (path !== undefined) {
      const keyed = yield* converted(items, (item) => ({ item, key: (valueAt(item, path) ?? 0) as string | number }))
      const byKey = yield* inSteps("amqp.list-response", () =>
        sortInSteps(keyed, (left, right) => (left.key < right.key ? -1 : left.key > right.key ? 1 : 0))
      )
      inOrder = yield* converted(byKey, ({ item }) => item)
    }
    return query.get("sort_reverse") === "true" ? inOrder.toReversed() : inOrder
  })

const refused = (error: string, reason: string) =>
  Effect.succeed(HttpServerResponse.jsonUnsafe({ error, reason }, { status: 400 }))

export interface Page {
  /** The number of all items, and of those that the parameter `name` finds. */
  readonly total: number
  readonly matching: number
  readonly shown: ReadonlyArray<unknown>
}

/** Answers a request with the parameter `page`. `read` supplies at most `size` of the matching items, after the first `skip`. */
export const pageResponse = <E, R>(query: URLSearchParams, read: (skip: number, size: number) => Effect.Effect<Page, E, R>) =>
  Effect.gen(function* () {
    const [page, size] = [Number(query.get("page")), Number(query.get("page_size") ?? 100)]
    if (!Number.isInteger(page) || !Number.isInteger(size) || page < 1 || size < 1 || size > pageSizeMax) {
      return yield* refused(
        "invalid_pagination_parameters",
        `Invalid pagination parameters: page number ${page}, page size ${size}`
      )
    }
    const { matching, shown, total } = yield* read(Math.min((page - 1) * size, Number.MAX_SAFE_INTEGER), size)
    const pageCount = Math.ceil(matching / size)
    if (page > Math.max(1, pageCount))
      return yield* refused("page_out_of_range", `Page out of range, page: ${page} page size: ${size}, len: ${matching}`)
    return ok({
      filtered_count: matching,
      item_count: shown.length,
      items: withColumns(shown, query),
      page,
      page_count: pageCount,
      page_size: size,
      total_count: total
    })
  })

const pageOf = (items: ReadonlyArray<unknown>, query: URLSearchParams) =>
  pageResponse(query, (skip, size) => {
    const nameOf = (item: unknown) => String(valueAt(item, ["name"]) ?? "")
    return Effect.map(withName(items, nameOf, query.get("name") ?? "", query.get("use_regex") === "true"), (found) => ({
      total: items.length,
      matching: found.length,
      shown: found.slice(skip, skip + size)
    }))
  })

/** Another order or a page needs all items at once. Otherwise they are passed on as they come. */
export const listResponse = (given: ReadonlyArray<unknown> | Items<unknown>, query: URLSearchParams) =>
  Effect.gen(function* () {
    const columns = columnsOf(query)
    const shown = (item: unknown) => (columns === undefined ? item : picked(item, columns))
    if (!query.has("sort") && query.get("sort_reverse") !== "true" && !query.has("page")) return yield* okList(given, shown)
    const items = yield* sorted(isItems(given) ? yield* collected(given) : given, query)
    return yield* query.has("page") ? pageOf(items, query) : okList(items, shown)
  })
