/**
 * The declaration of an admin route. The tables in `routes/` declare each route once, under a name such as `GET /users/:name`.
 * The check of roles, `openapi.json`, and the types of handlers and callers all come from that entry.
 */
import type * as Schema from "effect/Schema"
import type { ManagementTag } from "../metadata/AmqpLabels.js"
import type { AdminRole } from "../metadata/User.js"

export interface RouteWords {
  readonly about: string
  /** Who may use it, at least. `anybody`: also who has not signed in. */
  readonly role: AdminRole | "anybody"
  /**
   * Whether a role that is limited to one tenant opens it. `tenant`: if the query names that tenant. `caller`: yes, because the route shows each
   * caller only its own. `cluster`: no. Absent: `tenant` if the query has that parameter, else `cluster`.
   */
  readonly scope?: "tenant" | "caller" | "cluster"
  /** Also opens it to users without a role who have this tag or a higher one. The route must check their permissions itself. */
  readonly tag?: ManagementTag
  readonly query?: Schema.Top
  readonly body?: Schema.Top
  /** Absent: there is nothing to say. */
  readonly answer?: Schema.Top
  /** Where the answer is no JSON. */
  readonly contentType?: string
}

/** By method and path below `/api/v1`. */
export type Routes = Readonly<Record<string, RouteWords>>

export type RouteDetails = Omit<RouteWords, "about" | "role">

type Declared<Details> = Pick<RouteWords, "about" | "role"> & Details

/** The entry keeps the exact types of its schemas. A misspelled key does not compile. */
const forRole =
  (role: RouteWords["role"]) =>
  <Details extends RouteDetails = {}>(
    about: string,
    details?: Details & Record<Exclude<keyof Details, keyof RouteDetails>, never>
  ) =>
    ({ about, role, ...details }) as Declared<Details>

export const anybody = forRole("anybody")
export const viewer = forRole("viewer")
export const operator = forRole("operator")
export const administrator = forRole("administrator")

export type Method = "GET" | "PUT" | "POST" | "PATCH" | "DELETE"

export const methodAndPathOf = (name: string) => name.split(" ") as [Method, `/${string}`]

/** The names of the parameters in a route's path. */
export type ParameterOf<Name> = Name extends `${string}:${infer Rest}`
  ? Rest extends `${infer First}/${infer Others}`
    ? First | ParameterOf<Others>
    : Rest
  : never

type Part = "query" | "body" | "answer"

/** A part of a route as its receiver has decoded it. It is undefined if the route declares no such part. */
export type Decoded<Words, Key extends Part> = Words extends Record<Key, { readonly Type: infer A }> ? A : undefined

/** The same part as its sender writes it. */
export type Encoded<Words, Key extends Part> = Words extends Record<Key, { readonly Encoded: infer I }> ? I : undefined
