/**
 * Reads a secret that a connector or a mirror refers to, from where this node's settings allow. No error repeats a value.
 */
import { readVariable } from "@effectmq/runtime/readVariable"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { FolderFiles } from "@effectmq/storage/disk/FolderFiles"
import * as Effect from "effect/Effect"

export const readSecret = (
  settings: Settings,
  { name, source }: { readonly source: "env" | "file"; readonly name: string }
): Effect.Effect<string, string> => {
  if (source === "env") {
    if (!settings["connectors.secrets.variables"].includes(name)) return Effect.fail("not listed in connectors.secrets.variables")
    return Effect.flatMap(readVariable(name), (value) =>
      value === undefined ? Effect.fail("the variable is not set on this node") : Effect.succeed(value)
    )
  }
  const folder = settings["connectors.secrets.folder"]
  if (folder === undefined) return Effect.fail("connectors.secrets.folder is not set")
  if (!/^\w[\w.-]*$/.test(name)) return Effect.fail("expected the name of a file directly in connectors.secrets.folder")
  return Effect.tryPromise({
    try: async () => String(await new FolderFiles(folder).read(name)).replace(/\r?\n$/, ""),
    catch: (error) => `cannot read the file on this node (${(error as { readonly code?: string }).code})`
  })
}
