/**
 * Reads the file of `effectmq apply` for the test broker and the simulator.
 */
import { fileURLToPath } from "node:url"
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { about } from "@effectmq/schemas/apply/AdminPort"
import { decodeClusterFile } from "@effectmq/schemas/apply/ClusterFile"
import * as Effect from "effect/Effect"
import { readDocument } from "../ConfigFile.js"

/** `given` is a path, a file URL, or the content as an object. */
export const readApplyFile = (given: string | object) => {
  if (typeof given !== "string" && !(given instanceof URL)) return decodeClusterFile(given)
  const path = given instanceof URL ? fileURLToPath(given) : given
  return readDocument(path).pipe(
    Effect.flatMap((document) => about(path)(decodeClusterFile(document))),
    Effect.provide(NodeFileSystem.layer)
  )
}
