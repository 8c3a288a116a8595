/**
 * Bodies are stored uncompressed, so that schemas and other protocols can read them.
 */
import { unzipSync } from "node:zlib"
import { indirectWork } from "@effectmq/network/budgets/ConnectionBudget"
import { unpackBytes } from "@effectmq/storage/DecompressBatch"
import { bodyBytesMax } from "../core/Message.js"
import { refuse } from "../core/Refusal.js"

/** `zlib` also reads gzip. */
export const unpackBody = (compression: "zlib" | "lz4" | "zstd", packed: Buffer): Buffer => {
  let body: Buffer | undefined
  try {
    body =
      compression === "zlib"
        ? unzipSync(packed, { maxOutputLength: bodyBytesMax })
        : unpackBytes(compression, packed, bodyBytesMax)
  } catch (error) {
    if ((error as { code?: string }).code !== "ERR_BUFFER_TOO_LARGE") refuse("message", `the body is not valid ${compression}`)
  }
  indirectWork.units += (body?.length ?? bodyBytesMax) >> 6
  return body ?? refuse("tooLarge", `the body unpacks to more than ${bodyBytesMax} bytes`)
}
