/**
 * Publishes the message of a request with its caller's rights, and waits until it is as durable as its destination makes it.
 */
import {
  BrokerPublisher,
  type Content,
  type Destination,
  type PublishFailure
} from "@effectmq/messaging/publisher/BrokerPublisher"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { Permissions } from "@effectmq/security/Authorizer"
import * as Effect from "effect/Effect"
import { AdminCaller } from "../AdminCaller.js"
import { callerClientId } from "../callers/CallerRights.js"
import { AdminError } from "../http/AdminRequest.js"

const errorByCode = {
  unavailable: { status: 503, error: "Unavailable" },
  missing: { status: 404, error: "NotFound" },
  denied: { status: 403, error: "Forbidden" },
  invalid: { status: 400, error: "BadRequest" }
} as const

/** Clients and proxies take 503 to mean that the request had no effect. */
const outcomeUnknown = { status: 504, error: "OutcomeUnknown" } as const

/** `permissions` are those of `callerPermissions`. */
export const publishAsCaller = Effect.fnUntraced(function* (
  tenant: string,
  permissions: Permissions | undefined,
  destination: Destination,
  content: Content
) {
  const publisher = yield* Effect.fromOption(
    yield* Effect.serviceOption(BrokerPublisher),
    () =>
      new AdminError({ status: 501, error: "NotImplemented", message: "this broker was composed without NodePublisher.layer" })
  )
  const sender = { tenant, clientId: callerClientId, user: (yield* AdminCaller).user, permissions }
  const failure = yield* awaitCallback<PublishFailure | undefined>((resume) =>
    publisher.publish(sender, destination, content, (result) => resume(Effect.succeed(result)))
  )
  if (failure === undefined) return
  const kind = failure.isOutcomeUnknown === true ? outcomeUnknown : errorByCode[failure.code]
  return yield* new AdminError({ ...kind, message: failure.reason })
})
