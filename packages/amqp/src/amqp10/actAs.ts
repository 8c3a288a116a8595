/**
 * Names the client in the audit topic for the changes that `act` begins.
 */
import { actorOf, whileActing } from "@effectmq/security/audit/AuditActor"
import type { Peer } from "./Peer.js"

export const actAs = ({ clientId, output, username }: Peer, act: () => void): void =>
  whileActing(actorOf("AMQP", username, output.remoteAddress, clientId), act)
