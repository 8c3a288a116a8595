/**
 * An HTTP request with placeholders such as `${username}` in its path, its query, its headers and the strings of its body, as EMQX has them.
 *
 * Invariant: a value stays one piece of text. It is inserted once, is encoded for its place, and cannot choose the server or leave the path.
 */
export interface HttpRequest {
  readonly url: string
  readonly method: "GET" | "POST"
  readonly headers: Readonly<Record<string, string>>
  readonly body?: string | undefined
}

export interface TemplateOptions {
  readonly url: string
  readonly method: "GET" | "POST"
  /** With the content type of a form, the body is sent as a form. Otherwise it is JSON. */
  readonly headers: Readonly<Record<string, string>>
  /** A GET sends it as the query. */
  readonly body: Readonly<Record<string, unknown>>
}

export type Values = Readonly<Record<string, string | undefined>>

const placeholder = /\$\{([^}]*)\}/g
const formType = "application/x-www-form-urlencoded"

/** Text with half of a surrogate pair has no encoding. */
export const isEncodable = (text: string): boolean => !/\p{Surrogate}/u.test(text)

/** A placeholder without a value becomes empty. */
export const fill = (template: string, values: Values, encode = (value: string) => value): string =>
  template.replace(placeholder, (_, name: string) => encode((Object.hasOwn(values, name) && values[name]) || ""))

export const placeholdersIn = (template: unknown): ReadonlyArray<string> =>
  Array.from(JSON.stringify(template).matchAll(placeholder), ([, name]) => name)

const fillDeep = (template: unknown, values: Values): unknown => {
  if (typeof template === "string") return fill(template, values)
  if (typeof template !== "object" || template === null) return template
  if (Array.isArray(template)) return template.map((item) => fillDeep(item, values))
  return Object.fromEntries(Object.entries(template).map(([name, item]) => [name, fillDeep(item, values)]))
}

/** A request with these fields as its form, or as its query if it is a GET. */
export const formRequest = (
  { headers, method, url }: Omit<TemplateOptions, "body">,
  fields: Readonly<Record<string, unknown>>
): HttpRequest => {
  const form = Object.entries(fields)
    .filter(([, value]) => value !== undefined)
    .map((pair) => pair.map((part) => encodeURIComponent(typeof part === "string" ? part : JSON.stringify(part))).join("="))
    .join("&")
  if (method === "POST") return { url, method, headers: { ...headers, "content-type": formType }, body: form }
  return { url: form === "" ? url : `${url}${url.includes("?") ? "&" : "?"}${form}`, method, headers }
}

/** Returns undefined if a value cannot be sent in its place. Header names must be in lower case. */
export const requestOf = (template: TemplateOptions, values: Values): HttpRequest | undefined => {
  if (!Object.values(values).every((value = "") => isEncodable(value))) return undefined
  const url = fill(template.url, values, encodeURIComponent)
  if (/\/\.\.?(\/|$)/.test(url.split("?")[0])) return undefined
  const headers = fillDeep(template.headers, values) as Record<string, string>
  if (Object.values(headers).some((value) => /[^ -~]/.test(value))) return undefined
  const [{ method }, body] = [template, fillDeep(template.body, values) as Record<string, unknown>]
  return method === "GET" || headers["content-type"]?.startsWith(formType) === true
    ? formRequest({ url, method, headers }, body)
    : { url, method, headers: { "content-type": "application/json", ...headers }, body: JSON.stringify(body) }
}
