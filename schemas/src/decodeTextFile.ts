/**
 * Decodes a text file that a user has written, such as a configuration or a password file. It must be UTF-8, with or without a byte
 * order mark.
 */
import * as Result from "effect/Result"

const decoder = new TextDecoder("utf-8", { fatal: true })

/** UTF-16 without a byte order mark can be valid UTF-8, but it then has NUL characters, which no text file has. */
const textOf = (bytes: Uint8Array): string | undefined => {
  try {
    const text = decoder.decode(bytes)
    return text.includes("\0") ? undefined : text
  } catch {
    return undefined
  }
}

/** The failure is a message for the user. It names the first bad line, but does not quote it, because the file may contain secrets. */
export const decodeTextFile = (path: string, bytes: Uint8Array): Result.Result<string, string> => {
  const text = textOf(bytes)
  if (text !== undefined) return Result.succeed(text)
  const lines = Buffer.from(bytes).toString("latin1").split("\n")
  const lineNumber = lines.findIndex((line) => textOf(Buffer.from(line, "latin1")) === undefined) + 1
  return Result.fail(
    `${path} is not UTF-8 text in line ${lineNumber}. It may be in another encoding, such as UTF-16 or Latin-1: save it as UTF-8`
  )
}
