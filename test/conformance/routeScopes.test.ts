/**
 * A query that gains the parameter `tenant` opens its route to the administrator of a tenant. If that is not intended, give the route the
 * scope `cluster`. `admission.test.ts` checks the same lists against a running broker.
 */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { routesOpenToTenants } from "../../services/server/test/routesOpenToTenants.js"
import { callerRoutes, messageRoutes, tenantRoutes } from "./admission/routeTable.js"

it.live("only the listed routes are open to the administrator of a tenant", () =>
  Effect.map(routesOpenToTenants, (open) => {
    const listed = [...callerRoutes, ...tenantRoutes, ...messageRoutes]
    expect(open).toContain("GET /users")
    expect(open.filter((route) => !listed.includes(route))).toEqual([])
  })
)
