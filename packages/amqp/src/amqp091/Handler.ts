/** Carries out one method of a channel. */
import type { MethodName, MethodOf } from "../codec/Methods.js"
import type { Channel } from "./Channel.js"

export type Handler<Name extends MethodName> = (channel: Channel, method: MethodOf<Name>) => void
