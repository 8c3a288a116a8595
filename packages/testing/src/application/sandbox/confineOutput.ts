/**
 * Sends the standard output and the standard error of a simulated process to the trace, and refuses its writes to files.
 *
 * A write calls back within the same task. A logger that the processes share would otherwise wait forever for a process that was killed.
 */
import { Console } from "node:console"
import fs from "node:fs"
import process from "node:process"
import type { ApplicationProcess } from "../ApplicationProcess.js"
import type { Patches } from "./Patches.js"

export const usesFiles =
  "used the file system in a way that is not simulated. Pass import() through load, or make the process an entry file"

export const usesFile = (call: string, file: unknown): string =>
  `used the file system with ${call}(${file}). Only plain reads are simulated. Keep durable state in a table or in PostgreSQL`

const pathWriters = ["mkdir", "rm", "rmdir", "unlink", "rename", "copyFile", "cp", "truncate"]
const otherAsyncCalls = ["chmod", "chown", "link", "mkdtemp", "opendir", "symlink", "utimes", "watch"]
const consoleMethods = "log info warn error debug trace dir table assert group groupCollapsed groupEnd".split(" ")

const isStandard = (descriptor: unknown): descriptor is 1 | 2 => descriptor === 1 || descriptor === 2

/** The bytes that the arguments after the descriptor name, in any signature of `write`, `writev` and `writeFile`. */
const bytesOf = ([data, ...rest]: ReadonlyArray<unknown>): Buffer => {
  if (Array.isArray(data)) return Buffer.concat(data.map((part) => bytesOf([part])))
  if (!ArrayBuffer.isView(data)) return Buffer.from(data as string, rest.find((one) => typeof one === "string") as BufferEncoding)
  const range = (typeof rest[0] === "object" && rest[0]) || { offset: rest[0], length: rest[1] }
  const { length, offset } = range as { readonly offset?: unknown; readonly length?: unknown }
  const bytes = Buffer.from(data.buffer, data.byteOffset, data.byteLength).subarray(typeof offset === "number" ? offset : 0)
  return typeof length === "number" ? bytes.subarray(0, length) : bytes
}

/** Returns the number of bytes. */
const write = (one: ApplicationProcess, descriptor: 1 | 2, values: ReadonlyArray<unknown>): number => {
  const bytes = bytesOf(values)
  if (one.process.alive) one.state.write(descriptor, bytes)
  return bytes.length
}

const callBack = (values: ReadonlyArray<unknown>, ...results: ReadonlyArray<unknown>): void => {
  const callback = values.at(-1)
  if (typeof callback === "function") process.nextTick(callback, null, ...results)
}

const confineFiles = (patches: Patches): void => {
  // The stream would open its file in a later tick, when its creator is no longer on the stack.
  patches.replace(fs, "createWriteStream", (one, [path, options], { original }) => {
    if (Object(options).fd === undefined) throw patches.refuse(one, usesFile("createWriteStream", path))
    return original()
  })
  for (const name of pathWriters) for (const member of [name, `${name}Sync`]) patches.forbid(fs, member, usesFile)
  for (const name of [...otherAsyncCalls, "watchFile"]) patches.forbid(fs, name, usesFile)
  for (const name of [...pathWriters, ...otherAsyncCalls, "open", "writeFile", "appendFile"])
    patches.forbid(fs.promises, name, usesFile)
  for (const name of ["write", "writev", "writeFile", "appendFile"]) {
    for (const member of [name, `${name}Sync`]) {
      patches.replace(fs, member, (one, [descriptor, ...values], { original }) => {
        if (!isStandard(descriptor)) {
          // The descriptor was opened before the simulation, for example by a tool that records coverage.
          if (member === "writeSync" || member === "writevSync") return original()
          throw patches.refuse(one, usesFile(member, descriptor))
        }
        const written = write(one, descriptor, values)
        callBack(values, written, values[0])
        return member === name || name.endsWith("File") ? undefined : written
      })
    }
  }
  for (const name of ["fsync", "fsyncSync", "fdatasync", "fdatasyncSync"])
    patches.replace(fs, name, (_, values, { original }) => (isStandard(values[0]) ? callBack(values) : original()))
}

/** A test runner may have replaced the console by one that does not write to the standard streams. */
const confineConsole = (patches: Patches): void => {
  const consolesByState = new WeakMap<object, Console>()
  const consoleOf = (one: ApplicationProcess): Console => {
    const stream = (descriptor: 1 | 2) => ({ write: (text: string) => write(one, descriptor, [text]) }) as never
    const own =
      consolesByState.get(one.state) ??
      new Console({ stdout: stream(1), stderr: stream(2), ignoreErrors: false, colorMode: false })
    consolesByState.set(one.state, own)
    return own
  }
  for (const name of consoleMethods) patches.replace(console, name, (one, values) => Reflect.get(consoleOf(one), name)(...values))
}

export const confineOutput = (patches: Patches): void => {
  confineFiles(patches)
  confineConsole(patches)
  // Winston writes to the streams of the console, which a test runner may have replaced.
  const { _stderr, _stdout } = console as { readonly _stdout?: NodeJS.WritableStream; readonly _stderr?: NodeJS.WritableStream }
  for (const stream of new Set([process.stdout, process.stderr, _stdout ?? process.stdout, _stderr ?? process.stderr])) {
    const descriptor = stream === process.stdout || stream === _stdout ? 1 : 2
    patches.replace(stream, "write", (one, values) => {
      write(one, descriptor, values)
      callBack(values)
      return true
    })
  }
}
