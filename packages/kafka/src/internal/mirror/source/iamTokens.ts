/**
 * The OAUTHBEARER tokens of Amazon MSK. A token is a signed URL in base64url, which is never fetched: the broker checks its signature.
 */
import { version } from "@effectmq/schemas/Version"
import type { AwsSigner } from "@effectmq/storage/objectStores/AwsSigner"
import * as Effect from "effect/Effect"
import { type MirrorHost, messageOf } from "../MirrorHost.js"

const lifetimeSeconds = 900

const signerOf = async (host: MirrorHost, region: string): Promise<AwsSigner> => {
  const [signing, { nodeCredentials }] = await Promise.all([
    import("@effectmq/storage/objectStores/AwsSigner"),
    import("@effectmq/storage/objectStores/NodeIdentity")
  ])
  const credentials = await host.run(Effect.mapError(nodeCredentials(host.nodeSettings), (reason) => new Error(reason)))
  const onFailure = (error: unknown) => host.log("warn", "a mirror cannot renew its AWS credentials", { error: messageOf(error) })
  return new signing.AwsSigner({ credentials, region, service: "kafka-cluster", onFailure })
}

/** Returns a function that makes the token for one connection. */
export const iamTokens = (host: MirrorHost, region: string): (() => Promise<string>) => {
  let signer: Promise<AwsSigner> | undefined
  return async () => {
    signer ??= signerOf(host, region)
    const url = await (await signer).presign(
      `https://kafka.${region}.amazonaws.com/?Action=kafka-cluster%3AConnect`,
      lifetimeSeconds
    )
    return Buffer.from(`${url}&User-Agent=effectmq%2F${version}`).toString("base64url")
  }
}
