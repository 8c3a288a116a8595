import { settingsWith } from "@effectmq/schemas/config/Settings"
import { expect, it } from "vitest"
import { connectionsPossible, roomWarning, withRoom } from "../src/settings/ConnectionRoom.js"

it("connections leave files to the logs, and the start says so", () => {
  const settings = settingsWith({ "limits.connectionsMax": 1000 })
  expect([1024, 100_000, undefined].map(connectionsPossible)).toEqual([768, 95_904, Number.POSITIVE_INFINITY])
  expect(withRoom(settings, 768)["limits.connectionsMax"]).toBe(768)
  expect(withRoom(settings, 1000)).toBe(settings)
  expect(roomWarning(settings, 1024)).toContain("at most 768 connections, not the 1000")
  expect(roomWarning(settings, undefined)).toBeUndefined()
})
