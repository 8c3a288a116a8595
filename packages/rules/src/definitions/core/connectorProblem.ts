/**
 * Why a connector's options cannot work. No answer repeats a secret.
 */
import { isAbsolute } from "node:path"
import { hasWildcard } from "@effectmq/messaging/topics/core/TopicFilter"
import type { ConnectorOptions, IcebergOptions, OptionsOf, ShovelEnd } from "@effectmq/schemas/metadata/Connector"
import { loginProblem } from "@effectmq/schemas/metadata/KafkaLogin"
import { keyProblem } from "@effectmq/storage/ObjectStore"
import { azureProblem, ownAzureCredentials } from "@effectmq/storage/objectStores/azure/AzureCredentials"
import { loginOf } from "./kafkaAccess.js"
import { parsePostgresUrl } from "./PostgresUrl.js"
import { compileColumns } from "../../core/Query.js"
import { filterProblem } from "../../core/Source.js"
import { credentialOf, hidden } from "./secrets.js"
import { Template } from "../../core/Template.js"
import { fail, RuleError } from "../../core/Values.js"

const checkUrl = (url: string, schemes: ReadonlyArray<string>): void => {
  const parsed = URL.canParse(url) ? new URL(url) : undefined
  if (parsed === undefined || parsed.hostname === "" || !schemes.includes(parsed.protocol.slice(0, -1))) {
    fail(`the URL must name a host after ${schemes.map((scheme) => `${scheme}://`).join(" or ")}`)
  }
  try {
    decodeURIComponent(`${parsed?.username}:${parsed?.password}`)
  } catch {
    fail("the user and password in the URL must be percent-encoded")
  }
}

const checkFilter = (filter: string): void => {
  const problem = filterProblem(filter)
  if (problem !== undefined) fail(`"${filter}" is not a valid topic filter: ${problem}`)
}

const checkTombstones = ({ batch, body, documentId, tombstones, url }: OptionsOf<"webhook">): void => {
  if (documentId !== undefined && batch !== "elasticsearch") fail("only the format elasticsearch has document ids")
  if (documentId !== undefined && new Template(documentId).isFixed) fail("a document id needs a placeholder, such as ${key}")
  if (tombstones === "send" && batch !== undefined && body === undefined)
    fail("a tombstone in a batch needs a template for its line")
  if (tombstones === "delete" && documentId === undefined && new Template(url).isFixed)
    fail("a tombstone can delete only what a document id or a placeholder in the URL names")
}

const checkWebhook = ({ batch, batchSize, body, headers = {}, url }: OptionsOf<"webhook">): void => {
  const { isFixed, literals } = new Template(url)
  if (batch === undefined && batchSize !== undefined) fail("a batch size needs a batch format")
  if (batch === "influxdb" && body === undefined) fail("the format influxdb needs a template for its lines")
  if (batch !== undefined && [url, ...Object.values(headers)].some((text) => !new Template(text).isFixed)) {
    fail("a batch has many records, so its URL and headers cannot have placeholders")
  }
  if (!isFixed && !/^https?:\/\/[^/?#\\]+[/?]/i.test(literals[0]))
    fail("placeholders are allowed only in the path and query of the URL")
  checkUrl(literals.join("x"), ["http", "https"])
  if (body !== undefined) new Template(body)
  for (const [name, value] of Object.entries(headers)) {
    const isOwn = /^(host|connection|content-length|transfer-encoding|upgrade|keep-alive|expect)$/i.test(name)
    if (isOwn || !/^[\w!#$%&'*+.^`|~-]+$/.test(name)) fail(`the header ${name} cannot be set`)
    if (/[^\t -~]/.test(new Template(value).literals.join(""))) fail(`the header ${name} must be printable ASCII`)
  }
}

const checkBridge = ({ localPrefix = "", remotePrefix = "", subscribe = [], topic, url }: OptionsOf<"mqtt">): void => {
  checkUrl(url, ["mqtt", "mqtts", "ws", "wss"])
  for (const filter of subscribe) checkFilter(filter)
  if (hasWildcard(localPrefix + remotePrefix)) fail("a prefix must not contain wildcards")
  if (subscribe.length > 0 && topic !== undefined) fail("a bridge that subscribes sends a filter, not a topic")
}

const checkEnd = ({ exchange, queue, routingKey, url }: ShovelEnd): void => {
  if (url !== undefined) checkUrl(url, ["amqp", "amqps"])
  if (queue !== undefined && (exchange ?? routingKey) !== undefined)
    fail("an end of a shovel has a queue or an exchange, not both")
}

const checkShovel = ({ attemptsMax, filter, from, to, topic }: OptionsOf<"shovel">): void => {
  checkEnd(to)
  if (from === undefined) {
    if ((to.queue ?? to.exchange) === undefined) fail("the shovel needs a queue or an exchange to publish to")
    if (to.url === undefined) fail("a rule takes a topic to this broker's queues; a shovel needs a URL for that")
    return
  }
  checkEnd(from)
  if ((topic ?? filter) !== undefined) fail("a shovel has one source")
  if (attemptsMax !== undefined) fail("only a shovel from a topic has a limit of attempts")
  if (from.queue === undefined && (from.url === undefined || !from.exchange)) {
    fail("the source of a shovel is a queue, or an exchange of another broker")
  }
  const isSame = to.queue === undefined ? (to.exchange ?? to.routingKey) === undefined : to.queue === from.queue
  if (from.url === to.url && isSame) fail("the shovel's source and destination are the same")
}

const checkIceberg = ({ catalog, credential, oauthScope, oauthUrl, signingName, table, token }: IcebergOptions): void => {
  for (const url of oauthUrl === undefined ? [catalog] : [catalog, oauthUrl]) {
    checkUrl(url, ["http", "https"])
    if (/[@?#]/.test(url)) fail("the URLs of the catalog and of its OAuth server have neither a login nor a query")
  }
  if (!/^[\w-]+(\.[\w-]+)+$/.test(table)) fail("a table is named as namespace.name, in letters, digits, _ and -")
  if (token !== undefined && credential !== undefined) fail("the catalog's login is a token or a credential, not both")
  if (signingName !== undefined && (token ?? credential) !== undefined)
    fail("signed requests take neither a token nor a credential")
  if (signingName !== undefined && !/^[a-z\d-]+$/.test(signingName))
    fail("a signing name is that of a service, such as glue or s3tables")
  if (token !== undefined && !/^[!-~]+$/.test(token)) fail("the token must be printable ASCII without spaces")
  if (credential !== undefined && credentialOf(credential).clientSecret === "")
    fail("the credential is given as id:secret, or as the secret alone")
  if (credential === undefined && (oauthUrl ?? oauthScope) !== undefined) fail("an OAuth URL or scope needs a credential")
}

const checkKeys = (
  { accessKeyId, secretAccessKey, sessionToken, usesNodeIdentity }: NonNullable<OptionsOf<"parquet">["s3"]>,
  iceberg: IcebergOptions | undefined
): void => {
  const hasKeys = accessKeyId !== "" || secretAccessKey !== "" || sessionToken !== undefined
  if (iceberg?.usesVendedCredentials === true && iceberg.signingName === undefined) {
    if (usesNodeIdentity === true || hasKeys)
      fail("with vended credentials, other AWS credentials serve only to sign requests to the catalog")
  } else if (usesNodeIdentity === true && hasKeys) fail("a connector uses keys or the node's identity, not both")
  if (sessionToken !== undefined && !/^[!-~]+$/.test(sessionToken))
    fail("the session token must be printable ASCII without spaces")
}

const checkAzure = (azure: NonNullable<OptionsOf<"parquet">["azure"]>): void => {
  const { accountKey, container, endpoint, prefix = "", sasToken, usesNodeIdentity } = azure
  if ([accountKey, sasToken, usesNodeIdentity || undefined].filter((one) => one !== undefined).length !== 1)
    fail("a target in Azure needs one of an account key, a SAS token and the node's identity")
  if (container.includes("/")) fail("the name of a container has no slash")
  const problem =
    azureProblem(endpoint, ownAzureCredentials(azure)) ?? keyProblem([container, ...prefix.split("/").filter(Boolean)].join("/"))
  if (problem !== undefined) fail(problem)
}

const checkParquet = ({ azure, folder, iceberg, s3 }: OptionsOf<"parquet">): void => {
  if (azure !== undefined && (folder ?? s3) !== undefined) fail("Parquet goes to one of a folder, S3 and Azure")
  if (azure !== undefined && iceberg !== undefined) fail("an Iceberg table cannot be in Azure")
  if (azure !== undefined) return checkAzure(azure)
  if (iceberg !== undefined) checkIceberg(iceberg)
  if ((folder === undefined) === (s3 === undefined)) fail("Parquet goes to either a folder or S3")
  if (folder !== undefined && !isAbsolute(folder)) fail("the folder must be an absolute path")
  if (s3 === undefined && (iceberg?.signingName !== undefined || iceberg?.usesVendedCredentials === true))
    fail("signed requests and vended credentials need a target in S3")
  if (s3 === undefined) return
  checkKeys(s3, iceberg)
  checkUrl(s3.endpoint, ["http", "https"])
  if (/[@?]/.test(s3.endpoint)) fail("the endpoint has neither a login nor a query")
  if (s3.bucket === "" && iceberg !== undefined && !s3.prefix) {
    // In other catalogs, a table's owner could point the node's role at any bucket that it can reach.
    if (s3.usesNodeIdentity === true && iceberg.signingName !== "s3tables" && iceberg.usesVendedCredentials !== true)
      fail("the node's identity needs a bucket as its target, except with S3 Tables or vended credentials")
    return
  }
  if (s3.bucket === "") fail("the target needs a bucket, unless an Iceberg catalog chooses the whole location")
  const problem = keyProblem([s3.bucket, ...(s3.prefix?.split("/").filter(Boolean) ?? [])].join("/"))
  if (problem !== undefined) fail(`bucket and prefix: ${problem}`)
}

const checkPostgres = ({ columns, upsertKeys = [], url }: OptionsOf<"postgres">): void => {
  parsePostgresUrl(url)
  if (columns === undefined) return
  if (Object.keys(columns).length === 0) fail("give at least one column, or leave the columns out")
  compileColumns(columns)
  const missing = upsertKeys.find((key) => !Object.hasOwn(columns, key))
  if (missing !== undefined) fail(`the key ${missing} is not among the columns`)
}

const checkKafka = (options: OptionsOf<"kafka">): void => {
  const { brokers = [], extensions, filter, group, intoTopic, mechanism, scope, tls, tokenUrl, topic, url } = options
  checkUrl(url, ["kafka", "kafkas"])
  if (brokers.some((broker) => !/^[^/@\s]+:\d{1,5}$/.test(broker))) fail("a further broker is given as host:port")
  const login = loginOf(options)
  if (mechanism !== undefined && login.sasl === undefined) fail("a mechanism needs a user in the URL, or a token as the password")
  if ((tokenUrl ?? scope ?? extensions) !== undefined && login.sasl === undefined) fail("OAuth needs a login in the URL")
  if (tls !== undefined && login.tls === undefined) fail("certificates need a URL that begins with kafkas://")
  const problem = loginProblem(login, "")
  if (problem !== undefined) fail(problem)
  if (intoTopic !== undefined && (topic ?? filter) !== undefined)
    fail("a Kafka connector either sends or copies: create one for each direction")
  if (intoTopic === undefined && group !== undefined) fail("only a connector that copies a remote topic has a group")
}

export const connectorProblem = (options: ConnectorOptions): string | undefined => {
  try {
    if (JSON.stringify(options).includes(hidden)) fail(`${hidden} is a masked secret: provide it again`)
    if (options.topic !== undefined && options.filter !== undefined) fail("a connector sends a topic or a filter, not both")
    if (options.filter !== undefined) checkFilter(options.filter)
    if (options.type === "webhook") {
      checkWebhook(options)
      checkTombstones(options)
    } else if (options.type === "mqtt") checkBridge(options)
    else if (options.type === "shovel") checkShovel(options)
    else if (options.type === "postgres") checkPostgres(options)
    else if (options.type === "kafka") checkKafka(options)
    else checkParquet(options)
    return undefined
  } catch (error) {
    if (error instanceof RuleError) return error.message
    throw error
  }
}
