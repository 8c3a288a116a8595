/**
 * Reads the body of an answer into memory, within a size limit.
 */
import type { Readable } from "node:stream"
import { promisify } from "node:util"

const tooLarge = (bytesMax: number) => new Error(`the response has more than ${bytesMax} bytes`)

const decoderNames = new Map<string, "unzip" | "brotliDecompress" | "zstdDecompress">([
  ["gzip", "unzip"],
  ["x-gzip", "unzip"],
  ["deflate", "unzip"],
  ["br", "brotliDecompress"],
  ["zstd", "zstdDecompress"]
])

/** Reads a whole body, and decompresses it if `encoding` names a known compression. */
export const readAnswer = async (stream: Readable, bytesMax: number, encoding = ""): Promise<Buffer> => {
  const chunks: Array<Buffer> = []
  let sizeBytes = 0
  for await (const chunk of stream) {
    sizeBytes += chunk.length
    if (sizeBytes > bytesMax) throw tooLarge(bytesMax)
    chunks.push(chunk)
  }
  const bytes = Buffer.concat(chunks)
  const name = decoderNames.get(encoding.toLowerCase())
  if (name === undefined || sizeBytes === 0) return bytes
  const decode = promisify<Buffer, { maxOutputLength: number }, Buffer>((await import("node:zlib"))[name])
  return decode(bytes, { maxOutputLength: bytesMax }).catch((error) =>
    Promise.reject(error.code === "ERR_BUFFER_TOO_LARGE" ? tooLarge(bytesMax) : error)
  )
}
