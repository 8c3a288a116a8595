/**
 * Bugs put in on purpose, each a change of one source that is made while the simulation is bundled (allMutants.mjs): the checkers must find every one
 * of them. `find` must be in the file exactly once: whoever changes that line changes it here too. `seed` is known to find it.
 */
const machine = "packages/raft/src/core/RaftMachine.ts"
const node = "packages/raft/src/RaftNode.ts"
const driver = "packages/raft/src/driver/RaftDriver.ts"
const election = "packages/raft/src/core/Election.ts"
const commit = "packages/raft/src/core/Commit.ts"
const leadership = "packages/raft/src/core/Leadership.ts"
const proposals = "packages/raft/src/core/Proposals.ts"
const quorum = "packages/raft/src/core/Quorum.ts"
const reads = "packages/raft/src/core/ReadIndex.ts"
const replication = "packages/raft/src/core/Replication.ts"
const snapshots = "packages/raft/src/driver/SnapshotTaking.ts"
const store = "packages/testing/src/disk/SimulatedRaftStore.ts"
const following = "packages/metadata/src/replication/Following.ts"
const followSource = "packages/metadata/src/replication/FollowSource.ts"
const liveness = "packages/metadata/src/liveness/Liveness.ts"
const metadataMachine = "packages/metadata/src/replication/MetadataMachine.ts"
const submitter = "packages/metadata/src/commands/Submitter.ts"
const registers = "test/sim/cluster/RegisterMachine.ts"

export const mutants = {
  "a vote is not persisted": {
    path: machine,
    find: "const promised = raft.term !== durable.term || raft.votedFor !== durable.votedFor",
    replace: "const promised = raft.term !== durable.term",
    seed: 1
  },
  "a term is not persisted": {
    path: machine,
    find: "const promised = raft.term !== durable.term || raft.votedFor !== durable.votedFor",
    replace: "const promised = raft.term === durable.term && raft.votedFor !== durable.votedFor",
    seed: 34
  },
  "an entry is answered before it is synced": {
    path: driver,
    find: "this.send(ready.messages)\n",
    replace: "this.send(ready.messages)\n      this.send(ready.messagesAfterWrite)\n",
    seed: 34
  },
  "the disk says it is synced and is not": {
    path: store,
    find: "persist: (write) => call(inner.persist(write), (write.entries ?? []).length > 0),",
    replace: "persist: (write) => Effect.asVoid(Effect.forkDetach(Effect.delay(inner.persist(write), 200))),",
    seed: 17
  },
  "an entry of an older term is committed by counting": {
    path: commit,
    find: "if (reached <= log.commitIndex || log.termAt(reached) !== raft.term) return",
    replace: "if (reached <= log.commitIndex) return",
    seed: 2
  },
  "committed entries are applied twice": {
    path: driver,
    find: "if (commands.length > 0) this.parts.stateMachine.apply(commands)\n",
    replace: "for (let turn = 0; turn < (commands.length > 2 ? 2 : 1); turn++) this.parts.stateMachine.apply(commands)\n",
    seed: 34
  },
  "a snapshot has no membership": {
    path: snapshots,
    find: "const membership = machine.membershipAt(index)",
    replace: "const membership = { ...machine.membershipAt(index), voters: [], members: [] }",
    seed: 17
  },
  "a read is answered without asking a majority": {
    path: reads,
    find: "if (raft.committedInTerm && holdsLease(raft))",
    replace: "if (raft.committedInTerm)",
    also: { path: node, find: "checkQuorum: true,", replace: "checkQuorum: false," },
    seed: 13
  },
  "a pre-vote counts as a vote": {
    path: election,
    find: "if (!granted || request.preVote) return",
    replace: "if (!granted) return",
    seed: 34
  },
  "two votes in one term": {
    path: election,
    find: "const free = raft.votedFor === request.from || (raft.votedFor === 0 && raft.leaderId === 0)",
    replace: "const free = true",
    seed: 1
  },
  "a vote for a log that lacks entries": {
    path: election,
    find: "&& raft.log.isReachedBy(request.lastIndex, request.lastTerm)",
    replace: "",
    seed: 2
  },
  "a late message cuts the log": {
    path: replication,
    find: "if (known === entry.term) continue",
    replace: "if (known === entry.term && entry.index > log.lastIndex) continue",
    seed: 9
  },
  "entries are taken behind another term": {
    path: replication,
    find: "if (termHere !== previousTerm && previousIndex > log.commitIndex) {",
    replace: "if (previousIndex > log.lastIndex) {",
    seed: 13
  },
  "committed before a majority has it": {
    path: quorum,
    find: "return rising[Math.floor((rising.length - 1) / 2)] as number",
    replace: "return rising[rising.length - 1] as number",
    seed: 34
  },
  "a learner counts as a voter": {
    path: quorum,
    find: "const incoming = majorityIndex(membership.voters, indexOf)",
    replace:
      "const { voters, learners } = membership\n  const incoming = majorityIndex([...learners, ...voters.slice(learners.length)], indexOf)",
    seed: 15
  },
  "a membership is changed without a joint one": {
    path: "packages/raft/src/core/MembershipChange.ts",
    find: "return { next: { ...membership, voters: without(voters, change.nodeId), outgoingVoters: voters } }",
    replace: "return { next: { ...membership, voters: [change.nodeId] } }",
    seed: 9
  },
  "a joint membership commits by its new half": {
    path: quorum,
    find: "return isJoint(membership) ? Math.min(incoming, majorityIndex(membership.outgoingVoters, indexOf)) : incoming",
    replace: "return incoming",
    seed: 2
  },
  "a joint membership commits by its old half": {
    path: quorum,
    find: "return isJoint(membership) ? Math.min(incoming, majorityIndex(membership.outgoingVoters, indexOf)) : incoming",
    replace: "return isJoint(membership) ? majorityIndex(membership.outgoingVoters, indexOf) : incoming",
    seed: 9
  },
  "an election in a joint membership is won by its new half": {
    path: quorum,
    find: 'if (hasMajority(membership, (nodeId) => votes.get(nodeId) === true)) return "won"',
    replace: 'if (majorityOf(membership.voters, (nodeId) => votes.get(nodeId) === true)) return "won"',
    seed: 3650
  },
  "an election in a joint membership is won by its old half": {
    path: quorum,
    find: 'if (hasMajority(membership, (nodeId) => votes.get(nodeId) === true)) return "won"',
    replace:
      'const old = isJoint(membership) ? membership.outgoingVoters : membership.voters\n  if (majorityOf(old, (nodeId) => votes.get(nodeId) === true)) return "won"',
    seed: 2
  },
  "a joint membership is left before it is committed": {
    path: commit,
    find: "if (memberships.currentIndex > reached) return",
    replace: "",
    seed: 9
  },
  "a membership is changed before an entry of the term is committed": {
    path: proposals,
    find: "if (!raft.committedInTerm) return",
    replace: "if (raft.term === 0) return",
    seed: 3445
  },
  "a membership is changed while another change is under way": {
    path: proposals,
    find: "if (memberships.currentIndex > log.commitIndex || isJoint(memberships.current)) {",
    replace: "if (isJoint(memberships.current)) {",
    seed: 43
  },
  "a new leader answers reads before it knows what is committed": {
    path: reads,
    find: "reads.wait({ from, requestId }, raft.committedInTerm)",
    replace: "reads.wait({ from, requestId }, true)",
    seed: 2
  },
  "a read leans on an answer from before it came": {
    path: reads,
    find: "(raft.progressByNode.get(nodeId)?.readRound ?? -1) >= round",
    replace: "(raft.progressByNode.get(nodeId)?.readRound ?? -1) >= round - 1",
    seed: 154
  },
  "who is told to lead asks nobody": {
    path: election,
    find: 'if (voteOutcome(raft.memberships.current, raft.votes) === "won") becomeLeader(raft)',
    replace: 'if (transfer || voteOutcome(raft.memberships.current, raft.votes) === "won") becomeLeader(raft)',
    seed: 9
  },
  "whom leadership is handed to is not asked for its log": {
    path: election,
    find: "&& raft.log.isReachedBy(request.lastIndex, request.lastTerm)",
    replace: "&& (request.transfer || raft.log.isReachedBy(request.lastIndex, request.lastTerm))",
    also: { path: leadership, find: "if (progress.matchIndex !== raft.log.lastIndex) return", replace: "" },
    seed: 4
  },
  "a follower commits what the leader did not send": {
    path: replication,
    find: "Math.min(request.commitIndex, lastIndex))",
    replace: "Math.min(request.commitIndex, log.lastIndex))",
    also: { path: replication, find: "Math.min(known, log.commitIndex))", replace: "log.commitIndex)" },
    seed: 83
  },
  "commands are not recognized when they are retried": {
    path: registers,
    find: "if (last === undefined || last.number < number) {",
    replace: "if (last === undefined || last.number <= number) {",
    seed: 2
  },
  "answered before it is applied": {
    path: registers,
    find: "this.pendingByIndex.set(proposed.success, { term: this.ledTerm, answer: resume })",
    replace: 'resume(Effect.succeed({ _tag: "Written" }))',
    seed: 17
  },
  "a change is answered before the node that was asked shows it": {
    suite: "metadata",
    path: "packages/metadata/src/commands/Submitter.ts",
    find: "stop = whenShown(outcome.reply, one.deadlineMs, resume)",
    replace: "resume(Effect.succeed(outcome.reply))",
    seed: 2
  },
  "a retried command of the metadata is carried out again": {
    suite: "metadata",
    path: "packages/metadata/src/core/deciders/decide.ts",
    find: "if (earlier !== undefined) {",
    replace: "if (earlier !== undefined && image.version < 0) {",
    seed: 5
  },
  "a snapshot forgets which commands were carried out": {
    suite: "metadata",
    path: "packages/metadata/src/core/image/imageToEvents.ts",
    find: "yield* remembered(image.recentCommands.newer)",
    replace: "",
    seed: 5
  },
  "an observer applies an entry again when it follows on": {
    suite: "metadata",
    path: "packages/metadata/src/core/log/Replica.ts",
    find: "if (index <= this.pointNow.index) return",
    replace: "if (index < this.pointNow.index) return",
    also: {
      path: "packages/metadata/src/replication/FollowSource.ts",
      find: "const entries = replica.recent.behind(index, bytesMax)",
      replace:
        "const entries = replica.recent.behind(isFirst && index > replica.recent.floor.index ? index - 1 : index, bytesMax)"
    },
    seed: 2
  },
  "an entry is lost on its way to an observer, and nobody compares hashes of the chain": {
    suite: "metadata",
    path: following,
    find: "const step = replica.apply(index, data)",
    replace: "const step = replica.apply(index, index % 7 === 0 ? data.subarray(0, 0) : data)",
    also: [
      {
        path: following,
        find: "own !== undefined && hashToHex(own) !== item.hash",
        replace: "own === undefined && item.index < 0"
      },
      {
        path: liveness,
        find: "answer.hash !== undefined && answer.hash !== own.hash",
        replace: "answer.hash === own.hash + own.hash"
      },
      { path: followSource, find: "own !== undefined && its !== undefined && sameHash(own, its)", replace: "true" }
    ],
    seed: 2
  },
  "an observer goes on behind an entry that it cannot apply": {
    suite: "metadata",
    path: following,
    find: "const step = replica.apply(index, data)",
    replace:
      'const step = index % 7 === 0 ? Result.fail("it is not known here") : replica.apply(index, data)\n      if (index % 7 === 0) continue',
    seed: 2
  },
  "a store is opened although its witness knows of more": {
    suite: "metadata",
    path: "packages/raft/src/stores/sqlite/StoreFiles.ts",
    find: "testimony !== undefined && testimony.sequence > head.sequence",
    replace: "testimony !== undefined && testimony.sequence > head.sequence + 1_000_000",
    seed: 88
  },
  "a change is answered before it is committed": {
    suite: "metadata",
    path: metadataMachine,
    find: "leading.turnsByIndex.set(proposed.success, { term: leading.term, step, answers, behind: [] })",
    replace:
      "leading.turnsByIndex.set(proposed.success, { term: leading.term, step, answers: [], behind: [] })\n      for (const [offer, outcome] of answers) offer.answer(outcome)",
    also: {
      path: submitter,
      find: "stop = whenShown(outcome.reply, one.deadlineMs, resume)",
      replace: "resume(Effect.succeed(outcome.reply))"
    },
    seed: 1
  },
  "a member that loads its snapshot forgets which commands were carried out": {
    suite: "metadata",
    path: metadataMachine,
    find: "this.replica.replace(content)\n          this.show(change)",
    replace:
      "const after = { ...content.image, recentCommands: change.before.recentCommands }\nthis.replica.replace({ ...content, image: after })\nthis.show(change)",
    seed: 5
  },
  "a write that failed counts as done": {
    suite: "metadata",
    path: driver,
    find: "if (ready.write !== undefined) yield* persist(store, meters, ready.write, this.noSpace)",
    replace: "if (ready.write !== undefined) yield* Effect.ignore(persist(store, meters, ready.write, this.noSpace))",
    seed: 14
  },
  "a node that is heard of again stays fenced": {
    suite: "metadata",
    path: "packages/metadata/src/fencing/fencing.ts",
    find: "!nodeLiveness.isThere(nodeId, now, options.heartbeatMs * 2)",
    replace: "!nodeLiveness.isThere(nodeId, now, -1)",
    seed: 3
  },
  "an entry is committed when one replica has it": {
    suite: "journal",
    path: "packages/journal/src/core/Quorum.ts",
    find: "[majorityOf(set.length) - 1]",
    replace: "[0]",
    seed: 1
  },
  "a new owner waits for one answer too few": {
    suite: "journal",
    path: "packages/journal/src/core/Quorum.ts",
    find: "majorityOf(replicas.length) + 1",
    replace: "majorityOf(replicas.length)",
    seed: 1
  },
  "a new owner opens although a replica is ahead": {
    suite: "journal",
    path: "packages/journal/src/core/Quorum.ts",
    find: "compareEnds(one.end, end) <= 0",
    replace: "true",
    seed: 1
  },
  "a longer log of an older epoch wins": {
    suite: "journal",
    path: "packages/journal/src/core/Quorum.ts",
    find: "left.epoch - right.epoch || ",
    replace: "",
    seed: 77
  },
  "a returning replica keeps what the owner does not have": {
    suite: "journal",
    path: "packages/journal/src/core/Quorum.ts",
    find: "next === undefined ? (end?.index ?? -1) : next.index - 1",
    replace: "end?.index ?? -1",
    seed: 17
  },
  "a replica acknowledges before it has synced": {
    suite: "journal",
    path: "packages/journal/src/replica/JournalStore.ts",
    find: 'durability: "fsync", cleanup: "delete"',
    replace: 'durability: "os", cleanup: "delete"',
    seed: 4
  },
  "a lost disk answers that it is empty": {
    suite: "journal",
    path: "packages/journal/src/replica/Replica.ts",
    find: ": formerEnd,",
    replace: ": (formerEnd ?? noCopy.applied),",
    seed: 15
  },
  "entries are applied before they are committed": {
    suite: "journal",
    path: "packages/journal/src/replica/Replica.ts",
    find: "Math.min(this.committed, this.synced), roundBytesMax",
    replace: "this.synced, roundBytesMax",
    seed: 1
  },
  "a copy continues a shard that was removed and created again": {
    suite: "journal",
    path: "packages/journal/src/replica/prepareCopy.ts",
    find: "held?.born === born &&",
    replace: "held !== undefined &&",
    seed: 1
  },
  "a replica forgets its promise in a restart": {
    suite: "journal",
    path: "packages/cluster/src/MovingGroups.ts",
    find: "yield* persist(metadata.sync)",
    replace: "",
    seed: 70
  },
  "a replica takes entries of an older epoch": {
    suite: "journal",
    path: "packages/cluster/src/MovingGroups.ts",
    find: "group?.epoch === epoch && group.primary === primary &&",
    replace: "group !== undefined &&",
    also: { path: "packages/journal/src/replica/Replica.ts", find: "writer.epoch < this.promised", replace: "false" },
    seed: 7
  },
  "a returning replica cuts back to what it knew as committed": {
    suite: "journal",
    path: "packages/journal/src/replica/Replica.ts",
    find: "this.tail.cutAfter(this.synced)",
    replace: "this.tail.cutAfter((this.synced = Math.min(this.committed, this.synced)))",
    seed: 1
  },
  "a new owner opens before a quorum has its log": {
    suite: "journal",
    path: "packages/journal/src/owner/Owner.ts",
    find: "this.epochStart = replica.tail.last + 1",
    replace: "this.epochStart = replica.tail.last + 1; this.isOpen = true; replica.commit(replica.tail.last, 0); changed()",
    seed: 2
  },
  "a position is used again after a write has failed": {
    suite: "journal",
    path: "packages/journal/src/owner/Owner.ts",
    find: "private tick(): void {",
    replace: `private tick(): void {
      if (this.isOpen && this.pending.length > 0 && this.replica.synced === this.replica.tail.last) {
        this.replica.cutAfter(this.replica.committed)
        for (const { callbacks } of this.pending.splice(0)) for (const done of callbacks) done(asStorageError("late"))
      }`,
    seed: 1
  },
  "new replicas count before the metadata name them": {
    suite: "journal",
    path: "packages/cluster/src/groups/PrimaryEpoch.ts",
    find: "[group.replicas, proposed.replicas] : [group.replicas]",
    replace: "[group.replicas, proposed.replicas] : [group.target]",
    seed: 8
  },
  "a Fetch names aborted ranges whose marker was compacted": {
    suite: "kafka",
    path: "packages/kafka/src/fetch/abortedInFetch.ts",
    find: "lastOffset >= nextOffset || markerOffsets.has(lastOffset)",
    replace: "true",
    seed: 6
  },
  "a former owner confirms its ownership for Kafka's offsets": {
    suite: "owners",
    path: "packages/cluster/src/ownership/GroupOwnership.ts",
    find: "this.proof.request(done)",
    replace: "queueMicrotask(() => done(undefined))",
    seed: 2
  },
  "a former owner delivers the messages of its queues": {
    suite: "owners",
    path: "packages/cluster/src/ownership/GroupOwnership.ts",
    find: "nowMs < this.leaseEndMs || !this.host.doubt.isActive(nowMs)",
    replace: "true",
    seed: 4
  },
  "a node without a quorum keeps its clients": {
    suite: "owners",
    path: "packages/cluster/src/nodes/StepDown.ts",
    find: "if (shouldBeDown() === isDown) return",
    replace: "return",
    seed: 1
  },
  "a node believes its own clock": {
    suite: "server",
    path: "packages/runtime/src/clock/Agreement.ts",
    find: "Math.abs(leftMs - rightMs) <= toleranceMs",
    replace: "Number.isFinite(leftMs - rightMs)",
    seed: 20
  },
  "a destination stores a message that the broker passes on again": {
    suite: "server",
    path: "packages/eventsource/src/deduplication/DestinationSources.ts",
    find: "return this.storedIds.has(sourceId) || this.claimedIds.has(sourceId)",
    replace: "return false",
    seed: 1
  },
  "a rule drops the messages that its user may not read": {
    suite: "ledger",
    path: "packages/rules/src/evaluation/RunningRule.ts",
    find: "this.reject(origin, refusal, refusal, this.job.ownDeadLetters)",
    replace: "Promise.resolve()",
    seed: 1
  },
  "a watcher ignores a new filter": {
    suite: "consumers",
    path: "packages/messaging/src/cluster/owners/Watch.ts",
    find: "for (const filter of added) filters.add(filter)",
    replace: "",
    seed: 1
  },
  "a restarted owner goes on in its epoch": {
    suite: "journal",
    path: "packages/cluster/src/groups/LocalGroup.ts",
    find: 'found.incarnation === "" ? 0 : 1',
    replace: "0",
    seed: 21
  }
}
