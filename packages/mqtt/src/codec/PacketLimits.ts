/**
 * What one packet may be made of, and how much memory all unfinished packets may take together: shared by all parsers of a server.
 *
 * Counted is the buffer of each packet that came in pieces, once it is larger than `uncountedMax`: so much is every connection's
 * own, and a small packet gets through however many large ones others leave unfinished.
 */
import { guaranteedBytes, MemoryAccount, AccountPool } from "@effectmq/network/budgets/AccountPool"

export class PacketLimits {
  /** The sum of `deferredBytes` over all parsers. */
  deferredBytes = 0
  readonly unfinished = new AccountPool(() => this.unfinishedBytesMax)
  /** For parsers that have no account of their own. */
  private readonly account = new MemoryAccount([this.unfinished])

  constructor(
    /** User properties of one packet; those of a will count apart. */
    public userPropertiesMax: number,
    public unfinishedBytesMax: number,
    /** Filters of one SUBSCRIBE or UNSUBSCRIBE. */
    public filtersMax: number
  ) {}

  /** Taken by unfinished packets now. */
  get unfinishedBytes(): number {
    return this.unfinished.bytes
  }

  /** Packets that there was no room for. */
  get unfinishedRefused(): number {
    return this.unfinished.shortages
  }

  /** False, with nothing taken, where there is no room. */
  take(bytes: number): boolean {
    return this.account.take(bytes)
  }

  give(bytes: number): void {
    this.account.give(bytes)
  }
}

/** The buffer of an unfinished packet up to this size is not counted. */
export const uncountedMax = guaranteedBytes

export const defaultPacketLimits = { userPropertiesMax: 1024, unfinishedBytesMax: 256 * 1024 * 1024, filtersMax: 10_000 } as const
