package main

// mutants are all of them. What an edit puts in is as plain as it can be: that it reads
// oddly does no harm.
var mutants = []mutant{
	{
		name: "fence", removedSafeguard: "apply and scheduler take a result whatever its fence",
		invariants: "3", faults: "agent-pause,agent-cut", duration: "40s",
		edits: []edit{
			{"fsm/apply.go", `(j.Fence != fence || !j.State.Active())`, `!j.State.Active()`},
			{"scheduler/lease.go", `if att == nil || att.fence != fence || att.agent != a {`, `if att == nil {`},
		},
	},
	{
		name: "request", removedSafeguard: "a repeated request id is executed again",
		invariants: "1 5 9", faults: "lose-answers,kill-leader", duration: "20s",
		edits: []edit{{"fsm/requests.go", `if x.has(it.Part) {`, `if false {`}},
	},
	{
		name: "digest", removedSafeguard: "a request is taken for another one with its id",
		invariants: "9", faults: "kill-leader", duration: "15s",
		edits: []edit{{"fsm/requests.go", `if x.digest != it.Request.Digest {`, `if false {`}},
	},
	{
		name: "ack", removedSafeguard: "cancel and retry are acknowledged before they are committed",
		invariants: "5", faults: "kill-leader,isolate-leader", duration: "25s",
		edits: []edit{
			{"cluster/proposer/proposer.go", "		e.future = p.cfg.Apply(data)\n", "		e.future = p.cfg.Apply(data)\n		p.acknowledgeEarly(e)\n"},
			// The results of these two can be guessed, those of submissions can't.
			{"cluster/proposer/proposer.go", "// encode returns a log entry", `func (p *Proposer) acknowledgeEarly(e *entry) {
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
		p.queue.deliver(e.parts[i], results, nil)
	}
	e.parts = e.parts[:0]
}

// encode returns a log entry`},
		},
	},
	{
		name: "time", removedSafeguard: "apply asks its own clock",
		invariants: "4", faults: "transfer", duration: "8s",
		edits: []edit{
			{"fsm/entries.go", "	\"fmt\"\n", "	\"fmt\"\n	\"time\"\n"},
			{"fsm/entries.go", "	a := apply{index: e.Index,", "	decoded.Time = job.At(time.Now())\n	a := apply{index: e.Index,"},
		},
	},
	{
		name: "read", removedSafeguard: "a linearizable read does not ask whether this node still leads",
		invariants: "5", faults: "pause-leader", duration: "40s",
		edits: []edit{{"cluster/read_index.go", `		if err := q.confirm(ctx, r, term); err != nil {`, `		if err := error(nil); err != nil {`}},
	},
	{
		name: "index", removedSafeguard: "a linearizable read has what its leader has applied, not what is committed",
		pkg: "./cluster", test: "TestThreeNodes",
		edits: []edit{{"cluster/read_index.go", `for i := r.CommitIndex(); i > q`, `for i := uint64(0); i > q`}},
	},
	{
		name: "cursor", removedSafeguard: "apply takes a tick whatever the cursor and the revision",
		invariants: "8", faults: "kill-leader,transfer", duration: "30s",
		edits: []edit{
			{"fsm/apply_tick.go", "Tick, r *command.Result) error {\n\told, err := a.schedule(c.Schedule, c.Rev)", "Tick, r *command.Result) error {\n\told, err := a.schedule(c.Schedule, 0)"},
			{"fsm/apply_tick.go", `if c.Planned <= old.Cursor {`, `if false {`},
		},
	},
	{
		name: "unique", removedSafeguard: "apply makes a job whatever holds its key",
		invariants: "13", faults: "transfer", duration: "8s",
		edits: []edit{{"fsm/apply_dedup.go", "	return row.Job, nil\n", "	return 0, nil\n"}},
	},
	{
		name: "limit", removedSafeguard: "what agents have does not count for a limit",
		invariants: "14", faults: "transfer", duration: "20s",
		edits: []edit{{"scheduler/limiters.go", "		c.running += c.units\n", "		c.running += 0 * c.units\n"}},
	},
	{
		name: "pace", removedSafeguard: "a new leader does not know what has started",
		invariants: "15", faults: "transfer", duration: "20s",
		edits: []edit{{"scheduler/limiters.go", "next = x.t.s.machine.RateNext(key) -", "next = 0*x.t.s.machine.RateNext(key) -"}},
	},
	{
		name: "callback", removedSafeguard: "the end of a batch does not look whether it has ended before",
		pkg: "./fsm", test: "TestBatchEndsAgainAfterRetry",
		edits: []edit{{"fsm/apply_batch_completion.go", "	first := !old.State.Ended()\n", "	first := true\n"}},
	},
	{
		name: "wake", removedSafeguard: "the leader does not hear what runs of workflows are told",
		invariants: "20", faults: "agent-kill", duration: "8s",
		edits: []edit{{"scheduler/runs/service.go", `if events[i].Type != job.RunEnded {`, `if events[i].Type == job.RunSubmitted {`}},
	},
	{
		name: "step", removedSafeguard: "the third turn of a run submits the jobs of its steps twice",
		invariants: "21", faults: "agent-kill", duration: "8s",
		edits: []edit{{"scheduler/runs/transition.go", `for i := range what.Runs {`, `if r.Turn == 2 { c.Jobs = append(c.Jobs, c.Jobs...) }; for i := range what.Runs {`}},
	},
	{
		name: "turn", removedSafeguard: "a turn of a run is recorded although the run has had another one since",
		pkg: "./scheduler/runs", test: "TestTurn_again",
		edits: []edit{{"fsm/apply_run.go", `if old.Turn != c.Turn {`, `if false {`}},
	},
	{
		name: "lines", removedSafeguard: "lines of a log are acknowledged before they are recorded",
		invariants: "10", faults: "kill-leader", duration: "25s",
		edits: []edit{{
			"scheduler/logs.go", "	att.logSeq, att.resends = last, 0\n",
			"	att.logSeq, att.resends = last, 0\n	fx.send(a, wire.Message{LogAck: &wire.LogAck{Job: att.id, Fence: att.fence, Seq: last}})\n",
		}},
	},
	{
		name: "slot", removedSafeguard: "a repeated request keeps the slot that was reserved for it",
		invariants: "11", faults: "repeat-requests,lose-answers", duration: "15s",
		edits: []edit{
			{"scheduler/prepare.go", `if err == nil && x.item < len(results) && carriedOut(&results[x.item], own, p.after) {`, `if true {`},
			// The audit would repair it.
			{"scheduler/audit.go", "	freed, running := 0, 0\n", "	if true {\n		return\n	}\n	freed, running := 0, 0\n"},
		},
	},
	{
		name: "list", removedSafeguard: "what a heartbeat does not name is missing, whatever the agent had seen",
		pkg: "./scheduler", test: "TestSequenceNumbers",
		edits: []edit{{"scheduler/lease.go", `return att.number != 0 && att.number <= seen`, `return true`}},
	},
	{
		name: "confirm", removedSafeguard: "a heartbeat is answered without the word of a majority",
		pkg: "./scheduler", test: "TestConfirm",
		edits: []edit{{"scheduler/confirm.go", "			if err == nil {\n", "			if true {\n"}},
	},
	{
		name: "grace", removedSafeguard: "a command has its grace although its lease is over",
		invariants: "12", faults: "agent-pause", duration: "25s",
		needsRootFor: "because only agents of root run commands",
		edits: []edit{
			{"sdk/go/agent/builtin/exec.go", "			left, changed := p.job.Lease()\n", "			left, changed := p.job.Lease()\n			left += r.cfg.Grace\n"},
			{"sdk/go/agent/builtin/exec.go", "if errors.Is(cause, agent.ErrLeaseLost) || errors.Is(cause, agent.ErrDropped) {\n		return 0\n", "if false {\n		return 0\n"},
		},
	},
	{
		name: "overdue", removedSafeguard: "an attempt that its agent does not end in time ends without the agent's word",
		invariants: "12", faults: "agent-pause", duration: "40s",
		needsRootFor: "because only agents of root run commands",
		edits:        []edit{{"scheduler/cancel.go", "	t.dropFrom(att, why, fx)\n}\n", "	t.dropFrom(att, why, fx)\n	t.endOverdue(att, fx)\n}\n"}},
	},
	{
		name: "answer", removedSafeguard: "all calls to an agent have the same number",
		invariants: "17", faults: "transfer", duration: "10s",
		edits: []edit{{"agentconn/calls.go", "	s.exchanges.newest++\n", "	s.exchanges.newest = 1\n"}},
	},
	{
		name: "again", removedSafeguard: "a call is made once more when its agent has gone in the middle",
		pkg: "./httpapi", test: "TestCallAgents",
		edits: []edit{{"httpapi/calls.go", `[]string{"agent_not_connected",`, `[]string{"agent_gone", "agent_not_connected",`}},
	},
	{
		name: "reason", removedSafeguard: "a call that has run out of time is said to be answered",
		invariants: "17", faults: "agent-pause", duration: "10s",
		edits: []edit{{"httpapi/calls.go", `		end.Reason = "timeout"`, `		end.Reason = "answered"`}},
	},
	{
		name: "gap", removedSafeguard: "a stream does not say what of an output is missing",
		invariants: "18", faults: "kill-follower,kill-leader", duration: "20s",
		edits: []edit{{"httpapi/job_stream.go", "	missing := c.At - f.at\n", "	missing := int64(0)\n"}},
	},
	{
		name: "faster", removedSafeguard: "a twin is changed on condition whatever its version is",
		invariants: "19", faults: "transfer", duration: "20s",
		edits: []edit{{"fsm/apply_twin.go", `if !c.When.Holds(side.Version) {`, `if false {`}},
	},
	{
		name: "away", removedSafeguard: "an agent is not told what was changed while it was away",
		invariants: "19", faults: "transfer", duration: "5s",
		edits: []edit{{"scheduler/agent.go", "	t.tellTwin(a, fx)\n", ""}},
	},
	{
		name: "nosync", removedSafeguard: "the log is not synced",
		invariants: "0 1 7", faults: "power-all", duration: "20s",
		needsRootFor: "to take the power from a disk",
		edits: []edit{
			{"cluster/logstore/file.go", "	return raftboltdb.New(raftboltdb.Options{\n", "	return raftboltdb.New(raftboltdb.Options{\n		NoSync: true,\n"},
			{"cluster/logstore/datasync_linux.go", "	for {\n", "	for {\n		if f != nil {\n			return nil\n		}\n"},
		},
	},
	{
		name: "schedule-edit", removedSafeguard: "a queued tick ignores an edit of its schedule's target",
		pkg: "./server/simulation", test: "TestSimulation",
		edits: []edit{
			{"fsm/apply_schedule.go", "	if next.Queued != 0 {\n		next.QueuedRun = c.Run", "	if false {\n		next.QueuedRun = c.Run"},
			{"fsm/apply_tick.go", `if !matchesTarget(s, run) {`, `if false {`},
		},
	},
	{
		name: "empty-checkpoint", removedSafeguard: "an empty checkpoint is encoded differently from a nil one",
		pkg: "./server/simulation", test: "TestSimulation",
		edits: []edit{
			{"fsm/command/job_gen.go", `if len(z.Data) == 0 {`, `if z.Data == nil {`},
			{"api/job/checkpoint_gen.go", `if len(z.Data) == 0 {`, `if z.Data == nil {`},
		},
	},
	{
		name: "stale-definition", removedSafeguard: "a cached workflow definition survives the deletion of its workflow",
		pkg: "./scheduler/runs", test: "TestDefinitionIsNotStaleAfterRecreate",
		edits: []edit{
			// Pruning would evict most stale entries before they are used.
			{"scheduler/runs/definitions.go", "return w == nil || !w.HasVersion(key.version)", "return w != nil && key.version < 0"},
			// The entry is valid as long as the workflow has not been deleted and created again.
			{"scheduler/runs/definitions.go", "	named bool\n", "	named bool\n	since job.ID\n"},
			{"scheduler/runs/definitions.go", `asksID.Match(row.Source),`, `asksID.Match(row.Source), d.since(name),`},
			{"scheduler/runs/definitions.go", `known.isOf(row)`, `known.isOf(row) && known.since == d.since(name)`},
			{
				"scheduler/runs/definitions.go", "bytes.Equal(d.source, row.Source)\n}\n", `bytes.Equal(nil, nil)
}

func (d *Definitions) since(name job.Key) job.ID {
	if w := d.machine.Workflow(name); w != nil {
		return w.Since
	}
	return 0
}
`,
			},
		},
	},
}
