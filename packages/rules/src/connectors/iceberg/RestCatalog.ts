/**
 * One table in an Iceberg REST catalog, with a token, OAuth's client credentials or AWS's signatures as the login.
 *
 * Invariant: no error contains a secret, even if the server repeats one. Redirects are not followed, so secrets go only to the given URLs.
 */
import { parseWithBigInts, stringifyExact } from "@effectmq/schemas/json/ExactJson"
import { retryAfterMs } from "@effectmq/schemas/limits/HttpAnswers"
import type { HttpRequest } from "@effectmq/runtime/http/HttpMessages"
import { OutgoingHttp } from "@effectmq/runtime/http/OutgoingHttp"
import type { IcebergOptions } from "@effectmq/schemas/metadata/Connector"
import type { AwsSigner } from "@effectmq/storage/objectStores/s3/AwsSigner"
import * as Effect from "effect/Effect"
import * as Predicate from "effect/Predicate"
import * as Record from "effect/Record"
import * as Schema from "effect/Schema"
import { openStruct, Table, type TableChange } from "./core/Table.js"
import { credentialOf, hidden } from "../../definitions/core/secrets.js"
import { attempt, Outage } from "../../Connector.js"
import type { Job } from "../../jobs/Job.js"
import { credentialsFor, type S3Target } from "../openBucket.js"

/** The settings of a client for the files whose URIs begin with `prefix`. */
export interface StorageGrant {
  readonly prefix: string
  readonly config: Readonly<Record<string, string | null | undefined>>
}

export interface Catalog {
  /** Returns undefined if the table does not exist. */
  load(): Effect.Effect<Table | undefined, Outage>
  /** Creates the table and its namespace, unless they exist. `definition` is the request without the name. */
  create(definition: object): Effect.Effect<void, Outage>
  /** Returns undefined if a requirement does not hold. After a failure, the change may have been applied or may still be. */
  commit(change: TableChange): Effect.Effect<Table | undefined, Outage>
  /** Asks for credentials for the table's files. */
  grants(): Effect.Effect<ReadonlyArray<StorageGrant>, Outage>
}

interface Answer {
  readonly status: number
  readonly pauseMs: number
  readonly body: unknown
  /** The token of the keys that signed the request. */
  readonly sessionToken?: string | undefined
}

const timeoutSeconds = 30
const answerBytesMax = 64 * 1024 * 1024
const pauseMsMax = 3_600_000

const Text = Schema.optional(Schema.NullOr(Schema.String))
const Settings = Schema.optional(openStruct({ prefix: Text, "namespace-separator": Text }))
const Properties = Schema.Record(Schema.String, Schema.NullOr(Schema.String))
const Vended = Schema.Struct({
  config: Schema.optional(Schema.NullOr(Properties)),
  "storage-credentials": Schema.optional(
    Schema.NullOr(Schema.Array(Schema.Struct({ prefix: Schema.String, config: Properties })))
  )
})
const Config = Schema.Struct({ defaults: Settings, overrides: Settings })
const Grant = Schema.Struct({ access_token: Schema.String.check(Schema.isPattern(/^[!-~]+$/)) })
const Versioned = Schema.Struct({ metadata: Schema.Struct({ "format-version": Schema.Int }) })
const Loaded = Schema.Struct({ metadata: Table })
const hasError = Schema.is(Schema.Struct({ error: Schema.Struct({ type: Schema.String, message: Schema.String }) }))
const hasMessage = Schema.is(Schema.Struct({ message: Schema.String }))
const hasOauthError = Schema.is(Schema.Struct({ error: Schema.String }))

const jsonOf = (bytes: Buffer): unknown => {
  try {
    return parseWithBigInts(bytes.toString())
  } catch {
    return undefined
  }
}

/** Each catalog chooses the type of its errors. A 404 without Iceberg's body is a proxy's, and must not pass for a table without positions. */
const isMissing = ({ body, status }: Answer): boolean => status === 404 && hasError(body)

export class RestCatalog implements Catalog {
  private readonly base: string
  private readonly namespace: ReadonlyArray<string>
  private readonly name: string
  private readonly clientId: string
  private readonly clientSecret: string
  /** The URL of the namespaces, with the prefix that the catalog has named. */
  private namespaces: string | undefined
  private settings: Readonly<Record<string, string | null | undefined>> = {}
  /** OAuth's token is kept until the catalog refuses it. */
  private token: string | undefined

  constructor(
    private readonly options: IcebergOptions,
    private readonly signer?: AwsSigner
  ) {
    const levels = options.table.split(".")
    const { clientId, clientSecret } = credentialOf(options.credential ?? "")
    this.base = `${options.catalog.replace(/\/+$/, "")}/v1`
    this.namespace = levels.slice(0, -1)
    this.name = levels[levels.length - 1]
    this.clientId = clientId
    this.clientSecret = clientSecret
    this.token = options.token
  }

  load(): Effect.Effect<Table | undefined, Outage> {
    return Effect.flatMap(this.call(`${this.tables}/${this.name}`), (answer) =>
      isMissing(answer) ? Effect.succeed(undefined) : this.tableIn(answer)
    )
  }

  create(definition: object): Effect.Effect<void, Outage> {
    return Effect.gen({ self: this }, function* () {
      const create = this.call(this.tables, { ...definition, name: this.name })
      let answer = yield* create
      if (isMissing(answer)) {
        // A parent may exist, and the login may lack the right to create it. Only the last level has to succeed.
        for (const at of this.namespace.keys()) answer = yield* this.call("", { namespace: this.namespace.slice(0, at + 1) })
        if (answer.status === 200 || answer.status === 409) answer = yield* create
      }
      if (answer.status !== 200 && answer.status !== 409) yield* Effect.fail(this.refusal(answer))
    })
  }

  commit(change: TableChange): Effect.Effect<Table | undefined, Outage> {
    const identifier = { namespace: this.namespace, name: this.name }
    return Effect.flatMap(this.call(`${this.tables}/${this.name}`, { identifier, ...change }), (answer) =>
      answer.status === 409 ? Effect.succeed(undefined) : this.tableIn(answer)
    )
  }

  grants(): Effect.Effect<ReadonlyArray<StorageGrant>, Outage> {
    return Effect.gen({ self: this }, function* () {
      const answer = yield* this.call(`${this.tables}/${this.name}`, undefined, {
        "x-iceberg-access-delegation": "vended-credentials"
      })
      const { config, "storage-credentials": credentials } = yield* this.decode(Vended, answer)
      return [...(credentials ?? []), { prefix: "", config: {} }].map((one) => ({
        prefix: one.prefix,
        config: { ...this.settings, ...config, ...one.config }
      }))
    })
  }

  private get tables(): string {
    return `/${this.namespace.join("%1F")}/tables`
  }

  private tableIn(answer: Answer): Effect.Effect<Table, Outage> {
    return Effect.flatMap(this.decode(Versioned, answer), ({ metadata: { "format-version": version } }) =>
      version === 2
        ? Effect.map(this.decode(Loaded, answer), ({ metadata }) => metadata)
        : Effect.fail(new Outage(`the table has format version ${version}, and the connector writes only version 2`))
    )
  }

  /** Schema's own messages would quote the response. */
  private decode<A, I>(schema: Schema.Codec<A, I>, answer: Answer, who = "the catalog"): Effect.Effect<A, Outage> {
    if (answer.status !== 200) return Effect.fail(this.refusal(answer, who))
    const decoded = Schema.decodeUnknownEffect(schema)(answer.body)
    return Effect.mapError(decoded, () => new Outage(`the response of ${who} does not follow Iceberg's REST protocol`))
  }

  private refusal({ body, pauseMs, sessionToken, status }: Answer, who = "the catalog"): Outage {
    const isAboutLogin = status === 401 || status === 419
    // The text about a login can quote a token that has been replaced by now.
    let reason = hasError(body) ? `: ${body.error.type}${isAboutLogin ? "" : `: ${body.error.message}`}` : ""
    if (hasOauthError(body)) reason = `: ${body.error}`
    // AWS refuses a signature in a format of its own, and repeats the request in the later lines.
    if (reason === "" && this.signer !== undefined && hasMessage(body)) reason = `: ${body.message.split("\n")[0]}`
    for (const secret of [sessionToken, this.token, this.clientSecret, encodeURIComponent(this.clientSecret)])
      if (secret) reason = reason.replaceAll(secret, hidden)
    return new Outage(`${who} answered ${status}${reason.slice(0, 300)}`, pauseMs)
  }

  /** `path` is below the namespaces. A request with a body is a POST. */
  private call(path: string, body?: object, headers?: Record<string, string>): Effect.Effect<Answer, Outage> {
    return Effect.gen({ self: this }, function* () {
      if (this.namespaces === undefined) {
        const { warehouse } = this.options
        const query = warehouse === undefined ? "" : `?${new URLSearchParams({ warehouse })}`
        const { defaults, overrides } = yield* this.decode(Config, yield* this.authorized(`${this.base}/config${query}`))
        this.settings = Record.filter({ ...defaults, ...overrides }, Predicate.isString)
        const prefix = overrides?.prefix ?? defaults?.prefix
        this.namespaces = `${this.base}${prefix ? `/${prefix}` : ""}/namespaces`
      }
      return yield* this.authorized(
        this.namespaces + path.replaceAll("%1F", this.settings["namespace-separator"] ?? "%1F"),
        body,
        headers
      )
    })
  }

  private authorized(url: string, json?: object, more?: Record<string, string>): Effect.Effect<Answer, Outage> {
    return Effect.gen({ self: this }, function* () {
      const { signer } = this
      const [method, body] = json === undefined ? ["GET"] : ["POST", Buffer.from(stringifyExact(json))]
      const plain = { "content-type": "application/json", ...more }
      // A repeated commit would conflict with itself, and would be reported as not applied.
      const sendWith = (headers: Record<string, string>) =>
        this.send("the catalog", url, {
          method,
          headers: { ...headers, "accept-encoding": "gzip" },
          body,
          isRepeatable: method === "GET"
        })
      if (signer !== undefined) {
        const headers = yield* attempt(() => signer.headers(method, url, plain, body))
        const answer = yield* sendWith(headers)
        if (answer.status === 401 || answer.status === 403) signer.forget()
        return { ...answer, sessionToken: headers["x-amz-security-token"] }
      }
      const send = () => sendWith({ ...plain, ...(this.token && { authorization: `Bearer ${this.token}` }) })
      if (this.options.credential === undefined) return yield* send()
      const answer = this.token === undefined ? undefined : yield* send()
      // Catalogs report an expired token with any of these.
      if (answer !== undefined && ![401, 403, 419].includes(answer.status)) return answer
      yield* this.logIn()
      return yield* send()
    })
  }

  private logIn(): Effect.Effect<void, Outage> {
    return Effect.gen({ self: this }, function* () {
      const { oauthScope: scope = "catalog", oauthUrl = `${this.base}/oauth/tokens` } = this.options
      const form = {
        grant_type: "client_credentials",
        ...(this.clientId !== "" && { client_id: this.clientId }),
        client_secret: this.clientSecret,
        scope
      }
      const answer = yield* this.send("the OAuth server", oauthUrl, {
        method: "POST",
        body: new URLSearchParams(form),
        isRepeatable: true
      })
      this.token = (yield* this.decode(Grant, answer, "the OAuth server")).access_token
    })
  }

  private send(
    who: string,
    url: string,
    request: Pick<HttpRequest, "method" | "headers" | "body" | "isRepeatable">
  ): Effect.Effect<Answer, Outage> {
    return attempt(async (signal): Promise<Answer> => {
      const { body, headers, status } = await OutgoingHttp.shared.send({ ...request, url, signal, answerBytesMax })
      const pauseMs = Math.min(retryAfterMs(headers, Date.now()), pauseMsMax)
      return { status, pauseMs, body: jsonOf(body) }
    }).pipe(
      Effect.mapError(({ message }) => new Outage(`${who} cannot be reached: ${message}`)),
      Effect.timeoutOrElse({
        duration: timeoutSeconds * 1000,
        orElse: () => Effect.fail(new Outage(`${who} has not answered within ${timeoutSeconds} s`))
      })
    )
  }
}

/** Requests are signed with the credentials and for the region of the target in S3. */
export const openCatalog = (job: Job, options: IcebergOptions, s3: S3Target | undefined): Effect.Effect<Catalog, Outage> =>
  Effect.gen(function* () {
    const { signingName: service } = options
    if (service === undefined || s3 === undefined) return new RestCatalog(options)
    const credentials = yield* credentialsFor(job.host.nodeSettings, s3)
    const onFailure = (error: unknown) => job.note(`the AWS credentials cannot be renewed: ${String(error)}`)
    return yield* attempt(async () => {
      const { AwsSigner } = await import("@effectmq/storage/objectStores/s3/AwsSigner")
      return new RestCatalog(options, new AwsSigner({ credentials, region: s3.region ?? "us-east-1", service, onFailure }))
    })
  })
