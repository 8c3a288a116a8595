/**
 * The options with which a mirror or a connector logs in at another Kafka cluster.
 */
import type * as Command from "effect/cli/Command"
import { FileSystem } from "effect/FileSystem"
import { saslMechanisms } from "@effectmq/schemas/metadata/KafkaLogin"
import * as Effect from "effect/Effect"
import { usage } from "../CliFailure.js"
import { choice, text, texts } from "./Jobs.js"

export const kafkaLoginOptions = {
  mechanism: choice("mechanism", saslMechanisms, "SASL mechanism; default: PLAIN, or OAUTHBEARER with --token-url"),
  tokenUrl: text("token-url", "OAuth token endpoint, for which the URL's login is the client's id and secret; default: none"),
  scope: text("scope", "OAuth scope; default: none"),
  extensions: texts("sasl-extension", "NAME=VALUE to send with an OAuth token, such as logicalCluster=lkc-abc123"),
  iamRegion: text("iam-region", "log in at Amazon MSK in this region with each node's own AWS credentials; default: none"),
  ca: text("ca-file", "PEM file with the authority of the other cluster's certificates; default: those of the system"),
  certificate: text("cert-file", "PEM file with a client certificate; default: none"),
  key: text("key-file", "PEM file with its key; default: none")
}

/** A reference is resolved by each broker. Anything else names a file on this machine. */
const pemOf = (given: string | undefined) =>
  given === undefined || given.startsWith("${")
    ? Effect.succeed(given)
    : Effect.flatMap(FileSystem, (files) =>
        Effect.mapError(files.readFileString(given), () => usage(`cannot read the file ${given}`))
      )

/** `tls` is undefined if no file is named. */
export const kafkaLoginOf = (options: Command.Command.Config.Infer<typeof kafkaLoginOptions> & { readonly url: string }) =>
  Effect.gen(function* () {
    const { ca, certificate, iamRegion, key, mechanism, scope, tokenUrl } = options
    if (options.extensions.some((pair) => !pair.includes("="))) return yield* usage("--sasl-extension is written as NAME=VALUE")
    const pairs = options.extensions.map((pair) => pair.split(/=(.*)/s, 2))
    const extensions: Record<string, string> | undefined = pairs.length > 0 ? Object.fromEntries(pairs) : undefined
    const hasFiles = (ca ?? certificate ?? key) !== undefined
    if (hasFiles && options.url.startsWith("kafka://")) return yield* usage("certificates need a URL that begins with kafkas://")
    const tls = hasFiles ? { ca: yield* pemOf(ca), certificate: yield* pemOf(certificate), key: yield* pemOf(key) } : undefined
    return { mechanism, tokenUrl, scope, extensions, iamRegion, tls }
  })
