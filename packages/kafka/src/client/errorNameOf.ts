/**
 * The names that Kafka's documentation gives the error codes.
 */
import { ErrorCode } from "../codec/ErrorCode.js"

const errorNames = new Map<number, string>(
  Object.entries(ErrorCode).map(([name, code]) => [code, name.replace(/[A-Z]/g, "_$&").toUpperCase()])
)

export const errorNameOf = (code: number): string => errorNames.get(code) ?? `error ${code}`
