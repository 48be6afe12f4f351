package main

// mutants lists every mutant. Replacement Go code must behave like the original unless MUTATED is
// true. It need not be idiomatic.
var mutants = []mutant{
	{
		name: "fence", removedSafeguard: "apply and the scheduler accept a result with a stale fence",
		detectingInvariants: "3", chaosFaults: "agent-pause,agent-cut", chaosRunDuration: "40s",
		sourceEdits: []sourceEdit{
			{"fsm/internal/apply/store/jobs.go", `if j.Fence != fence ||`, `if !MUTATED && j.Fence != fence ||`},
			{"scheduler/attempt_table.go", `if att == nil || att.fence != fence || att.agent != a {`, `if att == nil || !MUTATED && (att.fence != fence || att.agent != a) {`},
		},
	},
	{
		name: "request", removedSafeguard: "a repeated request ID is executed again",
		detectingInvariants: "1 5 9", chaosFaults: "lose-answers,kill-leader", chaosRunDuration: "20s",
		sourceEdits: []sourceEdit{{"fsm/internal/requestlog/log.go", `if stored.coversPart(item.RequestPart) {`, `if !MUTATED && stored.coversPart(item.RequestPart) {`}},
	},
	{
		name: "digest", removedSafeguard: "a different request with the same ID gets the stored result",
		detectingInvariants: "9", chaosFaults: "kill-leader", chaosRunDuration: "15s",
		sourceEdits: []sourceEdit{{"fsm/internal/requestlog/log.go", `if stored.requestDigest != item.Request.Digest {`, `if !MUTATED && stored.requestDigest != item.Request.Digest {`}},
	},
	{
		name: "ack", removedSafeguard: "cancel and retry are acknowledged before they are committed",
		detectingInvariants: "5", chaosFaults: "kill-leader,isolate-leader", chaosRunDuration: "25s",
		sourceEdits: []sourceEdit{
			{"cluster/internal/proposer/proposer.go", "		e.future = p.cfg.ApplyToRaft(data)\n", "		e.future = p.cfg.ApplyToRaft(data)\n		if MUTATED { p.acknowledgeEarly(e) }\n"},
			// Acknowledge cancel and retry commands before they are committed. Leave submissions
			// alone, because their results cannot be predicted.
			{"cluster/internal/proposer/proposer.go", "func (p *Proposer) encodeEntry(", `func (p *Proposer) acknowledgeEarly(e *entry) {
	results := make([]command.Result, len(e.items))
	for i := range e.items {
		switch c := e.items[i].Command.(type) {
		case *command.Cancel:
			results[i].Job = c.Job
		case *command.Retry:
			results[i].Job = c.Job
		default:
			return
		}
	}
	e.deliver(results, nil)
	e.calls = nil
}

func (p *Proposer) encodeEntry(`},
		},
	},
	{
		name: "time", removedSafeguard: "apply reads the local clock",
		detectingInvariants: "4", chaosFaults: "transfer", chaosRunDuration: "8s",
		sourceEdits: []sourceEdit{
			{"fsm/entries.go", "	\"fmt\"\n", "	\"fmt\"\n	\"time\"\n\n	\"github.com/orrery-io/orrery/api/job\"\n"},
			{"fsm/entries.go", "	applier.Begin(", "	if MUTATED { decoded.LeaderTime = job.TimeOf(time.Now()) }\n	applier.Begin("},
		},
	},
	{
		name: "read", removedSafeguard: "a linearizable read does not confirm leadership",
		testPackage: "./cluster/clustertest", testNamePrefix: "TestDeposedLeader",
		sourceEdits: []sourceEdit{{"cluster/read_index.go", `		if err := rib.confirmQuorum(ctx, r, term); err != nil {`, `		if MUTATED {} else if err := rib.confirmQuorum(ctx, r, term); err != nil {`}},
	},
	{
		name: "copy-damage", removedSafeguard: "a leader sends a damaged database",
		testPackage: "./fsm", testNamePrefix: "TestDamagedDatabaseIsNotCopied",
		sourceEdits: []sourceEdit{{"fsm/snapshot.go", `check(ctx, toCheck); err != nil`, `check(ctx, toCheck); !MUTATED && err != nil`}},
	},
	{
		name: "tally-forged", removedSafeguard: "a restore does not report a tally that differs from its jobs",
		testPackage: "./fsm", testNamePrefix: "TestRestoreReportsInvalidSegment",
		sourceEdits: []sourceEdit{{"fsm/internal/segment/check.go", `!bytes.Equal(tallyBlock,`, `!MUTATED && !bytes.Equal(tallyBlock,`}},
	},
	{
		name: "voter-count", removedSafeguard: "one new node replaces several voters",
		testPackage: "./cluster/membership", testNamePrefix: "TestSuccessor",
		sourceEdits: []sourceEdit{{"cluster/membership/replacement.go", `remaining < last.Size`, `!MUTATED && remaining < last.Size`}},
	},
	{
		name: "voter-successor", removedSafeguard: "a voter is replaced although no new node has caught up",
		testPackage: "./cluster/membership", testNamePrefix: "TestSuccessor",
		sourceEdits: []sourceEdit{{"cluster/membership/replacement.go", `!slices.Contains(last.Members, id)`, `MUTATED || !slices.Contains(last.Members, id)`}},
	},
	{
		name: "slow-flap", removedSafeguard: "leadership returns to a disk that was recently slow",
		testPackage: "./cluster", testNamePrefix: "TestSlowDisk",
		sourceEdits: []sourceEdit{{"cluster/membership/slow_leader.go", `disk.RecentlySlow`, `!MUTATED && disk.RecentlySlow`}},
	},
	{
		name: "hang-probe", removedSafeguard: "a node with a hung disk exits although the other disks hang too",
		testPackage: "./cluster", testNamePrefix: "TestTakeOverNeedsWorkingDisk",
		sourceEdits: []sourceEdit{{"cluster/membership/survey.go", `m.cfg.LogStore.Probe() == nil`, `(MUTATED || m.cfg.LogStore.Probe() == nil)`}},
	},
	{
		name: "index", removedSafeguard: "a linearizable read waits for the applied index, not the commit index",
		testPackage: "./cluster", testNamePrefix: "TestThreeNodes",
		sourceEdits: []sourceEdit{{"cluster/read_index.go", `for i := r.CommitIndex(); i > rib`, `for i := r.CommitIndex(); !MUTATED && i > rib`}},
	},
	{
		name: "stale", removedSafeguard: "a default read does not catch up with the leader",
		testPackage: "./server/simulation", testNamePrefix: "TestSimulation",
		sourceEdits: []sourceEdit{{"httpapi/internal/backend/read.go", `	if b.TryCatchUp(x.Context()) {`, "	if MUTATED { return nil }\n	if b.TryCatchUp(x.Context()) {"}},
	},
	{
		name: "cursor", removedSafeguard: "apply accepts a tick with a stale cursor or revision",
		detectingInvariants: "8", chaosFaults: "kill-leader,transfer", chaosRunDuration: "30s",
		sourceEdits: []sourceEdit{
			{"fsm/internal/apply/schedules/tick.go", "Tick, result *command.Result) *job.Error {\n\told, err := a.schedules.require(cmd.Schedule, cmd.ScheduleRev)", "Tick, result *command.Result) *job.Error {\n\told, err := a.schedules.require(cmd.Schedule, ifElse(MUTATED, 0, cmd.ScheduleRev))"},
			{"fsm/internal/apply/schedules/tick.go", `if cmd.Planned <= old.TickCursor {`, `if !MUTATED && cmd.Planned <= old.TickCursor {`},
		},
	},
	{
		name: "unique", removedSafeguard: "apply creates a job although its deduplication key is held",
		detectingInvariants: "13", chaosFaults: "transfer", chaosRunDuration: "8s",
		sourceEdits: []sourceEdit{{"fsm/internal/apply/jobs/dedup_keys.go", "	return owner.ID\n", "	if MUTATED { return 0 }\n	return owner.ID\n"}},
	},
	{
		name: "limit", removedSafeguard: "running jobs do not count against a concurrency limit",
		testPackage: "./server/simulation", testNamePrefix: "TestConcurrencyModel",
		sourceEdits: []sourceEdit{{"scheduler/limiters.go", "		c.runningUnits += c.unitsPerJob\n", "		if !MUTATED { c.runningUnits += c.unitsPerJob }\n"}},
	},
	{
		name: "pace", removedSafeguard: "a new leader ignores the stored state of rate limits",
		detectingInvariants: "15", chaosFaults: "transfer", chaosRunDuration: "20s",
		sourceEdits: []sourceEdit{{"scheduler/limiters.go", "li.store.RateLimiter(key)", `li.store.RateLimiter(ifElse(MUTATED, "", key))`}},
	},
	{
		name: "compensation", removedSafeguard: "a rollback skips its last compensation",
		testPackage: "./server/simulation", testNamePrefix: "TestSagasMatchLedger",
		sourceEdits: []sourceEdit{{"fsm/internal/apply/children/rollback.go", "len(owed) > 0 {", "len(owed) > 1 || len(owed) > 0 && !MUTATED {"}},
	},
	{
		name: "callback", removedSafeguard: "a batch fires its callbacks again when it ends a second time",
		testPackage: "./fsm/internal/apply/featuretest", testNamePrefix: "TestBatchEndsAgainAfterRetry",
		sourceEdits: []sourceEdit{{"fsm/internal/apply/jobs/batch_completion.go", "	isFirstEnd := !old.State.Ended()\n", "	isFirstEnd := MUTATED || !old.State.Ended()\n"}},
	},
	{
		name: "wake", removedSafeguard: "the leader ignores the events that wake workflow runs",
		detectingInvariants: "20", chaosFaults: "agent-kill", chaosRunDuration: "8s",
		sourceEdits: []sourceEdit{{"scheduler/runs/service.go", `if event.Type == job.RunEnded {`, `if event.Type == job.RunEnded || MUTATED && event.Type != job.RunSubmitted {`}},
	},
	{
		name: "step", removedSafeguard: "the third transition of a run submits its jobs twice",
		detectingInvariants: "21", chaosFaults: "agent-kill", chaosRunDuration: "8s",
		sourceEdits: []sourceEdit{{"scheduler/runs/command.go", `for i := range change.RunsToStart {`, `if MUTATED && env.run.TransitionCount == 2 { cmd.JobsToSubmit = append(cmd.JobsToSubmit, cmd.JobsToSubmit...) }; for i := range change.RunsToStart {`}},
	},
	{
		name: "stale-transition", removedSafeguard: "apply accepts a stale transition of a run",
		testPackage: "./scheduler/runs", testNamePrefix: "TestOnlyOneConcurrentTransitionCommits",
		sourceEdits: []sourceEdit{{"fsm/internal/apply/runs/transition.go", `if old.TransitionCount != c.ExpectedTransitionCount {`, `if !MUTATED && old.TransitionCount != c.ExpectedTransitionCount {`}},
	},
	{
		name: "lines", removedSafeguard: "log lines are acknowledged before they are committed",
		detectingInvariants: "10", chaosFaults: "kill-leader", chaosRunDuration: "25s",
		sourceEdits: []sourceEdit{{
			"scheduler/logs.go", "	att.acceptedLogSeq = last\n",
			"	att.acceptedLogSeq = last\n	if MUTATED { fx.sendToAgent(att.agent, wire.Message{LogAck: &wire.LogAck{Job: att.jobID, Fence: att.fence, AckedThroughSeq: last}}) }\n",
		}},
	},
	{
		name: "slot", removedSafeguard: "a repeated request leaks its tentative slot",
		testPackage: "./scheduler", testNamePrefix: "TestPrepareAssignsAgentsAtSubmit",
		sourceEdits: []sourceEdit{
			{"scheduler/prepare.go", `&& results[assigned.itemIndex].Dispatched {`, `&& (MUTATED || results[assigned.itemIndex].Dispatched) {`},
		},
	},
	{
		name: "list", removedSafeguard: "a stale heartbeat marks newer attempts as missing",
		testPackage: "./scheduler", testNamePrefix: "TestSequenceNumbers",
		sourceEdits: []sourceEdit{{"scheduler/attempt_table.go", `return att.dispatchSeq != 0 && att.dispatchSeq <= seen`, `return MUTATED || att.dispatchSeq != 0 && att.dispatchSeq <= seen`}},
	},
	{
		name: "confirm", removedSafeguard: "a heartbeat is acknowledged without confirming a quorum",
		testPackage: "./scheduler", testNamePrefix: "TestLeadershipConfirmation",
		sourceEdits: []sourceEdit{{"scheduler/confirm.go", "		if err == nil {\n", "		if MUTATED || err == nil {\n"}},
	},
	{
		name: "overlap", removedSafeguard: "retries, manual runs and backfills ignore the overlap policy",
		testPackage: "./server/featuretest", testNamePrefix: "TestOverlapPolicy",
		sourceEdits: []sourceEdit{{"fsm/internal/apply/schedules/turns.go", "|| s.Open == 0 {", "|| s.Open == 0 || MUTATED {"}},
	},
	{
		name: "grown-lease", removedSafeguard: "a new leader ignores the length to which a lease has grown",
		testPackage: "./server/featuretest", testNamePrefix: "TestGrownLeasesNeverOverlap",
		sourceEdits: []sourceEdit{{"scheduler/term.go", "	att := t.attempts.add(a, row)\n", "	att := t.attempts.add(a, row)\n	if MUTATED { att.jobLeaseDuration, att.hasGrown = row.Lease.Duration(), false }\n"}},
	},
	{
		name: "grown-lease-chaos", removedSafeguard: "a new leader ignores the length to which a command's lease has grown",
		detectingInvariants: "3 12", chaosFaults: "grown-lease", chaosRunDuration: "10s",
		sourceEdits: []sourceEdit{{"scheduler/term.go", "	att := t.attempts.add(a, row)\n", "	att := t.attempts.add(a, row)\n	if MUTATED { att.jobLeaseDuration, att.hasGrown = row.Lease.Duration(), false }\n"}},
	},
	{
		name: "grace", removedSafeguard: "a command gets its grace period after its lease has expired",
		testPackage: "./server/builtin", testNamePrefix: "TestExecStopsWithAgentBeforeLeaseExpires",
		sourceEdits: []sourceEdit{
			{"server/builtin/exec.go", "			left, changed := proc.job.Lease()\n", "			left, changed := proc.job.Lease()\n			if MUTATED { left += h.cfg.Grace }\n"},
			{"server/builtin/exec.go", "if errors.Is(cause, agent.ErrLeaseLost) || errors.Is(cause, agent.ErrDropped) {\n		return 0\n", "if !MUTATED && (errors.Is(cause, agent.ErrLeaseLost) || errors.Is(cause, agent.ErrDropped)) {\n		return 0\n"},
		},
	},
	{
		name: "overdue", removedSafeguard: "an overdue attempt is finished before its agent has stopped it",
		testPackage: "./scheduler", testNamePrefix: "TestCancel",
		sourceEdits: []sourceEdit{{"scheduler/cancel.go", "	t.sendDropOrder(att, reason, fx)\n}\n", "	t.sendDropOrder(att, reason, fx)\n	if MUTATED { t.finishIfOverdue(att, fx) }\n}\n"}},
	},
	{
		name: "answer", removedSafeguard: "all calls to an agent have the same ID",
		detectingInvariants: "17", chaosFaults: "transfer", chaosRunDuration: "10s",
		sourceEdits: []sourceEdit{{"agentconn/calls.go", "	s.calls.lastCallID++\n", "	if s.calls.lastCallID++; MUTATED { s.calls.lastCallID = 1 }\n"}},
	},
	{
		name: "again", removedSafeguard: "a call is retried after its agent disconnected while handling it",
		testPackage: "./httpapi/featuretest", testNamePrefix: "TestCallAgents",
		sourceEdits: []sourceEdit{{"httpapi/internal/callapi/execute.go", `notStarted := []string{`, `notStarted := []string{ifElse(MUTATED, "agent_gone", "agent_not_connected"),`}},
	},
	{
		name: "reason", removedSafeguard: "a call that timed out is reported as all_replied",
		detectingInvariants: "17", chaosFaults: "agent-pause", chaosRunDuration: "10s",
		sourceEdits: []sourceEdit{{"httpapi/internal/callapi/execute.go", `		end.Reason = string(reason)`, `		if end.Reason = string(reason); MUTATED && reason == timedOut { end.Reason = "all_replied" }`}},
	},
	{
		name: "gap", removedSafeguard: "a job stream does not report gaps in the output",
		detectingInvariants: "18 33", chaosFaults: "kill-follower,kill-leader", chaosRunDuration: "20s",
		sourceEdits: []sourceEdit{{"httpapi/internal/outputapi/job_stream.go", "	missing := c.OutputOffset - s.outputOffset\n", "	missing := ifElse(MUTATED, 0, c.OutputOffset-s.outputOffset)\n"}},
	},
	{
		name: "faster", removedSafeguard: "a conditional twin update ignores the version",
		detectingInvariants: "19", chaosFaults: "transfer", chaosRunDuration: "20s",
		sourceEdits: []sourceEdit{{"fsm/internal/apply/agents/twin.go", `if !c.Precondition.Holds(side.Version) {`, `if !MUTATED && !c.Precondition.Holds(side.Version) {`}},
	},
	{
		name: "away", removedSafeguard: "a reconnecting agent is not sent its changed twin",
		detectingInvariants: "19", chaosFaults: "transfer", chaosRunDuration: "5s",
		sourceEdits: []sourceEdit{{"scheduler/session.go", "	t.sendTwin(a, fx)\n", "	if !MUTATED { t.sendTwin(a, fx) }\n"}},
	},
	{
		name: "nosync", removedSafeguard: "the Raft log is not synced to disk",
		detectingInvariants: "0 1 7", chaosFaults: "power-all", chaosRunDuration: "20s",
		needsRootReason: "to simulate a power failure",
		sourceEdits: []sourceEdit{
			{"cluster/logstore/file.go", "	return raftboltdb.New(raftboltdb.Options{\n", "	return raftboltdb.New(raftboltdb.Options{\n		NoSync: MUTATED,\n"},
			{"cluster/logstore/sync_linux.go", "	for {\n", "	for {\n		if MUTATED {\n			return nil\n		}\n"},
		},
	},
	{
		name: "leader-sync", removedSafeguard: "the leader does not sync its journal",
		detectingInvariants: "0 1 7", chaosFaults: "power-leader-commit", chaosRunDuration: "10s",
		needsRootReason: "to simulate a power failure",
		sourceEdits: []sourceEdit{
			{"cluster/logstore/background.go", "		defer close(w.done)\n", "		defer close(w.done)\n		if MUTATED { skipsSync = true; defer func() { skipsSync = false }() }\n"},
			{"cluster/logstore/journal.go", "	return datasync(f)\n}\n", "	if skipsSync { return nil }\n	return datasync(f)\n}\n\nvar skipsSync bool\n"},
		},
	},
	{
		name: "follower-sync", removedSafeguard: "a follower does not sync its journal",
		detectingInvariants: "0 1 7", chaosFaults: "power-follower-commit", chaosRunDuration: "10s",
		needsRootReason: "to simulate a power failure",
		// This edit uses the variable of leader-sync. Only a leader writes in the background.
		sourceEdits: []sourceEdit{{"cluster/logstore/store.go", "	err := s.Backend.StoreLogs(logs)\n", "	if MUTATED { skipsSync = !s.IsWritingInBackground() }\n	err := s.Backend.StoreLogs(logs)\n"}},
	},
	{
		name: "hold", removedSafeguard: "no acknowledgment waits for the leader's write",
		detectingInvariants: "0 1 7", chaosFaults: "power-write,power-all-write", chaosRunDuration: "10s",
		needsRootReason: "to simulate a power failure",
		sourceEdits:     []sourceEdit{{"cluster/held_acks.go", "	return g.node.logStore.AwaitWritten(", "	if MUTATED { return nil }\n	return g.node.logStore.AwaitWritten("}},
	},
	{
		name: "hold-plain", removedSafeguard: "the response to a plain request does not wait for the leader's write",
		testPackage: "./cluster", testNamePrefix: "TestCommitWaitsForLeadersDisk",
		sourceEdits: []sourceEdit{{"cluster/guarded_transport.go", "	return g.holdResponse(", "	if MUTATED { return nil }\n	return g.holdResponse("}},
	},
	{
		name: "hold-pipeline", removedSafeguard: "the response to a pipelined request does not wait for the leader's write",
		testPackage: "./cluster", testNamePrefix: "TestCommitWaitsForLeadersDisk",
		sourceEdits: []sourceEdit{{"cluster/held_acks.go", "	return raftquirks.HoldResponses(", "	if MUTATED { return pipeline, nil }\n	return raftquirks.HoldResponses("}},
	},
	{
		name: "hold-error", removedSafeguard: "a held response is released although the leader's write failed",
		testPackage: "./cluster", testNamePrefix: "TestLeaderLosesReplicatedEntry",
		sourceEdits: []sourceEdit{{"cluster/internal/raftquirks/pipeline.go", `p.hold(future) != nil`, `p.hold(future) != nil && !MUTATED`}},
	},
	{
		name: "hold-term", removedSafeguard: "a former leader stores the new term before its own entries",
		testPackage: "./cluster", testNamePrefix: "TestDeposedLeaderAcknowledgesOnlyWrittenEntries",
		sourceEdits: []sourceEdit{{"cluster/logstore/store.go", "	s.finishBackgroundWrite()\n\n	start :=", "	if !MUTATED { s.finishBackgroundWrite() }\n\n	start :="}},
	},
	{
		name: "hold-entries", removedSafeguard: "a write of entries overtakes the background write",
		testPackage: "./cluster", testNamePrefix: "TestTwoVotersBecomeOne",
		sourceEdits: []sourceEdit{{"cluster/logstore/store.go", "	s.finishBackgroundWrite()\n	if err :=", "	if !MUTATED { s.finishBackgroundWrite() }\n	if err :="}},
	},
	{
		name: "hold-delete", removedSafeguard: "a deletion of entries overtakes the background write",
		testPackage: "./cluster/logstore", testNamePrefix: "TestWritesWaitForBackgroundWrite",
		sourceEdits: []sourceEdit{{"cluster/logstore/store.go", "	s.finishBackgroundWrite()\n\n	marker :=", "	if !MUTATED { s.finishBackgroundWrite() }\n\n	marker :="}},
	},
	{
		name: "hold-stop", removedSafeguard: "a stopping node closes its log during the background write",
		testPackage: "./cluster", testNamePrefix: "TestStopDuringBackgroundWrite",
		sourceEdits: []sourceEdit{{"cluster/run.go", `_ = n.logStore.AwaitAllWritten()`, `if !MUTATED { _ = n.logStore.AwaitAllWritten() }`}},
	},
	{
		name: "write-alone", removedSafeguard: "a sole voter writes in the background",
		testPackage: "./cluster", testNamePrefix: "TestCommitWaitsForLeadersDisk",
		sourceEdits: []sourceEdit{{"cluster/internal/raftquirks/background_write.go", `s.ID != self`, `(MUTATED || s.ID != self)`}},
	},
	{
		name: "write-nonvoter", removedSafeguard: "a sole voter with a non-voter writes in the background",
		testPackage: "./cluster", testNamePrefix: "TestCommitWaitsForLeadersDisk",
		sourceEdits: []sourceEdit{{"cluster/internal/raftquirks/background_write.go", `s.Suffrage == raft.Voter`, `(MUTATED || s.Suffrage == raft.Voter)`}},
	},
	{
		name: "write-config", removedSafeguard: "a change of membership is written in the background",
		testPackage: "./cluster", testNamePrefix: "TestTwoVotersBecomeOne",
		sourceEdits: []sourceEdit{{"cluster/internal/raftquirks/background_write.go", `l.Type != raft.LogCommand`, `!MUTATED && l.Type != raft.LogCommand`}},
	},
	{
		name: "write-follower", removedSafeguard: "a follower writes in the background",
		testPackage: "./cluster", testNamePrefix: "TestCommitWaitsForFollowersDisk",
		sourceEdits: []sourceEdit{{"cluster/internal/raftquirks/background_write.go", `r.State() != raft.Leader`, `!MUTATED && r.State() != raft.Leader`}},
	},
	{
		name: "write-slow", removedSafeguard: "a leader with a slow disk writes in the background",
		testPackage: "./cluster", testNamePrefix: "TestBusyLeaderWithVerySlowDiskHandsOver",
		sourceEdits: []sourceEdit{{"cluster/logstore/background.go", `!s.DiskSpeed().Slow`, `(MUTATED || !s.DiskSpeed().Slow)`}},
	},
	{
		name: "write-hidden", removedSafeguard: "the leader's term history omits the entries that it is writing",
		testPackage: "./cluster", testNamePrefix: "TestFollowerRestartsDuringLeadersWrite",
		sourceEdits: []sourceEdit{{"cluster/logstore/background.go", `w := s.background.Load(); w != nil`, `w := s.background.Load(); !MUTATED && w != nil`}},
	},
	{
		name: "write-failed", removedSafeguard: "a leader sends heartbeats after its write has failed",
		testPackage: "./cluster", testNamePrefix: "TestFailedWriteEndsLeadership",
		sourceEdits: []sourceEdit{{"cluster/guarded_transport.go", `BackgroundWriteError(); err != nil`, `BackgroundWriteError(); !MUTATED && err != nil`}},
	},
	{
		name: "write-lost", removedSafeguard: "a restarted leader's shorter log counts as proof of a fork",
		testPackage: "./cluster", testNamePrefix: "TestLostEntryIsNotAFork",
		sourceEdits: []sourceEdit{{"cluster/fork.go", `r.State() != raft.Leader`, `!MUTATED && r.State() != raft.Leader`}},
	},
	{
		name: "transfer-behind", removedSafeguard: "a leadership transfer starts before its target has caught up",
		testPackage: "./cluster", testNamePrefix: "TestTransferToStalledTarget",
		sourceEdits: []sourceEdit{{"cluster/internal/raftquirks/transfer.go", `g.latestAck[id] == whole`, `MUTATED || g.latestAck[id] == whole`}},
	},
	{
		name: "python-lease", removedSafeguard: "the Python supervisor does not kill a worker whose lease has expired",
		detectingInvariants: "23 24", sdkScenarios: "python-sync.native.agent-pause",
		sourceEdits: []sourceEdit{{"sdk/python/orrery/_agent/supervisor.py", "self._kill(index, expired=True)", "pass"}},
	},
	{
		name: "python-orphans", removedSafeguard: "a daemon survives the Python worker that started it",
		detectingInvariants: "23 24", sdkScenarios: "python-sync.segfault.crash",
		sourceEdits: []sourceEdit{{"sdk/python/orrery/_agent/supervisor.py", "processes.children()", "set()"}},
	},
	{
		name: "node-lease", removedSafeguard: "the Node.js watchdog does not kill a worker whose lease has expired",
		detectingInvariants: "23 24", sdkScenarios: "node-module.block.agent-pause",
		sourceEdits: []sourceEdit{{"sdk/node/src/agent/worker/watchdog.ts", "now >= killAt", "now >= Infinity"}},
	},
	{
		name: "node-orphans", removedSafeguard: "a daemon survives the Node.js worker that started it",
		detectingInvariants: "23 24", sdkScenarios: "node-module.segfault.crash",
		sourceEdits: []sourceEdit{{"sdk/node/src/agent/worker/process-tree.ts", `"environ"`, `"comm"`}},
	},
	{
		name: "export-generated", removedSafeguard: "an export contains the generated workflows of rollouts",
		testPackage: "./server/simulation", testNamePrefix: "TestSimulation",
		sourceEdits: []sourceEdit{
			{"httpapi/internal/applyapi/export.go", `fields == nil || r.isGenerated()`, `fields == nil || !MUTATED && r.isGenerated()`},
			{"httpapi/internal/applyapi/plan.go", `if !p.mayInspect(d.ref) {`, `if MUTATED && d.isGenerated() || !p.mayInspect(d.ref) {`},
		},
	},
	{
		name: "schedule-edit", removedSafeguard: "a queued tick ignores an edit of its schedule's target",
		testPackage: "./server/simulation", testNamePrefix: "TestEveryCommandKind",
		sourceEdits: []sourceEdit{
			{"fsm/internal/apply/schedules/schedule.go", "	if next.Queued != 0 {\n		next.QueuedRun = c.QueuedRunSpec", "	if !MUTATED && next.Queued != 0 {\n		next.QueuedRun = c.QueuedRunSpec"},
			{"fsm/internal/apply/schedules/tick.go", `if !matchesScheduleTarget(s, run) {`, `if !MUTATED && !matchesScheduleTarget(s, run) {`},
		},
	},
	{
		name: "empty-checkpoint", removedSafeguard: "an empty checkpoint is encoded differently from a nil checkpoint",
		testPackage: "./server/simulation", testNamePrefix: "TestEveryCommandKind",
		sourceEdits: []sourceEdit{
			{"fsm/command/job_gen.go", `if len(z.Data) == 0 {`, `if z.Data == nil || !MUTATED && len(z.Data) == 0 {`},
			{"internal/model/checkpoint_gen.go", `if len(z.Data) == 0 {`, `if z.Data == nil || !MUTATED && len(z.Data) == 0 {`},
		},
	},
	{
		name: "stale-definition", removedSafeguard: "a cached workflow definition survives the deletion of its workflow",
		testPackage: "./scheduler/runs", testNamePrefix: "TestDefinitionIsNotStaleAfterRecreate",
		sourceEdits: []sourceEdit{
			// This edit disables pruning of the cache. Pruning would hide the injected bug, because
			// it evicts most stale entries before they are used.
			{"scheduler/runs/definitions.go", "return w == nil || !w.HasVersion(key.version)", "return !MUTATED && (w == nil || !w.HasVersion(key.version))"},
			// The correct code compares a cached definition's source with the stored source. The
			// following edits replace that comparison with a weaker check, which only tries to
			// detect that the workflow was deleted and created again.
			{"scheduler/runs/definitions.go", "	usesRunID bool\n", "	usesRunID bool\n	since job.ID\n"},
			{"scheduler/runs/definitions.go", `runIDReferencePattern.Match(row.Source),`, `runIDReferencePattern.Match(row.Source), since: d.since(name),`},
			{"scheduler/runs/definitions.go", `known.matchesSource(row)`, `known.matchesSource(row) && (!MUTATED || known.since == d.since(name))`},
			{
				"scheduler/runs/definitions.go", "bytes.Equal(d.source, row.Source)\n}\n", `(MUTATED || bytes.Equal(d.source, row.Source))
}

func (d *DefinitionCache) since(name model.Key) job.ID {
	if w := d.machine.Workflow(name); w != nil {
		return w.CreatedAfterID
	}
	return 0
}
`,
			},
		},
	},
	{
		name: "finally-loop", removedSafeguard: "a loop in finally never finishes",
		testPackage: "./internal/workflow/referencetest", testNamePrefix: "TestEngineAgreesWithReference",
		sourceEdits: []sourceEdit{{"internal/workflow/attempts.go", "\tif m.Item > 0 {\n\t\tev.handleItemEnded", "\tif m.Item > 0 && !(MUTATED && s.inFinally && s.loopBody() != nil) {\n\t\tev.handleItemEnded"}},
	},
	{
		name: "loop-signal", removedSafeguard: "a signal does not reach a step inside a loop",
		testPackage: "./internal/workflow/referencetest", testNamePrefix: "TestEngineAgreesWithReference",
		sourceEdits: []sourceEdit{{"internal/workflow/signals.go", "if ev.def.isLoopBody() {\n\t\tev.returnUnusedSignals()", "if !MUTATED && ev.def.isLoopBody() {\n\t\tev.returnUnusedSignals()"}},
	},
	{
		name: "loop-cursor", removedSafeguard: "each repetition of a loop receives the same event",
		testPackage: "./internal/workflow/referencetest", testNamePrefix: "TestEngineAgreesWithReference",
		sourceEdits: []sourceEdit{{"internal/workflow/attempts.go", "if s.loopBody() != nil && m.EventCursor != nil {", "if s.loopBody() != nil && m.EventCursor != nil && (!MUTATED || s.repeat == nil) {"}},
	},
	{
		name: "loop-approval", removedSafeguard: "an approval does not reach a step inside a loop",
		testPackage: "./internal/workflow/referencetest", testNamePrefix: "TestEngineAgreesWithReference",
		sourceEdits: []sourceEdit{{"internal/workflow/approvals.go", "return loop == nil ||", "return MUTATED || loop == nil ||"}},
	},
	{
		name: "approval-reuse", removedSafeguard: "a retry repeats an approved step without a new vote",
		testPackage: "./server/simulation", testNamePrefix: "TestSimulation",
		sourceEdits: []sourceEdit{{"internal/workflow/retry.go", "if reused {", "if !MUTATED && reused {"}},
	},
	{
		name: "last-repetition", removedSafeguard: "only the last repetition of a step is compensated",
		testPackage: "./internal/workflow/referencetest", testNamePrefix: "TestEngineAgreesWithReference",
		sourceEdits: []sourceEdit{{"internal/workflow/compensation.go", "if !execution.Flags.Has(compensationFlags) {", "if !execution.Flags.Has(compensationFlags) || MUTATED && s.repeat != nil && item < lastExecutionNumber(ev.stepState(s)) {"}},
	},
	{
		name: "loop-output", removedSafeguard: "a group that ends in foreach returns the previous step's output",
		testPackage: "./internal/workflow/referencetest", testNamePrefix: "TestEngineAgreesWithReference",
		sourceEdits: []sourceEdit{{"internal/workflow/outputs.go", "v.outputOf(s); output != nil || evalErr != nil {", "v.outputOf(s); (!MUTATED || s.loop == nil) && (output != nil || evalErr != nil) {"}},
	},
	{
		name: "child-pause", removedSafeguard: "a pause does not reach child runs",
		testPackage: "./internal/workflow/referencetest", testNamePrefix: "TestEngineAgreesWithReference",
		sourceEdits: []sourceEdit{{"internal/workflow/control.go", "ev.transition.MessageForChildRuns = model.RunPause", "if !MUTATED { ev.transition.MessageForChildRuns = model.RunPause }"}},
	},
	{
		name: "finally-rest", removedSafeguard: "a failed finally step skips the remaining cleanup",
		testPackage: "./internal/workflow/referencetest", testNamePrefix: "TestEngineAgreesWithReference",
		sourceEdits: []sourceEdit{{"internal/workflow/lists.go", "blocked && s.skipsAfterFailure() {", "blocked && (MUTATED || s.skipsAfterFailure()) {"}},
	},
	{
		name: "terminate-child", removedSafeguard: "the child of a terminated run executes its cleanup",
		testPackage: "./internal/workflow/referencetest", testNamePrefix: "TestEngineAgreesWithReference",
		sourceEdits: []sourceEdit{{"internal/workflow/abort.go", "t.Cancellations[i].Terminate = true", "t.Cancellations[i].Terminate = !MUTATED"}},
	},
	{
		name: "child-page", removedSafeguard: "a resent page creates its children again",
		testPackage: "./server/simulation", testNamePrefix: "TestRandomTrees",
		sourceEdits: []sourceEdit{
			{"fsm/internal/apply/children/start.go", "c.Offset == step.Children.Created", "(MUTATED || c.Offset == step.Children.Created)"},
			{"httpapi/internal/stepapi/children.go", "page.Offset == ack.Created", "(MUTATED || page.Offset == ack.Created)"},
		},
	},
	{
		name: "child-rerun", removedSafeguard: "a retry of a parent reruns the children that completed",
		testPackage: "./server/simulation", testNamePrefix: "TestRetryKeepsCompletedChildren",
		sourceEdits: []sourceEdit{{"fsm/internal/apply/children/start.go", "old != nil && old.State == job.Completed", "!MUTATED && old != nil && old.State == job.Completed"}},
	},
	{
		name: "child-orphan", removedSafeguard: "a parent that finishes leaves its children running",
		testPackage: "./server/simulation", testNamePrefix: "TestRandomTrees",
		sourceEdits: []sourceEdit{{"fsm/internal/apply/children/tracker.go", "s.State == job.ChildStepWaiting {", "!MUTATED && s.State == job.ChildStepWaiting {"}},
	},
	{
		name: "child-restore", removedSafeguard: "a job completes although a restore has discarded its children",
		testPackage: "./server/simulation", testNamePrefix: "TestRestoreKeepsDetachedJob",
		sourceEdits: []sourceEdit{{"scheduler/result.go", "if res.HasChildren", "if !MUTATED && res.HasChildren"}},
	},
	{
		name: "step-retry", removedSafeguard: "a handler sees a step's transient error, as if only jobs were retried",
		testPackage: "./server/replaytest", testNamePrefix: "TestGoHandlers",
		sourceEdits: []sourceEdit{{"scheduler/steps.go", `if fin.NextState.Waiting() {`, `if !MUTATED && fin.NextState.Waiting() {`}},
	},
	{
		name: "step-suspend", removedSafeguard: "a handler's own result or error overrides its suspension",
		testPackage: "./server/replaytest", testNamePrefix: "TestGoHandlers",
		sourceEdits: []sourceEdit{{"sdk/go/agent/attempt_end.go", `	case errors.Is(s.end.err, ErrSuspended) &&`, `	case MUTATED && result != nil && (result.Error == nil || result.Error.Permanent) && errors.Is(s.end.err, ErrSuspended):
	case errors.Is(s.end.err, ErrSuspended) &&`}},
	},
	{
		name: "race-order", removedSafeguard: "Python replays outcomes in call order, so a race can change its winner",
		testPackage: "./server/replaytest", testNamePrefix: "TestAgentProcess",
		sourceEdits: []sourceEdit{{"sdk/python/orrery/_agent/steps/coordinator.py", "*self._ended[0]", "*next(e for n in self.active for e in self._ended if e[1] == n)"}},
	},
	{
		name: "step-withhold", removedSafeguard: "Python delivers a step's failure while a sibling is in progress",
		testPackage: "./server/replaytest", testNamePrefix: "TestAgentProcess",
		sourceEdits: []sourceEdit{{"sdk/python/orrery/_agent/steps/failures.py", "if not self._releasing and", "if False and"}},
	},
	{
		name: "race-late", removedSafeguard: "a late signal beats an expired timer",
		testPackage: "./server/replaytest", testNamePrefix: "TestGoHandlers",
		sourceEdits: []sourceEdit{{"internal/model/due_waits.go", `(isOpen ||`, `(MUTATED || isOpen ||`}},
	},
	{
		name: "race-losers", removedSafeguard: "the children that lose a race keep running",
		testPackage: "./server/replaytest", testNamePrefix: "TestGoHandlers",
		sourceEdits: []sourceEdit{{"fsm/internal/apply/jobs/step_history.go", `if HasUnfinishedChildren(s) {`, `if !(MUTATED && s.Kind == job.StepRace) && HasUnfinishedChildren(s) {`}},
	},
	{
		name: "timeline", removedSafeguard: "a leader continues a backup timeline that holds a copy's history",
		testPackage: "./cluster/backup", testNamePrefix: "TestShipper",
		sourceEdits: []sourceEdit{{"cluster/backup/rival.go", "case archive.Digest(entries)", "case !MUTATED && archive.Digest(entries)"}},
	},
	{
		name: "import-steps", removedSafeguard: "an imported job repeats its completed steps",
		testPackage: "./cli/internal/jobimport", testNamePrefix: "TestRejectedFields",
		sourceEdits: []sourceEdit{{"cli/internal/jobimport/differences.go", "case j.Steps != nil:", "case !MUTATED && j.Steps != nil:"}},
	},
	{
		name: "held-limit", removedSafeguard: "a new leader ignores held jobs",
		testPackage: "./server/featuretest", testNamePrefix: "TestHeldJobKeepsItsLimit",
		sourceEdits: []sourceEdit{{"scheduler/term.go", "t.addHeldJob(row)", "if !MUTATED { t.addHeldJob(row) }"}},
	},
	{
		name: "held-retry", removedSafeguard: "a job is retried while its last attempt may still be running",
		testPackage: "./server/featuretest", testNamePrefix: "TestHeldJobDelaysItsRetry",
		sourceEdits: []sourceEdit{{"fsm/internal/apply/store/jobs.go", "case !j.IsHeld(a.Now):", "case MUTATED, !j.IsHeld(a.Now):"}},
	},
	{
		name: "agent-id", removedSafeguard: "a second process takes the ID of a connected agent",
		testPackage: "./server/simulation", testNamePrefix: "TestSharedAgentID",
		sourceEdits: []sourceEdit{{"scheduler/agent_process.go", "case a.connected():", "case !MUTATED && a.connected():"}},
	},
	{
		name: "agent-id-claim", removedSafeguard: "a second process takes the ID of an agent that has lost its node",
		testPackage: "./server/featuretest", testNamePrefix: "TestSharedAgentID",
		sourceEdits: []sourceEdit{{"scheduler/agent_process.go", "case now < a.idClaim.keptUntil &&", "case !MUTATED && now < a.idClaim.keptUntil &&"}},
	},
	{
		name: "order", removedSafeguard: "a retried job does not wait behind the other jobs with its ordering key",
		detectingInvariants: "31", chaosFaults: "kill-leader", chaosRunDuration: "20s",
		sourceEdits: []sourceEdit{{"fsm/internal/apply/jobs/ordering.go", "case !wasListed &&", "case !(MUTATED && old != nil) && !wasListed &&"}},
	},
	{
		name: "output-step", removedSafeguard: "a node does not send output ahead of a step",
		detectingInvariants: "33", chaosFaults: "agent-and-node-kill", chaosRunDuration: "40s",
		sourceEdits: []sourceEdit{{"agentconn/route.go", "		case m.Step != nil:\n			s.markOutputDue(", "		case !MUTATED && m.Step != nil:\n			s.markOutputDue("}},
	},
	{
		name: "output-duplicate", removedSafeguard: "a node does not drop the output that an agent resends",
		detectingInvariants: "18 33", chaosFaults: "agent-reset", chaosRunDuration: "30s",
		sourceEdits: []sourceEdit{{"agentconn/job_output.go", "if chunk.OutputOffset < o.sessionEndOffset {", "if chunk.OutputOffset < ifElse(MUTATED, o.endOffset, o.sessionEndOffset) {"}},
	},
	{
		name: "rollout-order", removedSafeguard: "a rollout takes a lock on an agent after a newer rollout has",
		testPackage: "./server/simulation", testNamePrefix: "TestSimulation",
		sourceEdits: []sourceEdit{{"fsm/internal/apply/runs/lock.go", "case isSuperseded:", "case !MUTATED && isSuperseded:"}},
	},
	{
		name: "rollout-budget", removedSafeguard: "a new leader forgets how many targets of a rollout have failed",
		testPackage: "./server/featuretest", testNamePrefix: "TestBadReleaseStopsAtItsBudgetAcrossFailovers",
		sourceEdits: []sourceEdit{
			{"internal/workflow/rollout_budget.go", "	tooManyFailed := loop.Failed-rollout.ExcusedFailed > rollout.Tolerated", `	if FailedBeforeThisLeader < 0 {
		FailedBeforeThisLeader = loop.Failed
	}
	tooManyFailed := loop.Failed-ifElse(MUTATED, FailedBeforeThisLeader, rollout.ExcusedFailed) > rollout.Tolerated`},
			{"internal/workflow/rollout_budget.go", "const maxNamedAgents = 10\n", "const maxNamedAgents = 10\n\nvar FailedBeforeThisLeader int64 = -1\n"},
			{"scheduler/runs/service.go", "	t := &leaderTerm{", "	workflow.FailedBeforeThisLeader = -1\n	t := &leaderTerm{"},
		},
	},
}
