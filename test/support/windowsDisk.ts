/**
 * Gives every `SimulatedDisk` the rules of Windows. With TEST_WINDOWS_DISK=1 it is a setup file of all suites.
 * A call that breaks a rule fails, and so does its test, even if the code under test swallows the error.
 */
import { basename } from "node:path"
import { DiskError, type DiskFile } from "@effectmq/storage/disk/Disk"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { afterAll, afterEach, expect } from "vitest"

interface Handle {
  path: string
  /** Its name stays taken until it is closed. */
  isDeleted: boolean
}

const refusals: Array<string> = []
const statesByDisk = new WeakMap<SimulatedDisk, { handles: Map<DiskFile, Handle>; spellings: Map<string, string> }>()

const stateOf = (disk: SimulatedDisk) => {
  const state = statesByDisk.get(disk) ?? { handles: new Map<DiskFile, Handle>(), spellings: new Map<string, string>() }
  statesByDisk.set(disk, state)
  return state
}

const handlesOf = (disk: SimulatedDisk, path: string) => [...stateOf(disk).handles.values()].filter((one) => one.path === path)

const refuse = (reason: string): never => {
  refusals.push(reason)
  throw new DiskError("EIO", `EPERM: ${reason}`)
}

const checkName = (disk: SimulatedDisk, path: string): void => {
  if (/[<>:"|?*\\]|[. ]$|^(con|prn|aux|nul|com\d|lpt\d)(\.|$)/i.test(basename(path))) refuse(`${path} is not a valid name`)
  const { spellings } = stateOf(disk)
  if ((spellings.get(path.toLowerCase()) ?? path) !== path) refuse(`${path} differs from another name only in case`)
  spellings.set(path.toLowerCase(), path)
}

const { close, makeDirectory, open, rename, unlink } = SimulatedDisk.prototype

const rules: Partial<SimulatedDisk> & ThisType<SimulatedDisk> = {
  makeDirectory(path) {
    checkName(this, path)
    makeDirectory.call(this, path)
  },
  open(path, mode) {
    checkName(this, path)
    if (handlesOf(this, path).some(({ isDeleted }) => isDeleted)) refuse(`${path} is opened while its deletion is pending`)
    const file = open.call(this, path, mode)
    stateOf(this).handles.set(file, { path, isDeleted: false })
    return file
  },
  close(file) {
    stateOf(this).handles.delete(file)
    close.call(this, file)
  },
  rename(from, to) {
    checkName(this, to)
    if (handlesOf(this, to).length > 0) refuse(`${to} is replaced while it is open`)
    rename.call(this, from, to)
    for (const handle of handlesOf(this, from)) handle.path = to
  },
  unlink(path) {
    unlink.call(this, path)
    for (const handle of handlesOf(this, path)) handle.isDeleted = true
  }
}

Object.assign(SimulatedDisk.prototype, rules)
afterEach(() => expect(refusals.splice(0)).toEqual([]))
afterAll(() => void Object.assign(SimulatedDisk.prototype, { close, makeDirectory, open, rename, unlink }))
