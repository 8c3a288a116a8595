/**
 * The admin API as the page sees it: JSON in and out, and the token where one is wanted.
 */
import type { AdminErrorBody } from "@effectmq/schemas/admin/AdminError"
import { parseWithBigInts, stringifyWithBigInts } from "@effectmq/schemas/json/ExactJson"
import { signal } from "@preact/signals"

const tokenKey = "effectmq-token"

/** Kept for as long as the tab is open. */
export const token = signal(sessionStorage.getItem(tokenKey) ?? "")

/** True once the API has refused the token that there is, or the lack of one. */
export const signInWanted = signal(false)

// A reload must not send the refused token again, because a broker without `admin.token` admits a local page only without it.
signInWanted.subscribe((isWanted) => {
  if (isWanted) sessionStorage.removeItem(tokenKey)
})

export const tenant = signal("default")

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
    readonly error?: string
  ) {
    super(message)
  }
}

export type Query = Readonly<Record<string, string | number | undefined>>

const withoutTenant = new Set(["status", "history", "changes", "cluster", "alarms", "config", "tenants", "sign-in"])

/** Below `/api/v1`: each part is escaped, and another tenant than (default) is named. */
export const addressOf = (path: ReadonlyArray<string>, query: Query = {}): string => {
  const parameters = new URLSearchParams()
  for (const [name, value] of Object.entries(query)) if (value !== undefined) parameters.set(name, String(value))
  if (tenant.value !== "default" && !withoutTenant.has(path[0] ?? "")) parameters.set("tenant", tenant.value)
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

interface Wish {
  readonly method?: string
  readonly body?: unknown
  readonly query?: Query
  readonly mustBeNew?: boolean
}

export const call = async <A>(path: ReadonlyArray<string>, { method = "GET", body, query, mustBeNew }: Wish = {}): Promise<A> => {
  if (path.some(isDotSegment)) throw new Refused(400, "the names . and .. cannot be used in a URL")
  const response = await fetch(`/api/v1${addressOf(path, query)}`, {
    method,
    headers: {
      ...authorization(),
      ...(body === undefined ? {} : { "content-type": "application/json" }),
      ...(mustBeNew === true ? { "if-none-match": "*" } : {})
    },
    ...(body === undefined ? {} : { body: stringifyWithBigInts(body) })
  })
  const text = await response.text()
  let answer: unknown
  try {
    answer = text === "" ? undefined : parseWithBigInts(text)
  } catch {
    // An answer that is not the API's own.
  }
  if (response.ok) return answer as A
  // Whoever signs in just now is told what was wrong.
  if (response.status === 401 && path[0] !== "sign-in") signInWanted.value = true
  throw new Refused(response.status, refusalOf(response.status, answer), fieldsOf(answer).error)
}
