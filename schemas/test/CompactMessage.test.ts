/** The binary form of the journal's `commit` and `synced`: its frozen bytes, its range, and truncated frames. */
import { expect, it } from "vitest"
import { decodeCommit, decodeSynced, encodeCommit, encodeSynced } from "../src/journal/CompactMessage.js"

it("keeps the bytes of its format", () => {
  expect(encodeCommit({ is: "commit", index: 100, floor: 98 }).toString("hex")).toBe("02c80104")
  expect(encodeSynced({ is: "synced", index: 100, isWhole: true, canOwn: false }).toString("hex")).toBe("03c80102")
})

it.each([-1, 0, 63, 64, 2 ** 31, 2 ** 52])("carries the index %d, and refuses every truncated frame", (index) => {
  for (const floor of [-1, 0, index, index + 5]) {
    const commit = { is: "commit", index, floor } as const
    const bytes = encodeCommit(commit)
    expect([decodeCommit(bytes), decodeSynced(bytes)]).toEqual([commit, undefined])
    for (let length = 1; length < bytes.length; length++) expect(() => decodeCommit(bytes.subarray(0, length))).toThrow()
  }
  for (const flags of [0, 1, 2, 3]) {
    const synced = { is: "synced", index, isWhole: flags > 1, canOwn: flags % 2 === 1 } as const
    const bytes = encodeSynced(synced)
    expect([decodeSynced(bytes), decodeCommit(bytes)]).toEqual([synced, undefined])
    for (let length = 1; length < bytes.length; length++) expect(() => decodeSynced(bytes.subarray(0, length))).toThrow()
  }
})
