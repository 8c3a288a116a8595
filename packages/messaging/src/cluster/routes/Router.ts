/**
 * The routes of all shard groups of the cluster, held once for the process.
 *
 * Each group reports its routes on one link to this process. Every such report is a `RouteSource`.
 *
 * Invariant: the last complete report of a group stays in force until a newer one is complete, even if its link has ended.
 */
import type { RouteChange } from "@effectmq/schemas/rpc/PeerMessages"
import { msUntilTick } from "@effectmq/runtime/clock/Ticks"
import { PeerTable, RouteSource } from "../core/PeerTable.js"
import type { Slices } from "../../scheduling/Slices.js"
import { makeSlicesOf } from "../../scheduling/makeSlices.js"
import type { Time } from "@effectmq/runtime/clock/Time"
import { RemovalBudget } from "../../retained/Removals.js"

/** A group that is active in this process. */
export interface RouterMember {
  /** Another group has subscribers in the tenant. */
  open(tenant: string): void
  /** Calls back once the member has finished all that a confirmation of routes must wait for. */
  whenSettled(done: () => void): void
  /** The router has more of a group's routes. */
  advanced(groupId: number): void
  tick(): void
}

export class RouteReport extends RouteSource {
  /** The number of its latest change; -1 until the whole table has arrived. */
  number = -1
  isOpen = true
}

export const tickMs = 200

export class Router {
  /** Identifies this process to other groups. */
  readonly id: string
  readonly removals = new RemovalBudget()
  private readonly tablesByTenant = new Map<string, PeerTable>()
  private readonly reportsByGroup = new Map<number, Set<RouteReport>>()
  private readonly members = new Set<RouterMember>()
  private readonly slices: Slices
  private sequence = 0
  private sweep: Iterator<void> | undefined
  private needsSweep = false
  private stopTicks = () => {}

  constructor(
    private readonly time: Time,
    random: () => number
  ) {
    this.id = Math.floor(random() * 2 ** 52).toString(36)
    this.slices = makeSlicesOf("messaging.router", time)
  }

  join(member: RouterMember): void {
    if (this.members.add(member).size === 1) this.tickLater(0)
    for (const [tenant, { size }] of this.tablesByTenant) if (size > 0) member.open(tenant)
  }

  leave(member: RouterMember): void {
    this.members.delete(member)
    if (this.members.size === 0) this.stopTicks()
  }

  table(tenant: string): PeerTable {
    let table = this.tablesByTenant.get(tenant)
    if (table === undefined) this.tablesByTenant.set(tenant, (table = new PeerTable()))
    return table
  }

  /** Drops the tenant's table if it is empty and no group of this process reads it. */
  release(tenant: string): void {
    const table = this.tablesByTenant.get(tenant)
    if (table?.size === 0 && table.listeners.size === 0) this.tablesByTenant.delete(tenant)
  }

  /** Whether the tables have all changes of an activation up to the number. */
  has(groupId: number, start: string, number: number): boolean {
    const reports = [...(this.reportsByGroup.get(groupId) ?? [])]
    return reports.some((report) => !report.isOffline && report.start === start && report.number >= number)
  }

  begin(groupId: number, start: string): RouteReport {
    const report = new RouteReport(groupId, ++this.sequence, start)
    this.reportsByGroup.set(groupId, (this.reportsByGroup.get(groupId) ?? new Set<RouteReport>()).add(report))
    return report
  }

  learn(report: RouteReport, tenant: string, changes: ReadonlyArray<RouteChange>): void {
    const table = this.table(tenant)
    for (const change of changes) table.set(report, change[0], change[1])
    for (const member of this.members) member.open(tenant)
  }

  /** The report is complete up to the number. `confirm` is called once no group of this process can publish by older routes. */
  advance(report: RouteReport, number: number, confirm: () => void): void {
    const isFirst = report.number < 0
    report.number = number
    if (isFirst) this.retireReplaced(report.groupId)
    let left = this.members.size + 1
    const settled = () => {
      if (--left === 0) confirm()
    }
    for (const member of [...this.members]) member.whenSettled(settled)
    settled()
    for (const member of this.members) member.advanced(report.groupId)
  }

  /** The report's link has ended. */
  end(report: RouteReport): void {
    report.isOpen = false
    this.retireReplaced(report.groupId)
  }

  wentOffline(groupId: number): void {
    for (const report of this.reportsByGroup.get(groupId) ?? []) report.isOffline = true
    this.invalidate()
  }

  /** The group has named its activation. The report of an earlier one stays in force during the restore, which can take minutes. */
  activated(groupId: number, start: string): void {
    const reports = [...(this.reportsByGroup.get(groupId) ?? [])]
    const former = reports.filter((report) => !report.isOpen && !report.hasRestarted && report.start !== start)
    for (const report of former) report.hasRestarted = true
    if (former.length > 0) this.invalidate()
  }

  /** The group has left the cluster. */
  remove(groupId: number): void {
    this.retire([...(this.reportsByGroup.get(groupId) ?? [])])
    this.reportsByGroup.delete(groupId)
  }

  private retireReplaced(groupId: number): void {
    const reports = [...(this.reportsByGroup.get(groupId) ?? [])]
    const hasCurrent = reports.some(({ isOpen, number }) => isOpen && number >= 0)
    this.retire(reports.filter(({ isOpen, number }) => !isOpen && (hasCurrent || number < 0)))
  }

  private retire(reports: ReadonlyArray<RouteReport>): void {
    if (reports.length === 0) return
    for (const report of reports) {
      report.isRetired = true
      this.reportsByGroup.get(report.groupId)?.delete(report)
    }
    this.invalidate()
    this.needsSweep = true
    this.slices.run(this)
  }

  /** One step of removing retired filters. */
  step(): boolean {
    if (this.sweep?.next().done === false) return true
    this.sweep = this.needsSweep ? this.sweepAll() : undefined
    this.needsSweep = false
    return this.sweep !== undefined
  }

  private *sweepAll(): Generator<void> {
    for (const table of this.tablesByTenant.values()) yield* table.sweep()
  }

  private invalidate(): void {
    for (const { listeners } of this.tablesByTenant.values()) for (const listener of listeners) listener.invalidated()
  }

  private tickLater(delayMs: number): void {
    this.stopTicks = this.time.after(delayMs, () => {
      this.tickLater(msUntilTick(tickMs, this.time.nowMs()))
      for (const member of this.members) member.tick()
    })
  }
}
