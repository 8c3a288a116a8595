/**
 * Reads the body of a request that may be passed on to another node, with the limit and the refusal of its route.
 *
 * A node without protocols does not have their routes, so the two that take more than `bodyBytesMax` are named here.
 */
import type { HttpServerRequest } from "effect/http/HttpServerRequest"
import * as Effect from "effect/Effect"
import { type AdminCallerService, mayAs } from "../AdminCaller.js"
import { bodyBytesMax, limitedBody, publishBytesMax } from "../http/AdminRequest.js"
import { mayImport } from "./longBodies.js"

const publishPath = "/api/v1/amqp/publish"
const definitionsPath = "/api/v1/amqp/definitions"

/** The route refuses the caller whatever the body is, so the caller cannot make this node hold a large one. */
const unread: ReturnType<typeof limitedBody> = { checkLength: Effect.void, text: Effect.succeed("") }

interface ImportRoute {
  readonly path: string | undefined
  readonly bytesMax: number
}

export const forwardedBody = (
  request: HttpServerRequest,
  pathname: string,
  caller: AdminCallerService,
  { bytesMax, path = definitionsPath }: ImportRoute
): ReturnType<typeof limitedBody> => {
  // The router ignores repeated and trailing slashes.
  const posted = request.method === "POST" ? pathname.replace(/\/+/g, "/").replace(/\/$/, "") : undefined
  if (posted === path) return mayImport(caller) ? limitedBody(request, bytesMax, "admin.importBytesMax") : unread
  if (posted !== publishPath) return limitedBody(request, bodyBytesMax)
  return mayAs(caller, "operator") || caller.tag !== undefined ? limitedBody(request, publishBytesMax) : unread
}
