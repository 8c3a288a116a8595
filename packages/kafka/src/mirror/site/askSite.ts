/**
 * The mirror's side of `siteQuestions`.
 */
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import { ErrorCode } from "../../codec/ErrorCode.js"
import type { MirrorContext } from "../MirrorContext.js"
import type { BrokerConnection } from "../../client/BrokerConnection.js"
import { SourceError } from "../source/SourceError.js"
import { siteTopic } from "../../admin/mirrorConfigs/siteQuestions.js"

export const SiteAccess = Schema.Struct({
  deniesByDefault: Schema.Boolean,
  allowsAnonymous: Schema.Boolean,
  hasDenials: Schema.Boolean,
  /** The `ruleKeyOf` each rule that DescribeAcls cannot show. */
  otherRules: Schema.Array(Schema.String)
})

export const SiteRegistry = Schema.Struct({
  /** It changes with every change of the registry. */
  revision: Schema.Int,
  lastId: Schema.Int.check(Schema.isBetween({ minimum: 0, maximum: 2 ** 31 - 1 })),
  subjectCount: Schema.Int
})

/** Whether the configs of a topic have shown that the source is EffectMQ. No other source is asked, because it would log a denial. */
export const isSite = (context: MirrorContext): boolean => {
  for (const { state } of context.copiedTopics().values()) if (state.hasOwnFilter !== true) return true
  return false
}

/** The answers of a release that takes the question for one about a topic. A node that is still starting gives them too. */
const codesOfUnknownQuestion: ReadonlySet<number> = new Set([
  ErrorCode.unknownTopicOrPartition,
  ErrorCode.invalidTopic,
  ErrorCode.topicAuthorizationFailed
])

const answered = new WeakSet<MirrorContext>()

/** Whether any node of the source has answered a question of this node. */
export const hasSiteAnswered = (context: MirrorContext): boolean => answered.has(context)

/** The result is undefined if the source does not know such questions. Any other error answer is thrown as a `SourceError`. */
export const askSite = async <A, I>(
  context: MirrorContext,
  path: string,
  schema: Schema.Codec<A, I>,
  connection?: BrokerConnection
): Promise<A | undefined> => {
  const parts = isSite(context) ? (await context.source.configs([siteTopic], [path], connection)).get(siteTopic) : undefined
  if (parts instanceof SourceError && !codesOfUnknownQuestion.has(parts.errorCode)) throw parts
  if (parts === undefined || parts instanceof Error || parts[0]?.name !== path) return undefined
  answered.add(context)
  const json = Buffer.from(parts.map(({ value }) => value).join(""), "base64").toString()
  return Option.getOrThrowWith(
    Schema.decodeOption(Schema.fromJsonString(schema))(json),
    () => new Error(`the answer to ${path} is not understood`)
  )
}
