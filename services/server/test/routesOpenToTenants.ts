import { withResources } from "@effectmq/admin/AdminApi"
import { ServedProtocols } from "@effectmq/admin/Protocol"
import { scopeOf } from "@effectmq/admin/http/Routes"
import * as Effect from "effect/Effect"
import { wholeServer } from "./adminHarness.js"

/** The routes that need a sign-in, and that the administrator of a tenant may call. */
export const routesOpenToTenants = Effect.map(ServedProtocols, (served) => {
  const { routes } = withResources([...served.values()].flatMap((one) => one.resources ?? []))
  return Object.entries(routes).flatMap(([route, words]) =>
    words.role !== "anybody" && scopeOf(words) !== "cluster" ? [route] : []
  )
}).pipe(Effect.provide(wholeServer()))
