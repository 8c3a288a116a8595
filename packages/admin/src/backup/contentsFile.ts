/**
 * The file that lists the contents of a backup, as indented JSON. A node may have hundreds of thousands of files, so their list comes last,
 * and is never converted as a whole.
 */
import type { BackupContents } from "@effectmq/schemas/admin/Backup"
import { slicesOf } from "@effectmq/runtime/scheduler/inSteps"

const filesPerStep = 128
const listStart = '\n  "files": ['
const listEnd = "\n  ]\n}"

const indented = (value: object): string => JSON.stringify(value, undefined, 2)

/** The job yields where its caller may pause. */
export function* encodeContents({ files, ...about }: BackupContents): Generator<void, Buffer> {
  const pieces = [Buffer.from(indented({ ...about, files: [] }).slice(0, -"]\n}".length))]
  for (const [at, slice] of slicesOf(files, filesPerStep).entries()) {
    const entries = indented({ files: slice }).slice(`{${listStart}`.length, -listEnd.length)
    pieces.push(Buffer.from(at === 0 ? entries : `,${entries}`))
    yield
  }
  return Buffer.concat([...pieces, Buffer.from(listEnd)])
}

/** Reads the problems from the result of `encodeContents`, and throws if it is incomplete. */
export const problemsInContents = (bytes: Buffer): BackupContents["problems"] => {
  if (bytes.subarray(-listEnd.length).toString() !== listEnd) throw new Error("the list of files is incomplete")
  return (JSON.parse(`${bytes.toString("utf8", 0, bytes.indexOf(listStart))}${listStart}${listEnd}`) as BackupContents).problems
}
