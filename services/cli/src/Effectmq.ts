/**
 * The command `effectmq` with all its subcommands.
 */
import { acl } from "./commands/Acl.js"
import { connection } from "./commands/Connection.js"
import { binding, definitions, exchange, policy, queue } from "./commands/Amqp.js"
import { alarm } from "./commands/Alarm.js"
import { apply, exportCluster } from "./commands/Apply.js"
import { auth } from "./commands/Auth.js"
import { audit } from "./commands/Audit.js"
import { changes } from "./commands/Changes.js"
import { backup, restore } from "./commands/Backup.js"
import { ban } from "./commands/Ban.js"
import { cluster } from "./commands/Cluster.js"
import { config } from "./commands/Config.js"
import { connector } from "./commands/Connector.js"
import { doctor } from "./commands/Doctor.js"
import { encryption } from "./commands/Encryption.js"
import { group } from "./commands/Group.js"
import { mcp } from "./commands/Mcp.js"
import { rocketmq } from "./commands/RocketMq.js"
import { delayed, retained } from "./commands/Message.js"
import { mirror } from "./commands/Mirror.js"
import { pub } from "./commands/Pub.js"
import { apiKey } from "./commands/ApiKey.js"
import { authority } from "./commands/Authority.js"
import { role } from "./commands/Role.js"
import { route } from "./commands/Route.js"
import { rule } from "./commands/Rule.js"
import { schema } from "./commands/Schema.js"
import { sealed } from "./commands/Sealed.js"
import { session } from "./commands/Session.js"
import { start } from "./commands/Start.js"
import { status } from "./commands/Status.js"
import { storage } from "./commands/Storage.js"
import { sub } from "./commands/Sub.js"
import { tenant } from "./commands/Tenant.js"
import { topic } from "./commands/Topic.js"
import { trace } from "./commands/Trace.js"
import { user } from "./commands/User.js"
import { rootCommand } from "./commandLine/rootCommand.js"

/** In the order of the help: the commands that a new user needs come first. */
export const commands = [
  start,
  status,
  doctor,
  pub,
  sub,
  topic,
  schema,
  group,
  rocketmq,
  queue,
  exchange,
  binding,
  policy,
  definitions,
  rule,
  connector,
  mirror,
  apply,
  exportCluster,
  tenant,
  user,
  acl,
  role,
  apiKey,
  authority,
  auth,
  ban,
  session,
  connection,
  route,
  trace,
  retained,
  delayed,
  alarm,
  cluster,
  backup,
  restore,
  storage,
  encryption,
  sealed,
  changes,
  audit,
  mcp,
  config
] as const

export const effectmq = rootCommand(commands)
