/**
 * The admin API as the page sees it: JSON in and out, and the token where one is wanted.
 */
import { type AdminErrorBody, warningHeader } from "@effectmq/schemas/admin/AdminError"
import { parseWithBigInts, stringifyWithBigInts } from "@effectmq/schemas/json/ExactJson"
import { signal } from "@preact/signals"
import { pageKey, tenant } from "./address.js"

const tokenKey = "effectmq-token"

/** Kept for as long as the tab is open. */
export const token = signal(sessionStorage.getItem(tokenKey) ?? "")

/** True once the API has refused the token that there is, or the lack of one. */
export const signInWanted = signal(false)

// A reload must not send the refused token again, because a broker without `admin.token` admits a local page only without it.
signInWanted.subscribe((isWanted) => {
  if (isWanted) sessionStorage.removeItem(tokenKey)
})

/** Counts the changes that were requested on this page. A result from before the last one may be out of date. */
export const changeCount = signal(0)

/** The warnings that came with the answers of the current page, such as that a replaced part of the broker may ignore its data. */
export const warnings = signal<ReadonlyArray<string>>([])

pageKey.subscribe(() => {
  warnings.value = []
})

export const addWarning = (text: string | null | undefined): void => {
  if (text && !warnings.peek().includes(text)) warnings.value = [...warnings.peek(), text]
}

export const keepToken = (given: string): void => {
  if (given === "") sessionStorage.removeItem(tokenKey)
  else sessionStorage.setItem(tokenKey, given)
  token.value = given
}

export class Refused extends Error {
  constructor(
    readonly status: number,
    message: string,
    /** The name by which programs know the refusal. */
    readonly error?: string,
    /** The whole body of the refusal. */
    readonly answer?: unknown
  ) {
    super(message)
  }
}

export type Query = Readonly<Record<string, string | number | undefined>>

const withoutTenant = new Set(["status", "history", "changes", "cluster", "alarms", "config", "tenants", "usage", "sign-in"])

/** Below `/api/v1`: each part is escaped, and the tenant of the page is named unless the query names one. */
export const addressOf = (path: ReadonlyArray<string>, query: Query = {}): string => {
  const parameters = new URLSearchParams()
  for (const [name, value] of Object.entries(query)) if (value !== undefined) parameters.set(name, String(value))
  const needsTenant = !parameters.has("tenant") && !withoutTenant.has(path[0] ?? "")
  if (needsTenant && tenant.value !== "default") parameters.set("tenant", tenant.value)
  return `/${path.map(encodeURIComponent).join("/")}${parameters.size === 0 ? "" : `?${parameters}`}`
}

export const authorization = (): Record<string, string> => (token.value === "" ? {} : { authorization: `Bearer ${token.value}` })

const fieldsOf = (body: unknown) => (body ?? {}) as Partial<AdminErrorBody>

export const refusalOf = (status: number, body: unknown): string => {
  const { message } = fieldsOf(body)
  return message ?? (status === 431 ? "the name is too long" : `request failed with status ${status}`)
}

/** A browser resolves these in an address, however they are escaped: the request would go to another path. */
export const isDotSegment = (name: string): boolean => name === "." || name === ".."

interface CallOptions {
  readonly method?: string
  readonly body?: unknown
  readonly query?: Query
  readonly mustBeNew?: boolean
  /** The header `Prefer`. */
  readonly prefer?: string
}

/** Checks and previews are sent with POST, but change nothing. */
const isChange = (method: string, path: ReadonlyArray<string>): boolean =>
  method !== "GET" && !(method === "POST" && (path[1] === "try" || path.at(-1) === "preview"))

export const call = async <A>(
  path: ReadonlyArray<string>,
  { method = "GET", body, query, mustBeNew, prefer }: CallOptions = {}
): Promise<A> => {
  if (path.some(isDotSegment)) throw new Refused(400, "the names . and .. cannot be used in a URL")
  const request = {
    method,
    headers: {
      ...authorization(),
      ...(body === undefined ? {} : { "content-type": "application/json" }),
      ...(mustBeNew === true ? { "if-none-match": "*" } : {}),
      ...(prefer === undefined ? {} : { prefer })
    },
    ...(body === undefined ? {} : { body: stringifyWithBigInts(body) })
  }
  const askedOn = pageKey.peek()
  const [response, text] = await fetch(`/api/v1${addressOf(path, query)}`, request)
    .then(async (answered) => [answered, await answered.text()] as const)
    .catch(() => {
      const outcome = isChange(method, path) ? " It is unknown whether the change was made, so check before you repeat it." : ""
      throw new Error(`The broker is not responding.${outcome}`)
    })
  if (askedOn === pageKey.peek()) addWarning(response.headers.get(warningHeader))
  if (response.ok && isChange(method, path)) changeCount.value++
  let answer: unknown
  try {
    answer = text === "" ? undefined : parseWithBigInts(text)
  } catch {
    // An answer that is not the API's own.
  }
  if (response.ok) return answer as A
  // Whoever signs in just now is told what was wrong.
  if (response.status === 401 && path[0] !== "sign-in") signInWanted.value = true
  throw new Refused(response.status, refusalOf(response.status, answer), fieldsOf(answer).error, answer)
}

/** The object at a path, or undefined if there is none. */
export const find = <A>(path: ReadonlyArray<string>): Promise<A | undefined> =>
  call<A>(path).catch((error) => (error instanceof Refused && error.status === 404 ? undefined : Promise.reject(error)))
