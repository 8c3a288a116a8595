/**
 * The libraries behind JSON Schema and Protobuf, each loaded on first use. Synchronously, because interceptors cannot wait.
 */
import { createRequire } from "node:module"

// The bundler replaces this line, and puts the libraries named below into a file of their own.
const load = createRequire(import.meta.url)

const once = <A>(make: () => unknown): (() => A) => {
  let made: unknown
  return () => (made ??= make()) as A
}

type AjvClass = typeof import("ajv").Ajv

export const ajv = once<typeof import("ajv")>(() => load("ajv"))
export const ajv04 = once<AjvClass>(() => load("ajv-draft-04"))
export const ajv2019 = once<AjvClass>(() => load("ajv/dist/2019.js"))
export const ajv2020 = once<AjvClass>(() => load("ajv/dist/2020.js"))
export const re2 = once<typeof import("re2js")>(() => load("re2js"))
export const protoParser = once<typeof import("protobufjs")>(() => load("protobufjs"))
export const protobuf = once<typeof import("@bufbuild/protobuf")>(() => load("@bufbuild/protobuf"))
export const wellKnown = once<typeof import("@bufbuild/protobuf/wkt")>(() => load("@bufbuild/protobuf/wkt"))
export const wire = once<typeof import("@bufbuild/protobuf/wire")>(() => load("@bufbuild/protobuf/wire"))
