import { test } from "node:test"
import * as Presets from "effectmq/server/Presets"
import { checkApplication } from "effectmq/testing/ApplicationCheck"
import { startService } from "./service.mjs"
import { shop } from "./shop.mjs"

test("ships every order", () => checkApplication(Presets.simulated(), shop(startService)))
