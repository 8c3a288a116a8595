/**
 * The keys, the region and the endpoint of a connector's bucket, from the variables that AWS's own tools read.
 */
import process from "node:process"
import * as Effect from "effect/Effect"
import { usage } from "../CliFailure.js"

export const awsKeys = Effect.suspend(() => {
  const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey, AWS_SESSION_TOKEN: token } = process.env
  if (!accessKeyId || !secretAccessKey)
    return Effect.fail(
      usage("a target in S3 needs credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use --node-identity")
    )
  if (token)
    process.stderr.write(
      "effectmq: these keys are temporary, and the connector stalls when they expire; --node-identity renews them\n"
    )
  return Effect.succeed({ accessKeyId, secretAccessKey, sessionToken: token || undefined })
})

interface Location {
  readonly region: string | undefined
  readonly endpoint: string | undefined
}

/** The options of the command win over the variables. */
export const awsLocationOf = (given: Location) => {
  const { AWS_DEFAULT_REGION, AWS_ENDPOINT_URL, AWS_ENDPOINT_URL_S3, AWS_IGNORE_CONFIGURED_ENDPOINT_URLS, AWS_REGION } =
    process.env
  const region = given.region ?? (AWS_REGION || AWS_DEFAULT_REGION || "us-east-1")
  const configured = AWS_IGNORE_CONFIGURED_ENDPOINT_URLS?.toLowerCase() !== "true" && (AWS_ENDPOINT_URL_S3 || AWS_ENDPOINT_URL)
  const ofRegion = `https://s3.${region}.amazonaws.com${region.startsWith("cn-") ? ".cn" : ""}`
  return { region, endpoint: given.endpoint ?? (configured || ofRegion) }
}
