/**
 * Tables of routes as the server reads them, without the exact types of their schemas. A route that is in no table is for administrators.
 * The built-in routes are declared in `@effectmq/schemas/admin/routes`.
 */
import * as Route from "@effectmq/schemas/admin/Route"
import type { Routes, RouteWords } from "@effectmq/schemas/admin/Route"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import * as SchemaAST from "effect/SchemaAST"
import { fieldsOf } from "./fieldsOf.js"

export type { Routes, RouteWords }

/** The route's `scope`, or the default for its query. */
export const scopeOf = ({ query, scope }: Partial<RouteWords>): NonNullable<RouteWords["scope"]> => {
  if (scope !== undefined) return scope
  const parameters = query === undefined ? [] : fieldsOf(SchemaAST.toType(query.ast))
  return parameters.some(({ name }) => name === "tenant") ? "tenant" : "cluster"
}

type Declare = (about: string, details?: Route.RouteDetails) => RouteWords

export const viewer: Declare = Route.viewer
export const operator: Declare = Route.operator
export const administrator: Declare = Route.administrator

export const routes: Routes = coreRoutes
