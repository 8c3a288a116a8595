/**
 * Who may connect, and who may do what.
 */
import { Needs } from "../rights.js"
import { Bans } from "./Bans.js"
import { Roles } from "./Roles.js"
import { Rules } from "./Rules.js"
import { Users } from "./Users.js"

export const Access = () => (
  <>
    <Users />
    <Roles />
    <Rules />
    <Needs by="operator">
      <Bans />
    </Needs>
  </>
)
