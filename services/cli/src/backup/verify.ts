/**
 * `effectmq backup verify`.
 */
import type { Settings } from "@effectmq/schemas/config/Settings"
import * as Effect from "effect/Effect"
import { failed } from "../CliFailure.js"
import { date, done, json } from "../output/Output.js"
import { listProblems } from "./backupProblems.js"
import { asFailure, isS3Url, openFolder } from "./S3Backup.js"

const problemsShownMax = 20

export const verify = (settings: Settings, given: string, asJson: boolean) =>
  Effect.gen(function* () {
    const { partsInStore, partsOnDisk, verifyBackup } = yield* Effect.promise(
      () => import("@effectmq/server/backup/verifyBackup")
    )
    const inStore = Effect.gen(function* () {
      const folder = yield* openFolder(settings, given)
      const name = folder.name ?? (yield* asFailure(folder.backups.names())).at(-1)
      if (name === undefined) return yield* failed(`there is no backup in ${folder.url}`)
      return { backup: `${folder.url}/${name}`, parts: yield* asFailure(partsInStore(folder.backups, name)) }
    })
    const { backup, parts } = isS3Url(given) ? yield* inStore : { backup: given, parts: yield* asFailure(partsOnDisk(given)) }
    const found = { backup, ...(yield* verifyBackup(settings, parts)) }
    const { bytes, files, madeAtMs, nodeIds, problems } = found
    if (problems.length === 0) {
      const sentence = `The backup of ${date(madeAtMs)} in ${backup} is complete: node ${nodeIds.join(", ")}, ${files} files, ${bytes} bytes.`
      return yield* done(asJson, sentence, found)
    }
    if (asJson) yield* json(found)
    const more = problems.length > problemsShownMax ? [`and ${problems.length - problemsShownMax} more`] : []
    return yield* failed(`the backup ${backup} did not pass:${listProblems([...problems.slice(0, problemsShownMax), ...more])}`)
  }).pipe(Effect.scoped)
