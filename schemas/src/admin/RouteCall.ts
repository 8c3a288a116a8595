/**
 * The input and the answer of a route, as its callers see them.
 *
 * Callers send their input as it is. Encoding it with the schemas would add defaults, which an older server refuses as unknown fields.
 */
import type { AdminRoutes, RouteName } from "./AdminRoutes.js"
import { type Decoded, type Encoded, methodAndPathOf, type ParameterOf } from "./Route.js"

/** A member that may be left out if its value has no required field, and must be left out if the route does not have it. */
type Member<Key extends string, Value> = [Value] extends [undefined]
  ? { readonly [K in Key]?: undefined }
  : {} extends Value
    ? { readonly [K in Key]?: Value }
    : { readonly [K in Key]: Value }

type Params<Name> = [ParameterOf<Name>] extends [never] ? undefined : Readonly<Record<ParameterOf<Name>, string | number>>

/** Numbers and booleans may be given as they are, or as text. */
type Query<Texts, Values> = { readonly [K in keyof Texts]: Texts[K] | Extract<Values[K & keyof Values], number | boolean> }

export type BodyOf<Name extends RouteName> = Encoded<AdminRoutes[Name], "body">

export type RouteInput<Name extends RouteName> = Member<"params", Params<Name>> &
  Member<"query", Query<Encoded<AdminRoutes[Name], "query">, Decoded<AdminRoutes[Name], "query">>> &
  Member<"body", BodyOf<Name>>

export type AnswerOf<Name extends RouteName> = Decoded<AdminRoutes[Name], "answer">

/** The input of any route. */
export interface AnyInput {
  readonly params?: Readonly<Record<string, string | number>> | undefined
  readonly query?: object | undefined
  readonly body?: unknown
}

/** The method of a call, and its encoded path below `/api/v1` with the query. */
export const requestLineOf = (route: RouteName, { params = {}, query = {} }: AnyInput) => {
  const [method, pattern] = methodAndPathOf(route)
  const path = pattern.replace(/:(\w+)/g, (_, name: string) => encodeURIComponent(params[name]))
  const search = new URLSearchParams()
  for (const [name, value] of Object.entries(query))
    for (const one of [value].flat()) if (one !== undefined) search.append(name, String(one))
  return { method, path: search.size === 0 ? path : `${path}?${search}` }
}
