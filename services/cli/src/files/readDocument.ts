/**
 * The content of a YAML or JSON file of definitions. The parser is loaded on demand, because most commands read no such file.
 */
import * as Effect from "effect/Effect"
import { failed } from "../CliFailure.js"

export const readDocument = (path: string) =>
  Effect.flatMap(
    Effect.promise(() => import("@effectmq/server/ConfigFile")),
    (files) => Effect.mapError(files.readDocument(path), ({ message }) => failed(message))
  )
