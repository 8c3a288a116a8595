/**
 * Configs that Kafka's own programs set as they make topics, and that change nothing here: they tune what works in another way, or promise
 * less than what is done. They are kept and shown, so that such programs find what they asked for, and the log warns of them.
 */
import { type ConfigDefinition, configType, isWhole, setting } from "./ConfigDefinition.js"

const { boolean, int, list, long } = configType

const whole = (name: string, type: number, fallback: string, min: number, doc: string): ConfigDefinition =>
  setting(
    name,
    type,
    fallback,
    `a whole number from ${min} on`,
    (text) => isWhole(text, min, type === int ? 2 ** 31 - 1 : undefined),
    doc
  )

const truth = (name: string, doc: string): ConfigDefinition =>
  setting(name, boolean, "false", "true or false", (text) => text === "true" || text === "false", doc)

/** Only Kafka's default is accepted. */
const constant = (name: string, type: number, value: string, doc: string): ConfigDefinition =>
  setting(name, type, value, `${value}, which is Kafka's default`, (text) => text === value, doc)

export const passiveConfigs: ReadonlyArray<ConfigDefinition> = [
  whole("compression.lz4.level", int, "9", 1, "Without effect: lz4 has one level here."),
  constant("errors.deadletterqueue.group.enable", boolean, "false", "Share groups have no dead letter topics here."),
  whole("file.delete.delay.ms", long, "60000", 0, "Without effect: files are deleted once they are no longer read."),
  setting(
    "follower.replication.throttled.replicas",
    list,
    "",
    "a list of replicas",
    () => true,
    "Without effect: there are no followers."
  ),
  setting(
    "leader.replication.throttled.replicas",
    list,
    "",
    "a list of replicas",
    () => true,
    "Without effect: there are no followers."
  ),
  whole("index.interval.bytes", int, "4096", 0, "Without effect: the index has its own steps."),
  constant("max.decompressed.message.bytes", int, "2147483639", "The broker limits the decompressed size of a batch instead."),
  whole(
    "min.insync.replicas",
    int,
    "1",
    1,
    "Replicas that must have a record. A majority always does, so it can be no more than that."
  ),
  setting(
    "message.downconversion.enable",
    boolean,
    "true",
    "true or false",
    (text) => text === "true" || text === "false",
    "Without effect: old consumers are always served."
  ),
  setting(
    "message.format.version",
    configType.string,
    "3.0-IV1",
    "a version of Kafka",
    (text) => /^\d[\w.-]{0,20}$/.test(text),
    "Without effect, as in Kafka 3: records are stored in the current format."
  ),
  truth("preallocate", "Without effect: log files are always preallocated."),
  constant("remote.copy.lag.bytes", long, "-1", "A segment is copied to the tier once it is closed."),
  constant("remote.copy.lag.ms", long, "0", "A segment is copied to the tier once it is closed."),
  constant("remote.log.copy.disable", boolean, "false", "Set remote.storage.enable to false to stop copying to the tier."),
  constant("remote.log.delete.on.disable", boolean, "false", "What is in the tier stays there until its retention is over."),
  whole("segment.index.bytes", int, "10485760", 4, "Without effect: an index is as large as its segment needs."),
  whole("segment.jitter.ms", long, "0", 0, "Without effect: segments are rolled one at a time."),
  truth("unclean.leader.election.enable", "Without effect: each partition has one replica.")
]
