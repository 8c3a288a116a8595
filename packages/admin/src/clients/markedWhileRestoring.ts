/**
 * Marks an answer as stale if it depends on the subscriptions or backlogs of MQTT sessions that are not all rebuilt yet.
 */
import type { Responder } from "../http/dispatch.js"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import { Messaging } from "@effectmq/messaging/Messaging"
import { staleHeader } from "@effectmq/schemas/admin/AdminError"
import * as Effect from "effect/Effect"
import { restoringReason } from "../forwarding/untilComplete.js"

export const markedWhileRestoring = <E, R>(url: string, app: Responder<E, R>) =>
  Effect.gen(function* () {
    const isAffected = /^\/api\/v1\/(backlog|routing|sessions|subscribers)\b/.test(url)
    const isRestoring = isAffected && (yield* Messaging).spaces().some(({ log }) => log.lacksReaders)
    return isRestoring ? HttpServerResponse.setHeader(yield* app, staleHeader, restoringReason) : yield* app
  })
