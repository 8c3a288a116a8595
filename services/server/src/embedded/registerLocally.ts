/**
 * Lets a client in the broker's own process register its schemas, which needs no HTTP server.
 */
import { SchemaRejected, Unavailable } from "@effectmq/client/ClientError"
import type { RegisterSchema } from "@effectmq/client/ClientOptions"
import type { Controller } from "@effectmq/metadata/Controller"
import type { Metadata } from "@effectmq/metadata/Metadata"
import * as SchemaRegistry from "@effectmq/registry/SchemaRegistry"
import * as Effect from "effect/Effect"

export const registerLocally = (tenant: string): Effect.Effect<RegisterSchema, never, Metadata | Controller> =>
  Effect.map(
    Effect.context<Metadata | Controller>(),
    (context): RegisterSchema =>
      (subject, schema) =>
        SchemaRegistry.register(tenant, subject, { type: "JSON", schema }).pipe(
          Effect.mapError((cause) =>
            cause._tag === "MetadataUnavailable"
              ? new Unavailable({ message: cause.message, cause })
              : new SchemaRejected({ subject, message: cause.message, cause })
          ),
          Effect.asVoid,
          Effect.provide(context)
        )
  )
