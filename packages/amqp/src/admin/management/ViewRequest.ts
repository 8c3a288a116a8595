/**
 * What a route of the management API is given, and how it answers.
 */
import * as SchemaTransformation from "effect/SchemaTransformation"
import { BooleanText, NumberText, nullAsDefault } from "@effectmq/schemas/json/fields"
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { HttpServerRequest } from "effect/http/HttpServerRequest"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import { AdminError, body, done } from "@effectmq/admin/http/AdminRequest"
import type { AdminCall, AdminList } from "@effectmq/admin/protocols/AdminView"
import type { AmqpBindingBody, AmqpQueueSummary } from "@effectmq/schemas/admin/Amqp"
import type { AmqpHostSummary, AmqpOverview } from "@effectmq/schemas/admin/AmqpCluster"
import type { Caller } from "@effectmq/schemas/admin/SignIn"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { hostOfTenant, tenantOfHost } from "@effectmq/schemas/VirtualHostName"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"

export type Answer<A> = Effect.Effect<A, AdminError, HttpServerRequest>

/** A list that may be long. Its items are read from the admin API as they are taken, and again in each run of the stream. */
export type Items<A> = Stream.Stream<A, AdminError>

/** Handlers by method and path below `/api`. Results other than responses are sent as JSON; arrays and `Items` go through `listResponse`. */
export type ViewRoutes = Readonly<Record<string, (request: ViewRequest) => Answer<object>>>

/** The first page of each virtual host is read before an answer begins, so that a refusal still becomes its status. */
const firstPageSize = 100
/** Each page looks at all names, so a long list is read in the largest pages that the admin API allows. */
const laterPageSize = 10_000
const hostsAtOnce = 8

export const escaped = encodeURIComponent

/** `flat` takes many times as long for long lists. */
export const joined = <A>(lists: ReadonlyArray<ReadonlyArray<A>>): ReadonlyArray<A> => ([] as Array<A>).concat(...lists)

/** Converts the items of a list that may be long, and leaves out those for which the result is undefined. */
export const converted = <A, B>(items: ReadonlyArray<A>, convert: (item: A) => B | undefined): Effect.Effect<ReadonlyArray<B>> =>
  Effect.suspend(() => {
    const results: Array<B> = []
    const add = (item: A): void => {
      const result = convert(item)
      if (result !== undefined) results.push(result)
    }
    return Effect.as(visitInSteps("amqp.view-request", items, add), results)
  })

export const isItems = (value: unknown): value is Items<unknown> => Stream.isStream(value)

export const collected = <A>(items: Items<A>): Answer<ReadonlyArray<A>> => Stream.runCollect(items)

/** The admin API, about one virtual host. */
export class Host {
  constructor(
    readonly vhost: string,
    readonly tenant: string,
    private readonly admin: AdminCall,
    private readonly list: AdminList
  ) {}

  call<A = unknown>(method: string, path: string, content?: unknown): Answer<A> {
    return this.admin<A>(method, this.scoped(path), content)
  }

  get<A>(path: string): Answer<A> {
    return this.call<A>("GET", path)
  }

  get summary(): Answer<AmqpHostSummary> {
    return this.admin("GET", `/amqp-hosts/${escaped(this.tenant)}`)
  }

  /** All pages of a list of names. */
  named<A extends { readonly name: string }>(path: string): Answer<Items<A>> {
    const following = (last: A): Items<A> =>
      Stream.suspend(() => {
        let [count, newest] = [0, last]
        const note = (item: A): A => {
          count++
          return (newest = item)
        }
        const page = this.list<A>(this.scoped(`${path}?limit=${laterPageSize}&after=${escaped(last.name)}`))
        return Stream.concat(
          Stream.map(page, note),
          Stream.suspend(() => (count < laterPageSize ? Stream.empty : following(newest)))
        )
      })
    return this.withFirstPage(path, following)
  }

  /** The same as an array. */
  all<A extends { readonly name: string }, B>(path: string, convert: (item: A) => B): Answer<ReadonlyArray<B>> {
    return Effect.flatMap(this.named<A>(path), (items) => collected(Stream.map(items, convert)))
  }

  /** The queues without their details, which costs a fraction. All but the first page come in one answer. The caller needs a role. */
  get queueSummaries(): Answer<Items<AmqpQueueSummary>> {
    const following = ({ name }: AmqpQueueSummary) =>
      this.list<AmqpQueueSummary>(this.scoped(`/amqp/queues?after=${escaped(name)}`))
    return this.withFirstPage("/amqp/queues", following)
  }

  /** Bindings have no pages, so a list that fills its first page is read again without a limit. */
  bindings(ends: Readonly<Record<string, string>> = {}): Answer<Items<AmqpBindingBody>> {
    const pathOf = (parameters: typeof ends) => `/amqp/bindings?${new URLSearchParams(parameters)}`
    return Effect.map(this.get<ReadonlyArray<AmqpBindingBody>>(pathOf({ ...ends, limit: String(firstPageSize) })), (first) =>
      first.length < firstPageSize ? Stream.fromIterable(first) : this.list<AmqpBindingBody>(this.scoped(pathOf(ends)))
    )
  }

  private withFirstPage<A>(path: string, following: (last: A) => Items<A>): Answer<Items<A>> {
    return Effect.map(this.get<ReadonlyArray<A>>(`${path}?limit=${firstPageSize}`), (first) =>
      Stream.concat(Stream.fromIterable(first), first.length < firstPageSize ? Stream.empty : following(first[firstPageSize - 1]))
    )
  }

  private scoped(path: string): string {
    return `${path}${path.includes("?") ? "&" : "?"}tenant=${escaped(this.tenant)}`
  }
}

export class ViewRequest {
  constructor(
    readonly call: AdminCall,
    private readonly list: AdminList,
    readonly caller: Caller,
    readonly settings: Settings,
    readonly params: Readonly<Record<string, string>>,
    readonly query: URLSearchParams
  ) {}

  /** A part of the path, by its name in the route. */
  part(name: string): string {
    return this.params[name] ?? ""
  }

  isSet(parameter: string): boolean {
    return this.query.get(parameter) === "true"
  }

  vhostOf(tenant: string): string {
    return hostOfTenant(tenant, this.settings["amqp.tenant"])
  }

  /** That of the path. */
  get host(): Host {
    return new Host(this.part("vhost"), tenantOfHost(this.part("vhost"), this.settings["amqp.tenant"]), this.call, this.list)
  }

  /** The tenant of the path or, where that names none, all. */
  get tenants(): Answer<ReadonlyArray<AmqpHostSummary>> {
    return "vhost" in this.params ? Effect.map(this.host.summary, (one) => [one]) : this.call("GET", "/amqp-hosts")
  }

  get overview(): Answer<AmqpOverview> {
    return this.call("GET", "/amqp-overview")
  }

  /** Whether the caller has a role for the whole cluster. */
  get seesCluster(): boolean {
    return this.caller.tag === undefined && this.caller.tenant === undefined
  }

  /** For routes that must refuse before their first call of the admin API would. */
  get asAdministrator(): Answer<void> {
    const message = "this requires the role administrator in the admin API"
    return this.seesCluster && this.caller.role === "administrator"
      ? Effect.void
      : new AdminError({ status: 403, error: "Forbidden", message })
  }

  /** One list of the virtual host of the path or, where that names none, of all. */
  ofHosts<A>(list: (host: Host) => Answer<ReadonlyArray<A>>): Answer<ReadonlyArray<A>> {
    if ("vhost" in this.params) return list(this.host)
    return Effect.gen({ self: this }, function* () {
      const hosts = (yield* this.tenants).map(({ tenant }) => new Host(this.vhostOf(tenant), tenant, this.call, this.list))
      hosts.sort((left, right) => (left.vhost < right.vhost ? -1 : 1))
      // A short list of this node is read without a turn of the event loop, and there may be thousands of them.
      const pause = makePause("amqp.view-request")
      const ofHost = (host: Host) => Effect.map(Effect.andThen(pause, unlessMissing(list(host))), (items) => items ?? [])
      return joined(yield* Effect.forEach(hosts, ofHost, { concurrency: hostsAtOnce }))
    })
  }

  /** The same for lists that may be long. */
  itemsOfHosts<A>(list: (host: Host) => Answer<Items<A>>): Answer<Items<A>> {
    return Effect.map(
      this.ofHosts((host) => Effect.map(list(host), (items) => [items])),
      (lists) => this.chained(lists)
    )
  }

  /** Joins one list of each virtual host. Unless the path names the virtual host, its list just ends if it is deleted meanwhile. */
  chained<A>(lists: ReadonlyArray<Items<A>>): Items<A> {
    const endsQuietly = ({ status }: AdminError) => status === 404 && !("vhost" in this.params)
    return Stream.flatMap(
      Stream.fromIterable(lists),
      Stream.catch((error) => (endsQuietly(error) ? Stream.empty : Stream.fail(error)))
    )
  }
}

/** RabbitMQ sends the rate of a figure in a field beside it. */
export const withRates = (figures: ReadonlyArray<readonly [name: string, value: number, rate: number]>) => {
  const fields: Record<string, unknown> = {}
  for (const [name, value, rate] of figures) {
    fields[name] = value
    fields[`${name}_details`] = { rate }
  }
  return fields
}

export const unlessMissing = <A>(answer: Answer<A>): Answer<A | undefined> =>
  Effect.catchIf(
    answer,
    ({ status }) => status === 404,
    () => Effect.succeed(undefined)
  )

/** 201 if `before` finds nothing, else 204. */
export const put = (before: Answer<unknown>, change: Answer<unknown>): Answer<object> =>
  Effect.zipWith(unlessMissing(before), change, (known) =>
    known === undefined ? HttpServerResponse.empty({ status: 201 }) : done
  )

export const deleted = (change: Answer<unknown>): Answer<object> => Effect.as(change, done)

/** RabbitMQ passes over fields that it does not know. */
export const bodyOf = <A, I>(schema: Schema.Codec<A, I>, bytesMax = 1024 * 1024) =>
  body(schema, { hasBigInts: true, ignoresOthers: true, bytesMax })

/** `rabbitmqadmin` sends flags and numbers as text. */
export const flag = (fallback: boolean) => nullAsDefault(Schema.Union([Schema.Boolean, BooleanText]), fallback)
export const integer = Schema.Union([Schema.Number, NumberText]).check(Schema.isInt())

const record = Schema.Record(Schema.String, Schema.Unknown)
/** Some clients write an empty table as `[]` or null. */
export const table = nullAsDefault(
  Schema.Union([
    Schema.Tuple([]).pipe(
      Schema.decodeTo(record, SchemaTransformation.transform({ decode: () => ({}), encode: () => [] as const }))
    ),
    record
  ]),
  {}
)

/** As a list, or as text with commas. */
export const Tags = Schema.Union([Schema.String, Schema.Array(Schema.String)]).pipe(
  Schema.decodeTo(
    Schema.Array(Schema.String),
    SchemaTransformation.transform<ReadonlyArray<string>, string | ReadonlyArray<string>>({
      decode: (tags) => (typeof tags === "string" ? tags.split(",") : tags).map((tag) => tag.trim()).filter((tag) => tag !== ""),
      encode: (tags) => tags
    })
  )
)
