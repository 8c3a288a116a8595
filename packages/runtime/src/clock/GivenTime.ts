/**
 * The clock that a composition gives to routing and to MQTT in place of the system's. The test broker provides one that a test can move.
 */
import * as Context from "effect/Context"
import type { Time } from "./Time.js"

export class GivenTime extends Context.Reference("@effectmq/runtime/clock/GivenTime", {
  defaultValue: (): Time | undefined => undefined
}) {}
