/**
 * A client's request for its session, after it has been authenticated.
 */
import type { ExternalIdentity } from "@effectmq/schemas/metadata/ExternalIdentity"
import type { ProtocolVersion, Will } from "../codec/Packets.js"

export interface OpenRequest {
  readonly clientId: string
  readonly version: ProtocolVersion
  readonly cleanStart: boolean
  readonly expirySeconds: number
  readonly will: Will | undefined
  readonly user: string | undefined
  readonly external?: ExternalIdentity | undefined
  readonly address: string
}
