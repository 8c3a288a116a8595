/**
 * Why a connection has ended, as another node says it.
 */
import type { CloseReason } from "../../connections/Connection.js"
import { closeReasons } from "../../connections/ConnectionHome.js"

/** One that this release does not know is an end by the broker. */
export const closeReasonOf = (text: string): CloseReason => closeReasons.find((reason) => reason === text) ?? "closed-by-broker"
