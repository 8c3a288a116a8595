/**
 * The secrets of a connector: passwords, keys, and a webhook's header values, body, path and query. They are never shown, and may be
 * references to a file or a variable of the broker, `${file:NAME}` or `${env:NAME}`.
 */
import { type ConnectorOptions, type IcebergOptions, maskedSecret, type ShovelEnd } from "@effectmq/schemas/metadata/Connector"
import { isObject } from "effect/Predicate"
import { urlsOfHosts } from "./PostgresUrl.js"

export const hidden = maskedSecret

export interface SecretReference {
  /** As it is written. */
  readonly text: string
  readonly source: "env" | "file"
  readonly name: string
}

const references = /\$\{(env|file):([^}]*)\}/g

const isReference = (text: string): boolean => text.match(references)?.[0] === text

/** `url`: only its login and query are secret. `secret-url`: its path too. */
type Field = "url" | "secret-url" | "text"

const mapSecrets = (options: ConnectorOptions, map: (text: string, field: Field) => string): ConnectorOptions => {
  const ofEnd = (end: ShovelEnd): ShovelEnd => ({ ...end, url: end.url && map(end.url, "url") })
  const ofCatalog = ({ catalog, credential, oauthUrl, token, ...rest }: IcebergOptions): IcebergOptions => ({
    ...rest,
    catalog: map(catalog, "url"),
    oauthUrl: oauthUrl && map(oauthUrl, "url"),
    token: token && map(token, "text"),
    credential: credential && map(credential, "text")
  })
  switch (options.type) {
    case "webhook": {
      const { body, headers, url } = options
      const mapped = headers && Object.fromEntries(Object.entries(headers).map(([name, value]) => [name, map(value, "text")]))
      return { ...options, url: map(url, "secret-url"), headers: mapped, body: body && map(body, "text") }
    }
    case "mqtt":
    case "postgres":
      return { ...options, url: map(options.url, "url") }
    case "kafka": {
      const { tls, url } = options
      // One PEM file often holds a certificate together with its key.
      const pem = (text: string | undefined) =>
        text && (isReference(text) || text.includes("PRIVATE KEY") ? map(text, "text") : text)
      const mapped = tls && { ca: pem(tls.ca), certificate: pem(tls.certificate), key: tls.key && map(tls.key, "text") }
      return { ...options, url: map(url, "url"), ...(mapped && { tls: mapped }) }
    }
    case "shovel":
      return { ...options, from: options.from && ofEnd(options.from), to: ofEnd(options.to) }
    case "parquet": {
      const iceberg = options.iceberg && ofCatalog(options.iceberg)
      if (options.azure !== undefined) {
        const [accountKey, sasToken] = [options.azure.accountKey, options.azure.sasToken].map((one) => one && map(one, "text"))
        return { ...options, iceberg, azure: { ...options.azure, accountKey, sasToken } }
      }
      if (options.s3 === undefined) return { ...options, iceberg }
      const keys = [options.s3.accessKeyId, options.s3.secretAccessKey, options.s3.sessionToken]
      const [accessKeyId = "", secretAccessKey = "", sessionToken] = keys.map((key) => key && map(key, "text"))
      return {
        ...options,
        iceberg,
        s3: { ...options.s3, endpoint: map(options.s3.endpoint, "url"), accessKeyId, secretAccessKey, sessionToken }
      }
    }
  }
}

const shownUrl = (text: string, keepsPath: boolean): string => {
  const urls = urlsOfHosts(text) ?? (URL.canParse(text) ? [new URL(text)] : undefined)
  if (urls === undefined) return hidden
  const [{ password, pathname, protocol, search, username }] = urls
  const host = urls.map((url) => url.host).join()
  const login = username === "" && password === "" ? "" : `${password === "" ? "" : `${username}:`}${hidden}@`
  const path = keepsPath || pathname.length <= 1 ? pathname : `/${hidden}`
  return `${protocol}//${login}${host}${path}${search === "" ? "" : `?${hidden}`}`
}

/** A value that is only a reference is shown as it is. */
const shownSecret = (text: string, field: Field): string => {
  if (isReference(text)) return text
  return field === "text" ? hidden : shownUrl(text.replace(references, hidden), field === "url")
}

export const withoutSecrets = (options: ConnectorOptions): ConnectorOptions => mapSecrets(options, shownSecret)

/** The values that `withoutSecrets` hides wholly or in part. It is undefined if there are none. */
export const secretsIn = (options: ConnectorOptions): ReadonlyArray<string> | undefined => {
  const found: Array<string> = []
  mapSecrets(options, (text, field) => {
    if (shownSecret(text, field).includes(hidden)) found.push(text)
    return text
  })
  return found.length === 0 ? undefined : found
}

const restored = (given: unknown, shown: unknown, stored: unknown): unknown => {
  if (typeof given === "string") return given === shown ? stored : given
  if (!isObject(given) || !isObject(shown) || !isObject(stored)) return given
  return Object.fromEntries(Object.entries(given).map(([key, value]) => [key, restored(value, shown[key], stored[key])]))
}

/** Puts the stored secrets into the fields that a caller has sent back as `withoutSecrets` showed them. */
export const withKeptSecrets = (given: unknown, stored: ConnectorOptions): unknown =>
  restored(given, withoutSecrets(stored), stored)

/** The addresses that get secrets from other options. Each URL of a shovel has its own secret, which no other address gets. */
const recipientsOf = (options: ConnectorOptions): unknown => {
  switch (options.type) {
    case "shovel":
      return []
    case "kafka":
      return [options.url, options.brokers, options.tokenUrl]
    case "parquet":
      return [options.s3?.endpoint, options.azure?.endpoint, options.iceberg?.catalog, options.iceberg?.oauthUrl]
    default:
      return [options.url]
  }
}

/** Whether a caller who does not know a secret would have it sent to another address. `changed` is `given` with the kept secrets. */
export const divertsSecrets = (given: unknown, changed: ConnectorOptions, stored: ConnectorOptions): boolean =>
  JSON.stringify(given).includes(hidden) && JSON.stringify(recipientsOf(changed)) !== JSON.stringify(recipientsOf(stored))

export const referencesIn = (options: ConnectorOptions): ReadonlyArray<SecretReference> => {
  const found = new Map<string, SecretReference>()
  mapSecrets(options, (value) => {
    for (const [text, source, name] of value.matchAll(references))
      found.set(text, { text, source: source as "env" | "file", name })
    return value
  })
  return [...found.values()]
}

/** A secret that is only a part of a URL is percent-encoded. */
export const withSecrets = (options: ConnectorOptions, valuesByText: ReadonlyMap<string, string>): ConnectorOptions =>
  mapSecrets(options, (text, field) =>
    text.replace(references, (reference) => {
      const value = valuesByText.get(reference) ?? reference
      return field === "text" || reference === text ? value : encodeURIComponent(value)
    })
  )

/** As in Iceberg's own clients, a credential without a colon is a secret without a client id. */
export const credentialOf = (credential: string): { readonly clientId: string; readonly clientSecret: string } => {
  const colonAt = credential.indexOf(":")
  return { clientId: credential.slice(0, Math.max(0, colonAt)), clientSecret: credential.slice(colonAt + 1) }
}
