/**
 * Keys of the S3 bucket or the Azure container in which topics of engine s3 are kept.
 */
import { flag, integer, optionalText, secretText, text } from "./Key.js"

const oneMebibyte = 1024 * 1024

export const s3Keys = {
  "storage.s3.bucket": optionalText({
    doc: "Bucket for topics of engine s3; it must exist. Unset: the engine is off. See [Topics in S3](../how-to/s3.md)."
  }),
  "storage.s3.endpoint": optionalText({
    doc: "Address of the S3 server, for instance `https://s3.eu-central-1.amazonaws.com` or `http://minio:9000`."
  }),
  "storage.s3.region": text({
    fallback: "us-east-1",
    doc: "Region for which requests are signed. Cloudflare R2 requires `auto`."
  }),
  "storage.s3.prefix": optionalText({
    doc: "Folder in the bucket, such as `brokers/one`. Two clusters must not share one. Unset: the root of the bucket."
  }),
  "storage.s3.pathStyle": flag({
    fallback: true,
    doc: "Whether requests use path-style addressing; otherwise the bucket is in the host name."
  }),
  "storage.s3.accessKeyId": optionalText({ doc: "Access key id. It requires `storage.s3.secretAccessKey`." }),
  "storage.s3.secretAccessKey": secretText({ doc: "Secret of the access key." }),
  "storage.s3.credentialsFile": optionalText({
    doc: "Credentials file in the format of `~/.aws/credentials`. It is used if no access key is set, and is read again every minute."
  }),
  "storage.s3.credentialsProfile": text({ fallback: "default", doc: "Profile to use from `storage.s3.credentialsFile`." }),
  "storage.s3.instanceUrl": optionalText({
    doc: "Address of the instance metadata service for role credentials, used if neither a key nor a file is set. It is contacted only when this is set."
  }),
  "storage.s3.caFile": optionalText({
    doc: "PEM file of the CA that signed the server's certificate, if it is private."
  }),
  "storage.s3.gatherMs": integer({
    fallback: 250,
    min: 1,
    max: 60_000,
    unit: "ms",
    doc: "How long the appends of all topics are collected into one object. A longer time increases latency and reduces the number of requests."
  }),
  "storage.s3.memoryCacheBytes": integer({
    fallback: 128 * oneMebibyte,
    min: oneMebibyte,
    max: 1024 * 1024 * oneMebibyte,
    unit: "bytes",
    doc: "Size of the memory cache for recently written or read data."
  }),
  "storage.s3.diskCacheBytes": integer({
    fallback: 1024 * oneMebibyte,
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes",
    doc: "Size of the disk cache, in `data.dir`, for data read from the bucket. 0 disables it."
  }),
  "storage.azure.container": optionalText({
    doc: "Container of Azure Blob Storage that takes the place of `storage.s3.bucket`; it must exist. See [Azure](../how-to/s3.md#azure-blob-storage)."
  }),
  "storage.azure.endpoint": optionalText({ doc: "Address of the account, such as `https://ACCOUNT.blob.core.windows.net`." }),
  "storage.azure.prefix": optionalText({ doc: "Folder in the container. Two clusters must not share one. Unset: its root." }),
  "storage.azure.accountKey": secretText({
    doc: "Key of the account. Without it or a SAS token, the node uses its workload identity."
  }),
  "storage.azure.sasToken": secretText({ doc: "SAS token that may read, write, delete and list the container's blobs." })
}
