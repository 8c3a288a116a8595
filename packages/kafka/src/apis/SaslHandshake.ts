/**
 * SaslHandshake: how the client is going to show who it is.
 */
import { apiWith } from "../requests/Api.js"
import { ApiTable, neverFlexible } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, int16, string } from "../codec/Field.js"
import { Sasl } from "../access/Sasl.js"

export const table = new ApiTable({
  key: 17,
  name: "SaslHandshake",
  versions: [0, 1],
  flexibleSince: neverFlexible,
  request: {
    mechanism: string
  },
  response: {
    errorCode: int16,
    mechanisms: array(string)
  }
})

/** Clients look for theirs in the list also where the answer is no error. */
export const saslHandshake = apiWith(
  table,
  Sasl,
  ({ mechanism }, { session, version }, sasl) => {
    const mechanisms = sasl.mechanismsOf(session)
    if (!mechanisms.includes(mechanism)) return { errorCode: ErrorCode.unsupportedSaslMechanism, mechanisms }
    session.sasl = { mechanism, isBare: version === 0, exchange: undefined }
    return { errorCode: ErrorCode.none, mechanisms }
  },
  { beforeLogin: true }
)
