/** `/api/definitions`, both ways, of the cluster or of one virtual host. */
import { AdminError, body, done, okWithLists } from "@effectmq/admin/http/AdminRequest"
import type { AmqpBindingBody, AmqpImportReport, AmqpQueueSummary } from "@effectmq/schemas/admin/Amqp"
import type { AmqpUser } from "@effectmq/schemas/admin/AmqpDetails"
import { RabbitUser } from "@effectmq/schemas/admin/RabbitDefinitions"
import { version } from "@effectmq/schemas/Version"
import { exportedHash } from "@effectmq/security/passwords/core/RabbitHash"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import { tagNotKept } from "../import/importUsers.js"
import { definitionsLimitsOf } from "../import/AmqpImport.js"
import { bindingFields } from "./bindingRoutes.js"
import { exchangesOf } from "./exchangeRoutes.js"
import { hostFields } from "./hostRoutes.js"
import { withColumns } from "./listResponse.js"
import { globalParameters, parametersOf } from "./parameterRoutes.js"
import { policiesOf } from "./policyRoutes.js"
import { argumentsOf, queuesPath } from "./queueRoutes.js"
import { limitsOfUser, permissionsAt, rightsIn, roleOfTags, tagsOf, topicsAt } from "./userRoutes.js"
import { escaped, type Host, type Items, Tags, unlessMissing, type ViewRequest, type ViewRoutes } from "./ViewRequest.js"

/** Notes the names of the items that pass. `noteAll` reads them unless they have been read, as when `columns` leaves their list out. */
const noting = <A extends { readonly name: string }>(given: Items<A>) => {
  const names = new Set<string>()
  let isRead = false
  const items = Stream.suspend(() => {
    isRead = true
    return Stream.map(given, (item) => {
      names.add(item.name)
      return item
    })
  })
  return { items, names, noteAll: Stream.suspend(() => (isRead ? Stream.empty : Stream.drain(items))) }
}

/** Without what exists anyway, and what belongs to a connection. Bindings are read last, and only those between exported ends are kept. */
const topologyOf = ({ caller }: ViewRequest, host: Host) =>
  Effect.gen(function* () {
    const { vhost } = host
    const listed = yield* caller.tag === undefined ? host.queueSummaries : host.named<AmqpQueueSummary>(queuesPath)
    const queues = noting(Stream.filter(listed, ({ exclusive }) => !exclusive))
    const bindings = yield* host.bindings()
    const exchanges = noting(yield* exchangesOf(host))
    const operatorPolicies = yield* policiesOf("operator-policies")(host)
    const hasEnds = ({ destination, destinationKind, source }: AmqpBindingBody) =>
      exchanges.names.has(source) && (destinationKind === "queue" ? queues : exchanges).names.has(destination)
    return {
      parameters: Stream.fromIterable(
        operatorPolicies.map(({ name, vhost, ...value }) => ({ component: "operator_policy", name, vhost, value }))
      ),
      policies: Stream.fromIterable(yield* policiesOf("policies")(host)),
      queues: Stream.map(queues.items, (one) => ({
        name: one.name,
        vhost,
        durable: one.durable,
        auto_delete: one.autoDelete,
        arguments: argumentsOf(one)
      })),
      exchanges: exchanges.items.pipe(
        Stream.filter(({ name }) => name !== "" && !name.startsWith("amq.")),
        Stream.map(({ policy: _, ...exchange }) => exchange)
      ),
      bindings: queues.noteAll.pipe(
        Stream.concat(exchanges.noteAll),
        Stream.concat(bindings),
        Stream.filter(hasEnds),
        Stream.map((one) => bindingFields(host, one))
      )
    }
  })

const exported = (request: ViewRequest) =>
  Effect.gen(function* () {
    const isWhole = !("vhost" in request.params)
    const users = isWhole ? yield* request.call<ReadonlyArray<AmqpUser>>("GET", "/amqp-users?secrets=true") : []
    const hosts = yield* request.ofHosts((host) =>
      Effect.map(Effect.all([hostFields(host), topologyOf(request, host)]), (one) => [one])
    )
    const { clusterName } = yield* request.overview
    const all = (kind: keyof (typeof hosts)[number][1], more: ReadonlyArray<object> = []) =>
      Stream.map(
        request.chained([...hosts.map(([, topology]): Items<object> => topology[kind]), Stream.fromIterable(more)]),
        (one) => (isWhole ? one : { ...one, vhost: undefined })
      )
    const ofCluster = {
      users: users.map((user) => {
        const { algorithm, hash } = exportedHash(user.passwordHash ?? "")
        return {
          name: user.name,
          password_hash: hash,
          hashing_algorithm: algorithm,
          tags: tagsOf(user),
          limits: limitsOfUser(user)
        }
      }),
      vhosts: hosts.map(([{ name, description, metadata }]) => ({ name, description, metadata })),
      permissions: rightsIn(request, users, permissionsAt),
      topic_permissions: rightsIn(request, users, topicsAt),
      global_parameters: isWhole ? yield* globalParameters(request) : [],
      original_cluster_name: clusterName
    }
    const file = {
      rabbit_version: request.settings["amqp.version"],
      rabbitmq_version: request.settings["amqp.version"],
      product_name: "EffectMQ",
      product_version: version,
      rabbitmq_definition_format: isWhole ? "cluster" : "single_virtual_host",
      ...(isWhole ? ofCluster : { original_vhost_name: request.host.vhost, metadata: hosts[0]?.[0].metadata }),
      parameters: all("parameters", yield* parametersOf(request)),
      policies: all("policies"),
      queues: all("queues"),
      exchanges: all("exchanges"),
      bindings: all("bindings")
    }
    return yield* okWithLists<AdminError>(withColumns(file, request.query) as object)
  })

const File = Schema.Record(Schema.String, Schema.Unknown)
const Tagged = Schema.Array(
  Schema.Struct({ ...RabbitUser.fields, tags: Tags.pipe(Schema.withDecodingDefaultType(Effect.succeed([]))) })
)

/** The path decides the virtual host, whatever the file says. */
const forOneHost = (file: typeof File.Type) =>
  Object.fromEntries(
    ["parameters", "policies", "queues", "exchanges", "bindings"].map((kind) => {
      const items = file[kind]
      return [kind, Array.isArray(items) ? items.map((item) => ({ ...item, vhost: undefined })) : items]
    })
  )

/** RabbitMQ stops at the first thing that it cannot import. Here the rest is imported, and the refusal lists what was not. */
const imported = (request: ViewRequest) =>
  Effect.gen(function* () {
    yield* request.asAdministrator
    const file = yield* body(File, { ...definitionsLimitsOf(request.settings), ignoresOthers: true })
    const isWhole = !("vhost" in request.params)
    const path = "/amqp/definitions"
    const report = yield* isWhole
      ? request.call<AmqpImportReport>("POST", path, file)
      : request.host.call<AmqpImportReport>("POST", path, forOneHost(file))
    const users = isWhole && Array.isArray(file["users"]) ? Schema.decodeUnknownSync(Tagged)(file["users"]) : []
    for (const { hashing_algorithm: hashingAlgorithm, name, password, password_hash: passwordHash, tags } of users) {
      const user = `/amqp-users/${escaped(name)}`
      const isLeftOut = report.skipped.some((line) => line.startsWith(`users ${name}: everybody knows`))
      if (tags.length === 0 || isLeftOut || (yield* unlessMissing(request.call("GET", user))) === undefined) continue
      // Tags need an account in the tenant `default`. If that is new, its password is the one in the file.
      const wish = { password, passwordHash, hashingAlgorithm, tags, role: roleOfTags(tags) }
      yield* request.call("PUT", `${user}?keepPasswords=true`, wish)
    }
    for (const line of report.skipped) {
      // This route has just stored the tags.
      if (!line.endsWith(tagNotKept)) yield* Effect.logWarning(`import of definitions: ${line}`)
    }
    const failed = report.failed ?? report.skipped.filter((line) => /^(vhosts|exchanges|queues|bindings) /.test(line))
    return failed.length === 0 ? done : yield* new AdminError({ status: 400, error: "BadRequest", message: failed.join("; ") })
  })

export const definitionRoutes: ViewRoutes = {
  "GET /definitions": exported,
  "GET /definitions/:vhost": exported,
  "POST /definitions": imported,
  "POST /definitions/:vhost": imported
}
