/**
 * Who may read `/metrics`, which names the tenants and their topics, groups and rules.
 */
import { isForwarded } from "@effectmq/network/sockets/Forwarding"
import * as Effect from "effect/Effect"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import { mayAs } from "../AdminCaller.js"
import { type Gate, guard, isOverTls } from "./AdminGuard.js"
import { forbidden } from "./CallerRights.js"

/** The plain port serves Prometheus without a login. The dashboard's users come over TLS or through a proxy, and need a role for the whole cluster. */
export const checkScraper = (gate: Gate) =>
  Effect.gen(function* () {
    const request = yield* HttpServerRequest.HttpServerRequest
    if (!isOverTls(request) && !isForwarded(request.headers)) return
    const caller = yield* guard(gate)
    if (!mayAs(caller, "viewer") || caller.tenant !== undefined)
      return yield* forbidden("the metrics concern the whole cluster, and require a role that is not limited to a tenant")
  })
