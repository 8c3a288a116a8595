/**
 * SaslAuthenticate: one step of the mechanism that SaslHandshake chose. After a refusal the connection ends.
 */
import * as Effect from "effect/Effect"
import { apiWith } from "../requests/Api.js"
import { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { bytes, int16, int64, nullable, optional, since, string } from "../codec/Field.js"
import { Sasl } from "../access/Sasl.js"

export const table = new ApiTable({
  key: 36,
  name: "SaslAuthenticate",
  versions: [0, 2],
  flexibleSince: 2,
  request: {
    authBytes: bytes
  },
  response: {
    errorCode: int16,
    errorMessage: optional(nullable(string), null),
    authBytes: bytes,
    sessionLifetimeMs: since(1, optional(int64))
  }
})

const nothing = Buffer.alloc(0)

/** Clients authenticate again before it is over [KIP-368]; 0 is no limit. */
const lifetimeMs = (expiresAtMs: number | undefined): number =>
  expiresAtMs === undefined ? 0 : Math.max(1, Math.floor(expiresAtMs - Date.now()))

export const saslAuthenticate = apiWith(
  table,
  Sasl,
  ({ authBytes }, { session }, sasl) => {
    if (session.sasl === undefined) {
      return { errorCode: ErrorCode.illegalSaslState, errorMessage: "SaslHandshake must come first", authBytes: nothing }
    }
    return Effect.match(sasl.step(session, authBytes), {
      onSuccess: (data) => ({
        errorCode: ErrorCode.none,
        authBytes: data,
        sessionLifetimeMs: lifetimeMs(session.client?.principal.expiresAtMs)
      }),
      onFailure: ({ message }) => {
        session.endsAfterAnswer = true
        return { errorCode: ErrorCode.saslAuthenticationFailed, errorMessage: message, authBytes: nothing }
      }
    })
  },
  { beforeLogin: true }
)
