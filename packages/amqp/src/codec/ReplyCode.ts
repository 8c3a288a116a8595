/**
 * Reply codes [AMQP 1.1] and the two ways to be wrong: a soft error closes the channel, a hard one the connection.
 *
 * Clients recognise errors by the code and by the first words of the text, so both are RabbitMQ's.
 */
import type { MethodName } from "./Methods.js"
import { methods } from "./Methods.js"

export const ReplyCode = {
  replySuccess: 200,
  contentTooLarge: 311,
  noRoute: 312,
  noConsumers: 313,
  connectionForced: 320,
  invalidPath: 402,
  accessRefused: 403,
  notFound: 404,
  resourceLocked: 405,
  preconditionFailed: 406,
  frameError: 501,
  syntaxError: 502,
  commandInvalid: 503,
  channelError: 504,
  unexpectedFrame: 505,
  resourceError: 506,
  notAllowed: 530,
  notImplemented: 540,
  internalError: 541
} as const
export type ReplyCodeName = keyof typeof ReplyCode

const softErrors: ReadonlySet<ReplyCodeName> = new Set([
  "contentTooLarge",
  "noRoute",
  "noConsumers",
  "accessRefused",
  "notFound",
  "resourceLocked",
  "preconditionFailed"
])

/** `notFound` is `NOT_FOUND` in a reply text. */
const spoken = (code: ReplyCodeName): string => code.replace(/[A-Z]/g, (letter) => `_${letter}`).toUpperCase()

/** What a client did wrong: thrown by whoever notices, told to the client by the connection. */
export class AmqpError extends Error {
  readonly code: number
  /** Closes the connection, not the channel alone. */
  readonly hard: boolean

  constructor(
    readonly codeName: ReplyCodeName,
    explanation: string,
    /** The method that it is about, where that is another than the one being carried out. */
    readonly culprit?: MethodName,
    /** For the log, if `explanation` can quote a message. */
    readonly summary?: string
  ) {
    super(`${spoken(codeName)} - ${explanation}`)
    this.code = ReplyCode[codeName]
    this.hard = !softErrors.has(codeName)
  }
}

export const idsOf = (name: MethodName | undefined): { readonly classId: number; readonly methodId: number } =>
  name === undefined ? { classId: 0, methodId: 0 } : methods[name]
