/**
 * A set that may hold all sessions of a fleet.
 */
import { LargeSet } from "@effectmq/messaging/collections/LargeSet"
import type { Session } from "./core/Session.js"

const clientIdOf = ({ clientId }: Session): string => clientId

export const sessionSet = (): LargeSet<Session> => new LargeSet(clientIdOf)
