/**
 * The OAUTHBEARER tokens of Amazon MSK. A token is a signed URL in base64url, which is never fetched: the broker checks its signature.
 */
import { version } from "@effectmq/schemas/Version"
import type { AwsSigner } from "@effectmq/storage/objectStores/s3/AwsSigner"
import type { S3Credentials } from "@effectmq/storage/objectStores/s3/S3Credentials"

export interface AwsIdentity {
  credentials(): Promise<S3Credentials>
  /** The credentials could not be renewed, and the current ones are still used. */
  onFailure(error: unknown): void
}

const lifetimeSeconds = 900

const signerOf = async (identity: AwsIdentity, region: string): Promise<AwsSigner> => {
  const signing = await import("@effectmq/storage/objectStores/s3/AwsSigner")
  const credentials = await identity.credentials()
  return new signing.AwsSigner({ credentials, region, service: "kafka-cluster", onFailure: identity.onFailure })
}

/** Returns a function that makes the token for one connection. */
export const iamTokens = (identity: AwsIdentity, region: string): (() => Promise<string>) => {
  let signer: Promise<AwsSigner> | undefined
  return async () => {
    signer ??= signerOf(identity, region)
    const url = await (await signer).presign(
      `https://kafka.${region}.amazonaws.com/?Action=kafka-cluster%3AConnect`,
      lifetimeSeconds
    )
    return Buffer.from(`${url}&User-Agent=effectmq%2F${version}`).toString("base64url")
  }
}
