/**
 * The node's own identity at AWS or at another S3 server. The engine s3, the tier, backups, connectors and mirrors all find it here.
 * Only an administrator of the cluster may let a connector or a mirror use it.
 */
import type { Settings } from "@effectmq/schemas/config/Settings"
import { readVariable } from "@effectmq/runtime/readVariable"
import * as Effect from "effect/Effect"
import type { S3Credentials } from "./S3Credentials.js"

const variables = [
  "AWS_ACCESS_KEY_ID",
  "AWS_SECRET_ACCESS_KEY",
  "AWS_SESSION_TOKEN",
  "AWS_REGION",
  "AWS_DEFAULT_REGION",
  "AWS_SHARED_CREDENTIALS_FILE",
  "AWS_PROFILE",
  "AWS_ROLE_ARN",
  "AWS_ROLE_SESSION_NAME",
  "AWS_WEB_IDENTITY_TOKEN_FILE",
  "AWS_ENDPOINT_URL_STS",
  "AWS_CONTAINER_CREDENTIALS_FULL_URI",
  "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
  "AWS_CONTAINER_AUTHORIZATION_TOKEN",
  "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"
]

export type Environment = Readonly<Record<string, string | undefined>>

/** EKS sets these variables for a service account that has a role. */
const webIdentityOf = (settings: Settings, environment: Environment): S3Credentials | undefined => {
  const { AWS_ROLE_ARN: roleArn, AWS_ROLE_SESSION_NAME: sessionName, AWS_WEB_IDENTITY_TOKEN_FILE: tokenPath } = environment
  if (!roleArn || !tokenPath) return undefined
  const region = environment["AWS_REGION"] || environment["AWS_DEFAULT_REGION"] || settings["storage.s3.region"]
  const url = environment["AWS_ENDPOINT_URL_STS"] || `https://sts.${region}.amazonaws.com${region.startsWith("cn-") ? ".cn" : ""}`
  return { source: "web-identity", url, tokenPath, roleArn, sessionName: sessionName || undefined }
}

/** ECS sets the relative address for a task that has a role, and EKS Pod Identity sets the full one. */
const containerOf = (environment: Environment): S3Credentials | undefined => {
  const { AWS_CONTAINER_CREDENTIALS_FULL_URI: full, AWS_CONTAINER_CREDENTIALS_RELATIVE_URI: relative } = environment
  const { AWS_CONTAINER_AUTHORIZATION_TOKEN: token, AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: tokenPath } = environment
  const url = relative ? `http://169.254.170.2/${relative.replace(/^\//, "")}` : full
  return url ? { source: "container", url, token: token || undefined, tokenPath: tokenPath || undefined } : undefined
}

const sharedFileOf = ({ AWS_PROFILE: profile, AWS_SHARED_CREDENTIALS_FILE: path }: Environment): S3Credentials | undefined =>
  path ? { source: "file", path, profile: profile || "default" } : undefined

/** The first of these that is there: keys in the settings, a file, the service of the machine, the variables of AWS's tools. */
export const credentialsOf = (settings: Settings, environment: Environment): S3Credentials | undefined => {
  const accessKeyId = settings["storage.s3.accessKeyId"]
  const secretAccessKey = settings["storage.s3.secretAccessKey"]
  if (accessKeyId !== undefined && secretAccessKey !== undefined) return { source: "keys", accessKeyId, secretAccessKey }
  const path = settings["storage.s3.credentialsFile"]
  if (path !== undefined) return { source: "file", path, profile: settings["storage.s3.credentialsProfile"] }
  const url = settings["storage.s3.instanceUrl"]
  if (url !== undefined) return { source: "instance", url }
  const { AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: secret, AWS_SESSION_TOKEN: sessionToken } = environment
  return !id || !secret
    ? (webIdentityOf(settings, environment) ?? containerOf(environment) ?? sharedFileOf(environment))
    : { source: "keys", accessKeyId: id, secretAccessKey: secret, sessionToken: sessionToken || undefined }
}

/** Reads the variables from the `ConfigProvider`. Fails with an explanation if the node has no identity. */
export const nodeCredentials = (settings: Settings): Effect.Effect<S3Credentials, string> =>
  Effect.gen(function* () {
    const environment: Record<string, string | undefined> = {}
    for (const name of variables) environment[name] = yield* readVariable(name)
    return (
      credentialsOf(settings, environment) ??
      (yield* Effect.fail(
        "this node has no AWS identity: give it a role, or set storage.s3.instanceUrl, storage.s3.credentialsFile or storage.s3.accessKeyId"
      ))
    )
  })
