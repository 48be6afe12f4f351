//go:build linux

package chaos

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// These tests verify that the checkers accept valid histories and detect each kind of invalid
// history.

// violatedInvariants runs check and returns the sorted invariant numbers of the violations that it
// reports, such as "3 3".
func violatedInvariants(check func(l *violationLog)) string {
	var l violationLog
	check(&l)
	list, _ := l.all()
	var out []string
	for _, v := range list {
		out = append(out, strings.Fields(v)[1])
	}
	slices.Sort(out)
	return strings.Join(out, " ")
}

func jobWithToken(id job.ID, token string) *job.Job {
	return &job.Job{ID: id, Spec: &job.Spec{Metadata: job.Labels{{Key: "token", Value: token}}}}
}

func TestCheckJobs(t *testing.T) {
	s := submissionOutcomes{ackedIDsByToken: map[string]job.ID{"a": 1, "b": 2}, unknownOutcomeTokens: map[string]bool{"c": true}}
	tests := []struct {
		name string
		jobs []*job.Job
		want string
	}{
		{"job with an unknown outcome is absent", []*job.Job{jobWithToken(1, "a"), jobWithToken(2, "b")}, ""},
		{"job with an unknown outcome is present", []*job.Job{jobWithToken(1, "a"), jobWithToken(2, "b"), jobWithToken(3, "c")}, ""},
		{"acknowledged job is lost", []*job.Job{jobWithToken(1, "a")}, "1"},
		{"job has a different ID", []*job.Job{jobWithToken(1, "a"), jobWithToken(7, "b")}, "1"},
		{"acknowledged job is duplicated", []*job.Job{jobWithToken(1, "a"), jobWithToken(2, "b"), jobWithToken(3, "b")}, "1"},
		{"job with an unknown outcome is duplicated", []*job.Job{jobWithToken(1, "a"), jobWithToken(2, "b"), jobWithToken(3, "c"), jobWithToken(4, "c")}, "1"},
		{"job was never submitted", []*job.Job{jobWithToken(1, "a"), jobWithToken(2, "b"), jobWithToken(9, "x")}, "1"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := violatedInvariants(func(l *violationLog) { checkAckedJobsExist("n1", s, tt.jobs, l) }); got != tt.want {
				t.Errorf("got violations %q, want %q", got, tt.want)
			}
		})
	}
}

func TestCheckFeed(t *testing.T) {
	ev := func(i uint64, typ job.EventType, fence job.Fence) job.Event {
		return job.Event{ID: job.EventID{Index: i}, Type: typ, Job: 1, Fence: fence, Agent: "a"}
	}
	begin := ev(1, job.JobSubmitted, 0)
	tests := []struct {
		name string
		rest []job.Event
		want string
	}{
		{"normal lifecycle", []job.Event{ev(2, job.JobDispatched, 2), ev(3, job.JobStarted, 2), ev(4, job.JobCompleted, 2)}, ""},
		{"lost and dispatched again", []job.Event{ev(2, job.JobDispatched, 2), ev(3, job.JobLost, 2), ev(4, job.JobDispatched, 4), ev(5, job.JobCompleted, 4)}, ""},
		{"failed and retried manually", []job.Event{ev(2, job.JobDispatched, 2), ev(3, job.JobFailed, 2), ev(4, job.JobRetried, 2), ev(5, job.JobDispatched, 5), ev(6, job.JobCompleted, 5)}, ""},
		{"cancelled before starting", []job.Event{ev(2, job.JobCancelled, 0)}, ""},
		{"dispatched during an open attempt", []job.Event{ev(2, job.JobDispatched, 2), ev(3, job.JobDispatched, 3)}, "3"},
		{"decreasing fence", []job.Event{ev(2, job.JobDispatched, 5), ev(3, job.JobLost, 5), ev(4, job.JobDispatched, 4)}, "3"},
		{"completed twice", []job.Event{ev(2, job.JobDispatched, 2), ev(3, job.JobCompleted, 2), ev(4, job.JobCompleted, 2)}, "2"},
		{"completed by a stale attempt", []job.Event{ev(2, job.JobDispatched, 2), ev(3, job.JobLost, 2), ev(4, job.JobDispatched, 4), ev(5, job.JobCompleted, 2)}, "2"},
		{"dispatched after finishing", []job.Event{ev(2, job.JobDispatched, 2), ev(3, job.JobCompleted, 2), ev(4, job.JobDispatched, 4)}, "3"},
		{"submitted twice", []job.Event{ev(2, job.JobSubmitted, 0)}, "2"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := violatedInvariants(func(l *violationLog) { checkJobLifecycles(append([]job.Event{begin}, tt.rest...), l) }); got != tt.want {
				t.Errorf("got violations %q, want %q", got, tt.want)
			}
		})
	}
}

func TestCheckFeedsMatch(t *testing.T) {
	ev := func(i uint64, typ job.EventType) job.Event {
		return job.Event{ID: job.EventID{Index: i}, Type: typ, Job: 1}
	}
	want := []job.Event{ev(1, job.JobSubmitted), ev(2, job.JobDispatched), ev(4, job.JobCompleted)}
	tests := []struct {
		name string
		have []job.Event
		want string
	}{
		{"equal", want, ""},
		{"longer than the subscriber's feed", append(slices.Clone(want), ev(5, job.JobDeleted)), ""},
		{"oldest event pruned", want[1:], ""},
		{"gap", []job.Event{want[0], want[2]}, "6"},
		{"different content", []job.Event{want[0], ev(2, job.JobStarted), want[2]}, "6"},
		{"shorter", want[:2], "6"},
		{"empty", nil, "6"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := violatedInvariants(func(l *violationLog) { checkFeedsMatch("n1", tt.have, want, l) }); got != tt.want {
				t.Errorf("got violations %q, want %q", got, tt.want)
			}
		})
	}
}

func TestCheckExecutions(t *testing.T) {
	at := func(agent string, run int, fence uint64, phase string, at int64) executionRecord {
		return executionRecord{Job: 1, Fence: fence, Agent: agent, Phase: phase, MonotonicNanos: at, PID: run}
	}
	given := map[attemptKey]dispatchRecord{{1, 5}: {agent: "a"}, {1, 9}: {agent: "b"}}
	tests := []struct {
		name   string
		stamps []executionRecord
		pauses map[string][]monotonicRange
		want   string
	}{
		{"sequential attempts", []executionRecord{at("a", 1, 5, "begin", 10), at("a", 1, 5, "step", 20), at("b", 2, 9, "begin", 30), at("b", 2, 9, "end", 40)}, nil, ""},
		{"first attempt quits late without doing work", []executionRecord{at("a", 1, 5, "begin", 10), at("b", 2, 9, "begin", 30), at("a", 1, 5, "quit", 35), at("b", 2, 9, "end", 40)}, nil, ""},
		{"overlapping attempts", []executionRecord{at("a", 1, 5, "begin", 10), at("b", 2, 9, "begin", 30), at("a", 1, 5, "step", 35)}, nil, "3"},
		{"overlapping attempts after a pause", []executionRecord{at("a", 1, 5, "begin", 10), at("b", 2, 9, "begin", 30), at("a", 1, 5, "step", 35)}, map[string][]monotonicRange{"a": {{12, 34}}}, ""},
		{"started twice", []executionRecord{at("a", 1, 5, "begin", 10), at("a", 1, 5, "end", 11), at("a", 1, 5, "begin", 20)}, nil, "3"},
		{"started by two processes", []executionRecord{at("a", 1, 5, "begin", 10), at("a", 2, 5, "begin", 20)}, nil, "3"},
		{"not dispatched", []executionRecord{at("a", 1, 6, "begin", 10)}, nil, "3"},
		{"dispatched to another agent", []executionRecord{at("b", 1, 5, "begin", 10)}, nil, "3"},
		{"older attempt starts after the newer attempt", []executionRecord{at("b", 2, 9, "begin", 10), at("a", 1, 5, "begin", 20)}, nil, "3"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := violatedInvariants(func(l *violationLog) { checkExecutions(tt.stamps, given, tt.pauses, l) }); got != tt.want {
				t.Errorf("got violations %q, want %q", got, tt.want)
			}
		})
	}
}

func TestCheckResults(t *testing.T) {
	done := func(result string, resource ...uint64) string {
		j := jobWithToken(1, "t")
		j.State, j.Fence, j.Result = job.Completed, 9, job.JSON(result)
		j.Attempts = []job.Attempt{{Fence: 5, Agent: "a"}, {Fence: 9, Agent: "b"}}
		return violatedInvariants(func(l *violationLog) { checkResults([]*job.Job{j}, map[int64][]uint64{1: resource}, l) })
	}
	tests := []struct{ name, got, want string }{
		{"result from the latest attempt", done(`{"token":"t","agent":"b","fence":9}`, 5, 9, 9), ""},
		{"result from a stale attempt", done(`{"token":"t","agent":"a","fence":5}`, 5, 9), "3"},
		{"result from another agent", done(`{"token":"t","agent":"a","fence":9}`, 5, 9), "3"},
		{"result of another job", done(`{"token":"u","agent":"b","fence":9}`, 5, 9), "1"},
		{"resource accepted a newer fence", done(`{"token":"t","agent":"b","fence":9}`, 5, 9, 12), "3"},
	}
	for _, tt := range tests {
		if tt.got != tt.want {
			t.Errorf("%s: got violations %q, want %q", tt.name, tt.got, tt.want)
		}
	}
}

func TestCheckLinearizable(t *testing.T) {
	read := func(c int, call, end int64, rev uint64, state string) registerOp {
		return registerOp{Client: c, Kind: opRead, CalledAt: call, ReturnedAt: end, Succeeded: true, Rev: rev, State: state}
	}
	write := func(c, kind int, call, end int64, ok bool) registerOp {
		return registerOp{Client: c, Kind: kind, CalledAt: call, ReturnedAt: end, Succeeded: ok}
	}
	open := registerOp{Client: 5, Kind: opCancel, CalledAt: 10, OutcomeUnknown: true}
	tests := []struct {
		name string
		ops  []registerOp
		want string
	}{
		{"sequential operations", []registerOp{write(0, opCancel, 1, 2, true), read(1, 3, 4, 2, "cancelled"), write(0, opRetry, 5, 6, true), read(1, 7, 8, 3, "pending")}, ""},
		{"concurrent read may see either value", []registerOp{write(0, opCancel, 1, 10, true), read(1, 2, 3, 1, "pending"), read(2, 4, 5, 2, "cancelled")}, ""},
		{"write with an unknown outcome takes effect", []registerOp{open, read(1, 11, 12, 2, "cancelled")}, ""},
		{"write with an unknown outcome has no effect", []registerOp{open, read(1, 11, 12, 1, "pending")}, ""},
		{"write with an unknown outcome takes effect late", []registerOp{open, read(1, 11, 12, 1, "pending"), read(1, 13, 14, 2, "cancelled")}, ""},
		{"stale read", []registerOp{write(0, opCancel, 1, 2, true), read(1, 3, 4, 1, "pending")}, "5"},
		{"non-monotonic reads", []registerOp{write(0, opCancel, 1, 20, true), read(1, 2, 3, 2, "cancelled"), read(2, 4, 5, 1, "pending")}, "5"},
		{"lost write", []registerOp{write(0, opCancel, 1, 2, true), write(0, opCancel, 3, 4, true)}, "5"},
		{"write applied twice", []registerOp{write(0, opCancel, 1, 2, false), read(1, 3, 4, 2, "cancelled")}, "5"},
		{"write with an unknown outcome is reverted", []registerOp{open, read(1, 11, 12, 2, "cancelled"), read(1, 13, 14, 1, "pending")}, "5"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := &register{jobID: 1, opHistory: tt.ops}
			dir := t.TempDir()
			if got := violatedInvariants(func(l *violationLog) { checkLinearizable([]*register{r}, l, dir) }); got != tt.want {
				t.Errorf("got violations %q, want %q", got, tt.want)
			}
		})
	}
}

func TestFaultPlanIsDeterministic(t *testing.T) {
	names := func(seed uint64) (out []string) {
		for _, p := range planFaults(runOptions{seed: seed, faultPhaseDuration: time.Minute}, allFaults()) {
			out = append(out, p.fault.name+p.duration.String())
		}
		return out
	}
	if !slices.Equal(names(7), names(7)) {
		t.Error("the same seed produced different fault plans")
	}
	if slices.Equal(names(7), names(8)) {
		t.Error("different seeds produced the same fault plan")
	}
}

// TestProxyCutsOneDirection blocks each direction in turn between this process and a server behind
// a proxy.
func TestProxyCutsOneDirection(t *testing.T) {
	res, err := newFencedResource("127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	defer res.close()
	n := newNetwork()
	defer n.close()
	addr, err := n.proxyTCP("resource", res.listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if err := writeFencedResource(addr, "1", 5); err != nil {
		t.Fatal(err)
	}
	n.resetOnData(directedLink{"resource", clientsHostName})
	if err := writeFencedResource(addr, "1", 6); err == nil {
		t.Error("write succeeded although the proxy drops responses")
	}
	res.mu.Lock()
	highest := res.highestFenceByJob[1]
	res.mu.Unlock()
	if highest != 6 {
		t.Errorf("resource has fence %d, want 6: the write must take effect although its response is lost", highest)
	}
	n.heal()
	n.block(directedLink{clientsHostName, "resource"})
	done := make(chan error, 1)
	go func() { done <- writeFencedResource(addr, "1", 7) }()
	select {
	case err := <-done:
		t.Errorf("write over a blocked link returned %v, want it to block", err)
	case <-time.After(300 * time.Millisecond):
	}
	n.heal()
	if err := <-done; err != nil {
		t.Errorf("after healing: %v", err)
	}
}

func TestCheckUniqueJobs(t *testing.T) {
	newJob := func(id job.ID, payload string, from, to job.Time, state job.State) *job.Job {
		return &job.Job{ID: id, Spec: &job.Spec{Payload: job.JSON(payload)}, CreatedAt: from, FinishedAt: to, State: state}
	}
	for _, tt := range []struct {
		name  string
		jobs  []*job.Job
		found int
	}{
		{"sequential jobs", []*job.Job{newJob(2, "1", 5, 0, job.Pending), newJob(1, "1", 1, 5, job.Cancelled)}, 0},
		{"different payloads", []*job.Job{newJob(1, "1", 1, 0, job.Pending), newJob(2, "2", 2, 0, job.Pending)}, 0},
		{"overlaps a finished job", []*job.Job{newJob(1, "1", 1, 6, job.Cancelled), newJob(2, "1", 5, 7, job.Cancelled)}, 1},
		{"overlaps an unfinished job", []*job.Job{newJob(1, "1", 1, 0, job.Pending), newJob(2, "1", 5, 7, job.Cancelled)}, 1},
	} {
		l := &violationLog{}
		if checkUniqueJobs("n1", tt.jobs, l); l.countByInvariant[13] != tt.found {
			t.Errorf("%s: got violations %v, want %d", tt.name, l.messages, tt.found)
		}
	}
}
