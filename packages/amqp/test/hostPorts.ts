/**
 * The ports of a virtual host that stores nothing, opens no queue and shares no topics.
 */
import { plainSettings } from "@effectmq/queues/QueueSettings"
import type { HostPorts } from "../src/hosts/HostPorts.js"

export const hostPorts = (overrides: Partial<HostPorts> = {}): HostPorts => ({
  random: () => 0,
  openQueue: (_definition, _policy, _host, done) => done(undefined),
  settingsOf: () => plainSettings,
  checkQueue: () => {},
  foreignTopic: () => undefined,
  defaultQueueType: () => undefined,
  keep: (_, done) => done(undefined),
  awaitsBindings: () => false,
  bindingsFrom: () => undefined,
  endQueue: () => 0,
  isSpared: () => false,
  rewritten: (topic) => topic,
  onSuspended: () => {},
  onNameConflict: () => {},
  expectBindings: () => {},
  changed: () => {},
  share: () => 0,
  delay: () => {},
  ...overrides
})
