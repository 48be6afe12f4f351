package main

// mutants lists every mutant. The replacement code is kept minimal and need not be idiomatic.
var mutants = []mutant{
	{
		name: "fence", removedSafeguard: "apply and the scheduler accept a result with a stale fence",
		invariants: "3", faults: "agent-pause,agent-cut", duration: "40s",
		edits: []edit{
			{"fsm/apply.go", `(j.Fence != fence || !j.State.Active())`, `!j.State.Active()`},
			{"scheduler/attempt_table.go", `if att == nil || att.fence != fence || att.agent != a {`, `if att == nil {`},
		},
	},
	{
		name: "request", removedSafeguard: "a repeated request ID is executed again",
		invariants: "1 5 9", faults: "lose-answers,kill-leader", duration: "20s",
		edits: []edit{{"fsm/internal/requestlog/log.go", `if x.covers(it.RequestPart) {`, `if false {`}},
	},
	{
		name: "digest", removedSafeguard: "a different request with the same ID gets the stored result",
		invariants: "9", faults: "kill-leader", duration: "15s",
		edits: []edit{{"fsm/internal/requestlog/log.go", `if x.digest != it.Request.Digest {`, `if false {`}},
	},
	{
		name: "ack", removedSafeguard: "cancel and retry are acknowledged before they are committed",
		invariants: "5", faults: "kill-leader,isolate-leader", duration: "25s",
		edits: []edit{
			{"cluster/proposer/proposer.go", "		e.future = p.cfg.Apply(data)\n", "		e.future = p.cfg.Apply(data)\n		p.acknowledgeEarly(e)\n"},
			// The results of cancel and retry are predictable; those of submissions are not.
			{"cluster/proposer/proposer.go", "// encode returns a log entry", `func (p *Proposer) acknowledgeEarly(e *inflightEntry) {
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
	for i := range e.parts {
		p.queue.deliverResults(e.parts[i], results, nil)
	}
	e.parts = e.parts[:0]
}

// encode returns a log entry`},
		},
	},
	{
		name: "time", removedSafeguard: "apply reads the local clock",
		invariants: "4", faults: "transfer", duration: "8s",
		edits: []edit{
			{"fsm/entries.go", "	\"fmt\"\n", "	\"fmt\"\n	\"time\"\n\n	\"github.com/orrery-io/orrery/api/job\"\n"},
			{"fsm/entries.go", "	a := newEntryApplier(", "	decoded.Time = job.TimeOf(time.Now())\n	a := newEntryApplier("},
		},
	},
	{
		name: "read", removedSafeguard: "a linearizable read does not confirm leadership",
		invariants: "5", faults: "pause-leader", duration: "40s",
		edits: []edit{{"cluster/read_index.go", `		if err := rib.confirmQuorum(ctx, r, term); err != nil {`, `		if err := error(nil); err != nil {`}},
	},
	{
		name: "index", removedSafeguard: "a linearizable read waits for the applied index, not the commit index",
		pkg: "./cluster", testPrefix: "TestThreeNodes",
		edits: []edit{{"cluster/read_index.go", `for i := r.CommitIndex(); i > rib`, `for i := uint64(0); i > rib`}},
	},
	{
		name: "cursor", removedSafeguard: "apply accepts a tick with a stale cursor or revision",
		invariants: "8", faults: "kill-leader,transfer", duration: "30s",
		edits: []edit{
			{"fsm/apply_tick.go", "Tick, r *command.Result) error {\n\told, err := a.requireSchedule(c.Schedule, c.Rev)", "Tick, r *command.Result) error {\n\told, err := a.requireSchedule(c.Schedule, 0)"},
			{"fsm/apply_tick.go", `if c.Planned <= old.TickCursor {`, `if false {`},
		},
	},
	{
		name: "unique", removedSafeguard: "apply creates a job although its deduplication key is held",
		invariants: "13", faults: "transfer", duration: "8s",
		edits: []edit{{"fsm/apply_dedup_keys.go", "	return row.Job, nil\n", "	return 0, nil\n"}},
	},
	{
		name: "limit", removedSafeguard: "running jobs do not count against a concurrency limit",
		invariants: "14", faults: "transfer", duration: "20s",
		edits: []edit{{"scheduler/limiters.go", "		c.runningUnits += c.units\n", "		c.runningUnits += 0 * c.units\n"}},
	},
	{
		name: "pace", removedSafeguard: "a new leader ignores the stored state of rate limits",
		invariants: "15", faults: "transfer", duration: "20s",
		edits: []edit{{"scheduler/limiters.go", "li.store.NextRateStart(key) -", "0*li.store.NextRateStart(key) -"}},
	},
	{
		name: "callback", removedSafeguard: "a batch fires its callbacks again when it ends a second time",
		pkg: "./fsm", testPrefix: "TestBatchEndsAgainAfterRetry",
		edits: []edit{{"fsm/apply_batch_completion.go", "	first := !old.State.Ended()\n", "	first := true\n"}},
	},
	{
		name: "wake", removedSafeguard: "the leader ignores the events that wake workflow runs",
		invariants: "20", faults: "agent-kill", duration: "8s",
		edits: []edit{{"scheduler/runs/service.go", `if events[i].Type != job.RunEnded {`, `if events[i].Type == job.RunSubmitted {`}},
	},
	{
		name: "step", removedSafeguard: "the third transition of a run submits its jobs twice",
		invariants: "21", faults: "agent-kill", duration: "8s",
		edits: []edit{{"scheduler/runs/transition.go", `for i := range change.Runs {`, `if r.TransitionCount == 2 { c.Jobs = append(c.Jobs, c.Jobs...) }; for i := range change.Runs {`}},
	},
	{
		name: "turn", removedSafeguard: "apply accepts a stale transition of a run",
		pkg: "./scheduler/runs", testPrefix: "TestOnlyOneConcurrentTransitionCommits",
		edits: []edit{{"fsm/apply_run.go", `if old.TransitionCount != c.ExpectedTransition {`, `if false {`}},
	},
	{
		name: "lines", removedSafeguard: "log lines are acknowledged before they are committed",
		invariants: "10", faults: "kill-leader", duration: "25s",
		edits: []edit{{
			"scheduler/logs.go", "	att.logSeq, att.logResendCount = last, 0\n",
			"	att.logSeq, att.logResendCount = last, 0\n	fx.send(att.agent, wire.Message{LogAck: &wire.LogAck{Job: att.id, Fence: att.fence, Seq: last}})\n",
		}},
	},
	{
		name: "slot", removedSafeguard: "a repeated request leaks its reserved slot",
		invariants: "11", faults: "repeat-requests,lose-answers", duration: "15s",
		edits: []edit{
			{"scheduler/prepare.go", `if err == nil && x.itemIndex < len(results) && dispatchedByEntry(&results[x.itemIndex], entryIndex, e.appliedIndex) {`, `if true {`},
			// The periodic audit would free the leaked slot.
			{"scheduler/audit.go", "	freed, running := 0, 0\n", "	if true {\n		return\n	}\n	freed, running := 0, 0\n"},
		},
	},
	{
		name: "list", removedSafeguard: "a stale heartbeat marks newer attempts as missing",
		pkg: "./scheduler", testPrefix: "TestSequenceNumbers",
		edits: []edit{{"scheduler/attempt_table.go", `return att.seq != 0 && att.seq <= seen`, `return true`}},
	},
	{
		name: "confirm", removedSafeguard: "a heartbeat is acknowledged without confirming a quorum",
		pkg: "./scheduler", testPrefix: "TestLeadershipConfirmation",
		edits: []edit{{"scheduler/confirm.go", "			if err == nil {\n", "			if true {\n"}},
	},
	{
		name: "grace", removedSafeguard: "a command gets its grace period after its lease has expired",
		invariants: "12", faults: "agent-pause", duration: "25s",
		rootReason: "to run commands on agents",
		edits: []edit{
			{"sdk/go/agent/builtin/exec.go", "			left, changed := p.job.Lease()\n", "			left, changed := p.job.Lease()\n			left += h.cfg.Grace\n"},
			{"sdk/go/agent/builtin/exec.go", "if errors.Is(cause, agent.ErrLeaseLost) || errors.Is(cause, agent.ErrDropped) {\n		return 0\n", "if false {\n		return 0\n"},
		},
	},
	{
		name: "overdue", removedSafeguard: "an overdue attempt is finished before its agent has stopped it",
		invariants: "12", faults: "agent-pause", duration: "40s",
		rootReason: "to run commands on agents",
		edits:      []edit{{"scheduler/cancel.go", "	t.sendDrop(att, reason, fx)\n}\n", "	t.sendDrop(att, reason, fx)\n	t.finishIfOverdue(att, fx)\n}\n"}},
	},
	{
		name: "answer", removedSafeguard: "all calls to an agent have the same ID",
		invariants: "17", faults: "transfer", duration: "10s",
		edits: []edit{{"agentconn/calls.go", "	s.calls.lastID++\n", "	s.calls.lastID = 1\n"}},
	},
	{
		name: "again", removedSafeguard: "a call is retried after its agent disconnected while handling it",
		pkg: "./httpapi", testPrefix: "TestCallAgents",
		edits: []edit{{"httpapi/internal/callapi/execute.go", `[]string{"agent_not_connected",`, `[]string{"agent_gone", "agent_not_connected",`}},
	},
	{
		name: "reason", removedSafeguard: "a call that timed out is reported as answered",
		invariants: "17", faults: "agent-pause", duration: "10s",
		edits: []edit{{"httpapi/internal/callapi/execute.go", `		end.Reason = "timeout"`, `		end.Reason = "answered"`}},
	},
	{
		name: "gap", removedSafeguard: "a job stream does not report gaps in the output",
		invariants: "18", faults: "kill-follower,kill-leader", duration: "20s",
		edits: []edit{{"httpapi/internal/outputapi/job_stream.go", "	missing := c.At - s.outputOffset\n", "	missing := int64(0)\n"}},
	},
	{
		name: "faster", removedSafeguard: "a conditional twin update ignores the version",
		invariants: "19", faults: "transfer", duration: "20s",
		edits: []edit{{"fsm/apply_twin.go", `if !c.Precondition.Holds(side.Version) {`, `if false {`}},
	},
	{
		name: "away", removedSafeguard: "a reconnecting agent is not sent its changed twin",
		invariants: "19", faults: "transfer", duration: "5s",
		edits: []edit{{"scheduler/session.go", "	t.sendTwin(a, fx)\n", ""}},
	},
	{
		name: "nosync", removedSafeguard: "the Raft log is not synced to disk",
		invariants: "0 1 7", faults: "power-all", duration: "20s",
		rootReason: "to simulate a power failure",
		edits: []edit{
			{"cluster/logstore/file.go", "	return raftboltdb.New(raftboltdb.Options{\n", "	return raftboltdb.New(raftboltdb.Options{\n		NoSync: true,\n"},
			{"cluster/logstore/datasync_linux.go", "	for {\n", "	for {\n		if f != nil {\n			return nil\n		}\n"},
		},
	},
	{
		name: "schedule-edit", removedSafeguard: "a queued tick ignores an edit of its schedule's target",
		pkg: "./server/simulation", testPrefix: "TestSimulation",
		edits: []edit{
			{"fsm/apply_schedule.go", "	if next.Queued != 0 {\n		next.QueuedRun = c.Run", "	if false {\n		next.QueuedRun = c.Run"},
			{"fsm/apply_tick.go", `if !matchesScheduleTarget(s, run) {`, `if false {`},
		},
	},
	{
		name: "empty-checkpoint", removedSafeguard: "an empty checkpoint is encoded differently from a nil one",
		pkg: "./server/simulation", testPrefix: "TestSimulation",
		edits: []edit{
			{"fsm/command/job_gen.go", `if len(z.Data) == 0 {`, `if z.Data == nil {`},
			{"api/job/checkpoint_gen.go", `if len(z.Data) == 0 {`, `if z.Data == nil {`},
		},
	},
	{
		name: "stale-definition", removedSafeguard: "a cached workflow definition survives the deletion of its workflow",
		pkg: "./scheduler/runs", testPrefix: "TestDefinitionIsNotStaleAfterRecreate",
		edits: []edit{
			// Pruning would evict most stale entries before they are used.
			{"scheduler/runs/definitions.go", "return w == nil || !w.HasVersion(key.version)", "return w != nil && key.version < 0"},
			// The entry is valid as long as the workflow has not been deleted and created again.
			{"scheduler/runs/definitions.go", "	usesRunID bool\n", "	usesRunID bool\n	since job.ID\n"},
			{"scheduler/runs/definitions.go", `runIDPattern.Match(row.Source),`, `runIDPattern.Match(row.Source), d.since(name),`},
			{"scheduler/runs/definitions.go", `known.matchesSource(row)`, `known.matchesSource(row) && known.since == d.since(name)`},
			{
				"scheduler/runs/definitions.go", "bytes.Equal(d.source, row.Source)\n}\n", `bytes.Equal(nil, nil)
}

func (d *Definitions) since(name job.Key) job.ID {
	if w := d.machine.Workflow(name); w != nil {
		return w.CreatedAfterID
	}
	return 0
}
`,
			},
		},
	},
}
