/**
 * Lets a simulated process read files. Each asynchronous read is made synchronously, and its result arrives in the next task of the process.
 */
import fs from "node:fs"
import type { ApplicationProcess } from "../ApplicationProcess.js"
import { usesFile } from "./confineOutput.js"
import type { Patches } from "./Patches.js"

type Values = ReadonlyArray<unknown>
type Callback = (error: unknown, ...results: Values) => void

const pathReaders = ["access", "lstat", "readFile", "readdir", "readlink", "realpath", "stat"]

const callSync = (name: string, values: Values): unknown => Reflect.get(fs, `${name}Sync`)(...values)

const isReadOnly = (flags: unknown): boolean => [undefined, null, "r", "rs", fs.constants.O_RDONLY].includes(flags as never)

const answer = ({ process }: ApplicationProcess, work: () => Values, callback: Callback): void => {
  try {
    const results = work()
    process.immediate(() => callback(null, ...results))
  } catch (error) {
    process.immediate(() => callback(error))
  }
}

export const confineReads = (patches: Patches): void => {
  const withCallback = (target: object, name: string, work: (values: Values, one: ApplicationProcess) => Values) =>
    patches.replace(target, name, (one, values) => {
      const callback = typeof values.at(-1) === "function" ? (values.pop() as Callback) : () => {}
      answer(one, () => work(values, one), callback)
    })
  withCallback(fs.realpath, "native", (values) => [callSync("realpath", values)])
  for (const name of pathReaders) {
    const read = (values: Values, one: ApplicationProcess): Values => {
      if (!isReadOnly(Object(values[1]).flag)) throw patches.refuse(one, usesFile(name, values[0]))
      return [callSync(name, values)]
    }
    withCallback(fs, name, read)
    patches.replace(
      fs.promises,
      name,
      (one, values) =>
        new Promise((resolve, reject) =>
          answer(
            one,
            () => read(values, one),
            (error, result) => (error === null ? resolve(result) : reject(error))
          )
        )
    )
  }

  // A read stream uses these calls. A process that is killed leaves its files open until the run ends.
  const descriptors = new Set<unknown>()
  withCallback(fs, "open", (values, one) => {
    if (!isReadOnly(values[1])) throw patches.refuse(one, usesFile("open", values[0]))
    const descriptor = callSync("open", values)
    descriptors.add(descriptor)
    return [descriptor]
  })
  withCallback(fs, "fstat", (values) => [callSync("fstat", values)])
  withCallback(fs, "read", ([descriptor, ...rest], one) => {
    // A synchronous read of a pipe or a terminal could block the whole simulation.
    if (!fs.fstatSync(descriptor as number).isFile()) throw patches.refuse(one, usesFile("read", descriptor))
    const [buffer, ...range] = ArrayBuffer.isView(rest[0]) ? rest : [Object(rest[0]).buffer ?? Buffer.alloc(16_384), rest[0]]
    return [callSync("read", [descriptor, buffer, ...range]), buffer]
  })
  withCallback(fs, "close", (values) => (Number(values[0]) > 2 ? [callSync("close", values)] : []))
  const { closeSync } = fs
  patches.assign(fs, "closeSync", (descriptor: number) => {
    descriptors.delete(descriptor)
    closeSync(descriptor)
  })
  patches.onRestore(() => {
    for (const descriptor of descriptors) closeSync(descriptor as number)
  })
}
