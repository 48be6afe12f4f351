package command

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// registeredSamples holds the sample commands that other test files add with registerSamples.
var registeredSamples []Command

func registerSamples(c ...Command) int {
	registeredSamples = append(registeredSamples, c...)
	return len(registeredSamples)
}

// sampleCommands returns one command of every kind, with all fields set.
func sampleCommands() []Command {
	code := 3
	failure := &job.Failure{Kind: "exit", Message: "no", Stack: "at main", ExitCode: &code, Permanent: true}
	spec := model.Spec{
		Type: "email.send", Queue: "default", Payload: job.JSON(`{"a":1}`), PayloadBytes: []byte{0, 1}, Priority: 9, MaxAttempts: 3,
		Retry:   job.Retry{Backoff: job.BackoffList, Initial: 1, Max: 2, Multiplier: 1.5, Delays: []job.Duration{5, 6}, NoJitter: true},
		Timeout: 7, Lease: 8, ExpiresAt: 9, RunAt: 10, Tags: []string{"t"}, Metadata: job.Labels{{Key: "k", Value: "v"}},
		CorrelationID: "c", Traceparent: "00-1", IdempotencyKey: "key", Retention: 11, Batch: 12,
		Concurrency: []job.Concurrency{{Key: "k", Limit: 1, Units: 2, WhenFull: job.KeepNewest}},
		Rate:        []job.Rate{{Key: "k", N: 1, Per: 2, Burst: 3, Units: 4, WhenFull: job.DropWhenFull}}, FairnessKey: "f",
		Unique:    &model.Unique{By: []string{"/a"}, States: 6, Period: 1, OnConflict: job.ConflictReplace, Digest: "d"},
		Debounce:  &job.Debounce{Key: "k", Wait: 1, MaxWait: 2},
		Collect:   &job.Collect{Key: "k", Max: 2, Wait: 1},
		DependsOn: &job.DependsOn{Jobs: []job.ID{1}, Items: []int{2}, OnFailure: job.DependencyFailureWait},
	}
	assign := Assignment{Agent: "a", Session: "s", Node: "n", RemoteTimeout: 3, RateCharges: []RateLimitUpdate{{Key: "k", DelayMicros: 1, Units: 2}}}
	submit := Submit{Spec: spec, Delay: 12, ExpiresIn: 13, BodyHash: []byte{9}, Assign: &assign, CompletedDeps: []job.ID{1}, CallerAttempt: &AttemptRef{Job: 1, Fence: 2}, RunStep: &job.StepRef{Run: 1, Step: "s", Item: 2}}
	submit.PinnedVersion = "1"
	submit.Parent, submit.Initiators = &job.Parent{Job: 1, Step: "s"}, []string{"ann"}
	return append(registeredSamples, []Command{
		&submit,
		&SubmitAll{Jobs: []Submit{submit, {Spec: model.Spec{Type: "x", Queue: "q", Metadata: job.Labels{{Key: "k", Value: "v"}}}}}},
		&AdvanceRun{
			Run: 1, ExpectedTransitionCount: 2, Transition: model.RunTransition{ConsumedMessageCount: 1, Status: model.RunStatus{State: job.RunRunning}, ChangedSteps: []model.RunStep{{ID: "s", State: job.StepRunning}}}, JobsToSubmit: []Submit{submit},
			RunsToStart: []model.RunSpec{{Workflow: "w", Version: 1, Parent: &job.StepRef{Run: 1, Step: "s"}}}, StepEndedMessages: []model.RunMessage{{Kind: model.RunStepEnded, Step: "a"}}, JobsToCancel: []job.ID{3},
			MessagesToRuns: []MessageToRun{{Run: 4, Message: model.RunMessage{Kind: model.RunCompensate, Text: "t"}, NewParentStep: &job.StepRef{Run: 1, Step: "~s"}}},
			Events:         []model.CustomEvent{{Type: "a.b", Subject: "s", Data: job.JSON(`1`)}}, OutputRefs: []InboxOutputRef{{InboxIndex: 1, TargetIndex: 2, TargetIsItem: true}},
		},
		&MarkPending{Jobs: []job.ID{1, 2}},
		&Dispatch{Job: 1, Assign: assign, ExpectedQueue: "q", ExpectedPin: "1"},
		&StartAttempt{Job: 1, Fence: 2, Elapsed: 3},
		&SetProgress{Job: 1, Fence: 2, Progress: job.Progress{Percent: 50.5, Step: 1, Steps: 2, Message: "m", At: 5}},
		&ExtendLease{Job: 1, Fence: 2, Lease: 3},
		&ReleaseJob{Job: 1, Fence: 2, ExpectedRev: 3},
		&MarkKeptRunning{Job: 1, Fence: 2, AgentKey: "a"},
		&SaveCheckpoint{Job: 1, Fence: 2, Seq: 3, Data: []byte{4}, OutputBytes: 5},
		&AppendLog{Job: 1, Fence: 2, Lines: []job.LogLine{{Seq: 1, Time: 2, Level: "info", Text: "hello"}}, Agent: "a"},
		&FinishAttempt{HandlerResult: job.HandlerResult{Warning: "w", ResultDiscarded: true, Result: job.JSON(`1`), ResultBytes: []byte{1}}, HeldUntil: 7, Locks: []string{"k"}, Shielded: true, Unhandled: 2, Job: 1, Fence: 2, Outcome: job.OutcomeFailed, NextState: job.Scheduled, RunAt: 5, Error: failure, LastLogLineSeq: 3, OutputBytes: 4, RunMicros: 6, AwaitedSlot: true, ErrorPattern: "p", RateRefunds: []RateRefund{{Key: "k", Micros: 6}}, Waits: []string{"s"}, NextTransition: &AdvanceRun{Run: 1, JobsToSubmit: []Submit{submit}}},
		&Cancel{Force: true, Job: 1, Reason: "r", ExpectedRev: 3, TargetErrorKind: "k"},
		&Expire{Job: 1},
		&Retry{From: "s", Only: "s", UseRecorded: true, Job: 1, ExpectedRev: 3},
		&Promote{Job: 1, ExpectedRev: 3},
		&RetryDeadLetters{Jobs: []job.ID{1}, NewPayload: job.JSON(`2`), NewQueue: "q"},
		&Delete{Jobs: []job.ID{1}, OnlyDeadLetters: true, FinishedBy: 1, Trim: true, Force: true},
		&PauseQueue{Queue: "q", Paused: true, Reason: "r", Until: 3},
		&SetAgent{Agent: model.Agent{
			ID: "a", Name: "n", Group: "g", Labels: job.Labels{{Key: "k", Value: "v"}}, Capabilities: []job.Capability{{Type: "t", Version: "1"}},
			Queues: []string{"q"}, Slots: 4, Version: "v", Status: job.AgentDraining, Session: "s", Node: "n", FirstSeenAt: 1, ConnectedAt: 2, DisconnectedAt: 3,
		}},
		&EndAgentSession{AgentKey: "a", Session: "s", Status: job.AgentLost},
		&PruneAgents{IDs: []string{"a"}},
		&LabelAgents{IDs: []string{"a"}, Set: job.Labels{{Key: "k", Value: "v"}}, RemoveKeys: []string{"b"}},
		&CordonAgents{IDs: []string{"a"}, Cordoned: true, PinnedOnly: true, Reason: "r", Until: 1},
		&RequestAgentAction{IDs: []string{"a"}, Action: job.StopRestart, Immediate: true, Deadline: 2, Reason: "r", CompletedOrderIndex: 1},
		&InitCluster{IDBase: 1 << 40, ClusterID: "c", PreviousClusterID: "before", AfterRecovery: true, Pause: true, DispatchDelay: job.Minute, DefaultRetentionBytes: 1 << 30},
		&Migrate{ToVersion: 2},
		&TrimFeed{ThroughIndex: 1 << 40},
		&VerifyState{},
		&RecordUptime{},
		&SetSchedule{
			Name: "n", ExpectedRev: 4, IntervalAnchor: 5, TickCursor: 6, NextTickAt: 7, QueuedRunSpec: &model.RunSpec{Workflow: "w", Version: 1},
			Spec: model.ScheduleSpec{
				Description: "d", Expressions: []string{"@daily"}, Timezone: "UTC", Start: 1, End: 2, Exclude: []string{"12-25"}, Jitter: 3,
				CatchUp: job.CatchUp{Policy: job.CatchUpAll, Window: 4, Max: 5}, Overlap: job.OverlapQueueOne,
				Template: model.Template{Spec: spec, Delay: 6, ExpiresIn: 7, OmittedFields: model.FieldQueue},
			},
		},
		&PauseSchedules{Names: []string{"n"}, Window: "w", Paused: true, Reason: "r", Until: 5, FilterHash: "f"},
		&PauseSchedule{Name: "n", Paused: true, Reason: "r", Until: 5, ExpectedRev: 6},
		&DeleteSchedule{Name: "n", ExpectedRev: 6},
		&RecordTick{Schedule: "n", Rejected: true, Traceparent: "p", TemplateKeys: &TemplateKeys{ConcurrencyLimits: []job.Concurrency{{Key: "c"}}, RateLimits: []job.Rate{{Key: "r"}}, FairnessKey: "f", FairnessKeyFrom: "queue"}, ScheduleRev: 1, RequiredCursor: 1, Planned: 2, LastPlanned: 3, Count: 4, CountIsLowerBound: true, Action: job.TickMissed, Reason: "r", NextTickAt: 5, RunSpec: &model.RunSpec{Workflow: "w", Version: 1}},
		&TriggerSchedule{Schedule: "n", Traceparent: "p", TemplateKeys: &TemplateKeys{ConcurrencyLimits: []job.Concurrency{{Key: "c"}}, RateLimits: []job.Rate{{Key: "r"}}, FairnessKey: "f", FairnessKeyFrom: "queue"}, ExpectedRev: 3, BackfillTimes: []job.Time{1, 2}, Reason: "r", RunSpec: &model.RunSpec{Workflow: "w", Version: 1}},
		&SetSettings{CheckRev: true, ExpectedRev: 1, Set: []model.SettingValue{{Name: "n", Value: 2}}, ResetNames: []string{"m"}},
		&ConfirmShorterLease{SettingsRev: 1},
		&ResumeCluster{EndDelay: true},
		&DeleteQueue{Queue: "q", IfDisposable: true},
		&NotifyDependents{Job: 1},
		&HandBack{Job: 1, Fence: 2, Spec: &model.Spec{Type: "t"}, Refusal: job.Failure{Kind: "k"}, RateRefunds: []RateRefund{{Key: "k", Micros: 1}}},
		&CreateFailureHandler{Job: 1, FailureRev: 2, Spec: model.Spec{Type: "t"}, Rejection: &job.Failure{Kind: "k"}},
	}...)
}

func mustEncodeEntry(t testing.TB, e *Entry) []byte {
	t.Helper()
	b, err := e.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestEntry(t *testing.T) {
	t.Run("every kind survives a round trip", func(t *testing.T) {
		e := &Entry{LeaderTime: 1_700_000_000_000, WriterVersion: "v1.2.3"}
		for i, c := range sampleCommands() {
			e.Items = append(e.Items, Item{Request: NewIdempotentRequest(fmt.Sprint("request-", i)), RequestPart: uint32(i), Command: c},
				Item{Request: NewIdempotentRequest(fmt.Sprint("request-", i)), RequestPart: uint32(i + 1), Command: c}, Item{Command: c})
		}
		b := mustEncodeEntry(t, e)
		got, err := Decode(b)
		if err != nil || !reflect.DeepEqual(got, e) {
			t.Errorf("got %+v, %v", got, err)
		}
	})
	t.Run("the result shares no memory with the input", func(t *testing.T) {
		e := &Entry{LeaderTime: 1, WriterVersion: "v", Items: []Item{{Request: NewIdempotentRequest("r"), Command: sampleCommands()[0]}}}
		b := mustEncodeEntry(t, e)
		got, err := Decode(b)
		if err != nil {
			t.Fatal(err)
		}
		for i := range b {
			b[i] = 0xff
		}
		if !reflect.DeepEqual(got, e) {
			t.Errorf("overwriting the input changed the decoded entry to %+v", got)
		}
	})
	t.Run("an entry without items", func(t *testing.T) {
		got, err := Decode(mustEncodeEntry(t, &Entry{LeaderTime: 5}))
		if err != nil || got.LeaderTime != 5 || len(got.Items) != 0 {
			t.Errorf("got %+v, %v", got, err)
		}
	})
	t.Run("MaxEncodedSize is an upper bound", func(t *testing.T) {
		for _, c := range sampleCommands() {
			it := Item{Request: NewIdempotentRequest(strings.Repeat("r", MaxRequestIDBytes)), RequestPart: math.MaxUint32, Command: c}
			b, err := it.append(nil, nil)
			if err != nil || len(b) > it.MaxEncodedSize() {
				t.Errorf("%T: encoded %d bytes, want at most %d (error: %v)", c, len(b), it.MaxEncodedSize(), err)
			}
		}
	})
	t.Run("unknown fields are skipped", func(t *testing.T) {
		b := mustEncodeEntry(t, &Entry{Items: []Item{{Command: &Expire{Job: 7}}}})
		// Add an unknown field to the encoded command: {"j":7} becomes {"j":7,"zz":[1,"x"]}.
		i := bytes.LastIndexByte(b, 0x81)
		b[i] = 0x82
		b = append(b, 0xa2, 'z', 'z', 0x92, 1, 0xa1, 'x')
		got, err := Decode(b)
		if err != nil || !reflect.DeepEqual(got.Items[0].Command, &Expire{Job: 7}) {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}

// TestEverythingEncodableDecodes fills every list and byte string of every command with many
// elements and checks that the entry still decodes. An entry that can be encoded but not decoded
// would stop all nodes permanently.
func TestEverythingEncodableDecodes(t *testing.T) {
	testenv.SkipIfShort(t)
	for _, n := range testenv.NormalOrLong([]int{100_001}, []int{100_000, 100_001, job.MaxPayloadBytes, 5 << 20}) {
		seen := make(map[string]bool)
		for i, c := range sampleCommands() {
			for _, f := range sliceFieldsOf(reflect.ValueOf(c), seen) {
				name := fmt.Sprintf("%T: %s of length %d", c, f.Type(), n)
				if f.Type().Elem().Size() > 64 && n > 100_001 {
					continue // a slice this long would use too much memory, and the shorter lengths already test this field
				}
				old := reflect.ValueOf(f.Interface())
				f.Set(reflect.MakeSlice(f.Type(), n, n))
				e := &Entry{Items: []Item{{Command: sampleCommands()[i]}, {Command: c}}}
				if b, err := e.Append(nil); err == nil {
					if _, err := Decode(b); err != nil {
						t.Errorf("%s was encoded but cannot be decoded: %v", name, err)
					}
				} else if f.Type().Elem().Kind() == reflect.Uint8 {
					t.Errorf("%s: %v", name, err)
				}
				f.Set(old)
			}
		}
	}
}

// sliceFieldsOf returns the slice fields reachable from v. It does not look inside the elements of
// slices. It skips the struct fields recorded in the "seen" map. Testing each field once is enough,
// because a struct is encoded by the same code in every command that contains it.
func sliceFieldsOf(v reflect.Value, seen map[string]bool) []reflect.Value {
	switch v.Kind() {
	case reflect.Slice:
		return []reflect.Value{v}
	case reflect.Pointer:
		return sliceFieldsOf(v.Elem(), seen)
	case reflect.Struct:
		var all []reflect.Value
		for at, field := range v.Fields() {
			name := v.Type().String() + "." + at.Name
			if field.Kind() == reflect.Slice && seen[name] {
				continue
			}
			seen[name] = true
			all = append(all, sliceFieldsOf(field, seen)...)
		}
		return all
	default:
		return nil
	}
}

func TestDecodeRejectsMalformedEntries(t *testing.T) {
	good := mustEncodeEntry(t, &Entry{LeaderTime: 1, WriterVersion: "v7", Items: []Item{{Request: NewIdempotentRequest("r"), Command: &Expire{Job: 7}}}})
	t.Run("unknown kind reports the writer version", func(t *testing.T) {
		b := mustEncodeEntry(t, &Entry{WriterVersion: "v7", Items: []Item{{Command: &VerifyState{}}}})
		b[len(b)-3] = 127
		_, err := Decode(b)
		unknown, ok := errors.AsType[*UnknownKindError](err)
		if !ok || unknown.Kind != 127 || unknown.WriterVersion != "v7" || !strings.Contains(err.Error(), `"v7"`) {
			t.Errorf("got %v", err)
		}
	})
	t.Run("unknown layout", func(t *testing.T) {
		b := bytes.Clone(good)
		b[0] = 9
		if _, err := Decode(b); err == nil || !strings.Contains(err.Error(), "layout 9") {
			t.Errorf("got %v", err)
		}
	})
	t.Run("every truncation", func(t *testing.T) {
		for n := range good {
			if e, err := Decode(good[:n]); err == nil {
				t.Errorf("decoding the first %d of %d bytes returned %+v, want an error", n, len(good), e)
			}
		}
	})
	t.Run("trailing bytes", func(t *testing.T) {
		if _, err := Decode(append(bytes.Clone(good), 0)); err == nil {
			t.Error("Decode succeeded, want an error")
		}
	})
	t.Run("too many items", func(t *testing.T) {
		if _, err := Decode([]byte{entryFormatByte, 0, 0xa0, 0xdd, 0xff, 0xff, 0xff, 0xff}); err == nil {
			t.Error("Decode succeeded, want an error")
		}
	})
	t.Run("oversized list fails to encode and decode", func(t *testing.T) {
		e := &Entry{Items: []Item{{Command: &MarkPending{Jobs: make([]job.ID, 100_001)}}}}
		if _, err := e.Append(nil); err == nil {
			t.Error("Append succeeded, want an error")
		}
		b := []byte{entryFormatByte, 0, 0xa0, 0x91, byte(KindSubmitAll), 0xc0, 0x81, 0xa1, 'j', 0xdd, 0xff, 0xff, 0xff, 0xff}
		if _, err := Decode(b); err == nil {
			t.Error("Decode succeeded, want an error")
		}
	})
	t.Run("request continuation without a previous request", func(t *testing.T) {
		b := mustEncodeEntry(t, &Entry{Items: []Item{{Command: &VerifyState{}}}})
		b[len(b)-2] = 0xc3
		if _, err := Decode(b); err == nil {
			t.Error("Decode succeeded, want an error")
		}
	})
	t.Run("request ID too long", func(t *testing.T) {
		b := mustEncodeEntry(t, &Entry{Items: []Item{{Request: NewIdempotentRequest(strings.Repeat("x", MaxRequestIDBytes+1)), Command: &VerifyState{}}}})
		if _, err := Decode(b); err == nil {
			t.Error("Decode succeeded, want an error")
		}
	})
}

func FuzzDecode(f *testing.F) {
	all := &Entry{LeaderTime: 5, WriterVersion: "v"}
	for i, c := range sampleCommands() {
		f.Add(mustEncodeEntry(f, &Entry{LeaderTime: job.Time(i), Items: []Item{{Request: NewIdempotentRequest("r"), Command: c}}}))
		all.Items = append(all.Items, Item{Command: c}, Item{Request: NewIdempotentRequest("q"), RequestPart: uint32(i), Command: c})
	}
	f.Add(mustEncodeEntry(f, all))
	f.Add(mustEncodeEntry(f, scopedEntry()))
	f.Add([]byte{})
	f.Add([]byte{entryFormatByte, 0, 0xa0, 0xdd, 0, 1, 0, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		e, err := Decode(b)
		if err != nil {
			return
		}
		// Encoding e, decoding it and encoding it again must produce the same bytes both times.
		// Otherwise a replica that has reloaded a row from disk would encode the row differently
		// from a replica that has kept it in memory.
		once := mustEncodeEntry(t, e)
		again, err := Decode(once)
		if err != nil {
			t.Fatalf("cannot decode %+v after re-encoding it: %v", e, err)
		}
		if twice := mustEncodeEntry(t, again); !bytes.Equal(once, twice) {
			t.Errorf("a round trip changed the encoding from %x to %x", once, twice)
		}
	})
}

// entryWith500Commands returns an entry like those that the proposer builds under load.
func entryWith500Commands() *Entry {
	e := &Entry{LeaderTime: 1_700_000_000_000, WriterVersion: "v1.0.0"}
	payload := job.JSON(`"` + strings.Repeat("x", 198) + `"`)
	for range 500 {
		e.Items = append(e.Items, Item{Command: &Submit{Spec: model.Spec{Type: "email.send", Queue: "default", Payload: payload, Priority: 4, MaxAttempts: 5}}})
	}
	return e
}

func BenchmarkAppend(b *testing.B) {
	e := entryWith500Commands()
	var buf []byte
	b.ReportAllocs()
	for b.Loop() {
		var err error
		if buf, err = e.Append(buf[:0]); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*500), "ns/item")
	b.ReportMetric(float64(len(buf))/500, "bytes/item")
}

func BenchmarkDecode(b *testing.B) {
	buf := mustEncodeEntry(b, entryWith500Commands())
	b.ReportAllocs()
	for b.Loop() {
		if _, err := Decode(buf); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*500), "ns/item")
}

// BenchmarkCommands measures encoding and decoding a single-command entry of each kind.
func BenchmarkCommands(b *testing.B) {
	for _, c := range sampleCommands() {
		b.Run(strings.TrimPrefix(fmt.Sprintf("%T", c), "*command."), func(b *testing.B) {
			e := &Entry{LeaderTime: 1_700_000_000_000, WriterVersion: "v1.0.0", Items: []Item{{Command: c}}}
			buf := mustEncodeEntry(b, e)
			b.Run("encode", func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					var err error
					if buf, err = e.Append(buf[:0]); err != nil {
						b.Fatal(err)
					}
				}
			})
			b.Run("decode", func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					if _, err := Decode(buf); err != nil {
						b.Fatal(err)
					}
				}
			})
		})
	}
}
