/**
 * How long a group that starts or returns waits for the other groups. After that it publishes the wills that no keeper has reported,
 * so it keeps waiting while a keeper is still sending its report.
 */
const silenceMsMax = 10_000
/** A report begins again on each new link, so a link that keeps breaking would otherwise hold the group's publishers for ever. */
const waitMsMax = 120_000

export class JoinDeadline {
  private begunAtMs = Number.POSITIVE_INFINITY
  private heardAtMs = Number.POSITIVE_INFINITY

  constructor(private readonly uptimeMs: () => number) {}

  get isOver(): boolean {
    return this.uptimeMs() > Math.min(this.heardAtMs + silenceMsMax, this.begunAtMs + waitMsMax)
  }

  restart(): void {
    this.begunAtMs = this.heardAtMs = this.uptimeMs()
  }

  /** A part of a report has arrived. A group that has stopped waiting does not begin again. */
  extend(): void {
    if (!this.isOver) this.heardAtMs = Math.max(this.heardAtMs, this.uptimeMs())
  }
}
