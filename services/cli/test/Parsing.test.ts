/**
 * Command lines are read as release 0.10.0 read them. golden/parsing.json was recorded from that release, and must not be regenerated.
 */
import { readFileSync } from "node:fs"
import { fileURLToPath } from "node:url"
import { AclOperation } from "@effectmq/schemas/metadata/AclRule"
import { version } from "@effectmq/schemas/Version"
import { expect, it } from "vitest"
import { outcomeOf } from "./parseOnly.js"

const recorded: Record<string, string> = JSON.parse(readFileSync(new URL("./golden/parsing.json", import.meta.url), "utf8"))

/** The lines whose outcome has changed on purpose. */
const corrected: Record<string, string> = {
  // The explanation was empty or obscure.
  "pub -t=a": "exits 2: Received unknown argument: '-t=a' (see pub)",
  "pub -ta": "exits 2: Received unknown argument: '-ta' (see pub)",
  "status --json=maybe": "exits 2: Received unknown argument: '--json=maybe' (see status)",
  "acl add allow publish a/# --operation fly": `exits 2: --operation fly: expected one of ${AclOperation.literals.join(", ")} (see acl add)`,
  "--log-level debug topic create": "exits 2: the argument <name> is required (see topic create)",
  "--": "prints effectmq: run and administer the EffectMQ message broker",
  // A valid line was refused or misread.
  "sub --topic=a": "runs sub protocol='5' qos=0 topic=['a']",
  "config show --set=a=1": "runs config show set=['a=1'] tenant='default'",
  // A mistake went unnoticed. The first of these even confirmed the deletion.
  "topic delete a --yes=False": "exits 2: Received unknown argument: '--yes=False' (see topic delete)",
  // An option in another case had no effect, so the first of these deleted a topic of the default tenant.
  "topic delete a --Tenant shop": "exits 2: unknown option --Tenant. Did you mean --tenant? (see topic delete)",
  "topic create a --Partitions 3": "exits 2: unknown option --Partitions. Did you mean --partitions? (see topic create)",
  "pub -t a --Message b": "exits 2: unknown option --Message. Did you mean --message? (see pub)",
  "status --JSON": "exits 2: unknown option --JSON. Did you mean --json? (see status)",
  "pub -t a -R": "exits 2: unknown option -R (see pub)",
  "sub -t a -c 2": "exits 2: unknown option -c (see sub)",
  "pub -t a -rr": "exits 2: Received unknown argument: '-rr' (see pub)",
  "pub -t a -rx": "exits 2: Received unknown argument: '-rx' (see pub)"
}

it("reads each recorded line as before", async () => {
  const folder = fileURLToPath(new URL(".", import.meta.url))
  const outcomes: Record<string, string | undefined> = {}
  for (const line of Object.keys(recorded)) {
    const outcome = await outcomeOf(line.replace(/ test(\/\S*)?$/, (_, path = "") => ` '${folder.slice(0, -1)}${path}'`))
    outcomes[line] = outcome?.replaceAll(folder.slice(0, -1), "test").replace(version, "0.10.0")
  }
  expect(outcomes).toEqual({ ...recorded, ...corrected })
})
