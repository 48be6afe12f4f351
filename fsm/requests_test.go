package fsm

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// asked is a submission as a request with an id.
func asked(id string) command.Item {
	return command.Item{Request: command.NewRequest(id, []byte("submit")), Command: submission(nil)}
}

// batchOf are the jobs of one request.
func batchOf(id string, n int) []command.Item {
	items := make([]command.Item, n)
	r := command.NewRequest(id, []byte("batch"))
	for i := range items {
		items[i] = command.Item{Request: r, Part: uint32(i), Command: submission(nil)} //nolint:gosec // small
	}
	return items
}

// requestRows is how many rows SQLite has.
func (b *bundle) requestRows() (n int) {
	b.t.Helper()
	b.flush()
	if err := b.m.store.lists.QueryRowContext(b.t.Context(), "SELECT count(*) FROM requests").Scan(&n); err != nil {
		b.t.Fatal(err)
	}
	return n
}

// pass lets time pass as the clock of requests has it, with an id now and then.
func (b *bundle) pass(d job.Duration) {
	for d > 0 {
		step := min(d, longestStep)
		b.now += job.Time(step)
		d -= step
		b.items(asked(fmt.Sprint("at ", b.now)))
	}
}

func TestRequest(t *testing.T) {
	t.Parallel()
	t.Run("a repeated request gets the first answer", func(t *testing.T) {
		b := setup(t, Config{})
		first := b.items(asked("a"))[0]
		for range 2 {
			again := b.items(asked("a"), asked("a"))
			if again[0].Job != first.Job || again[1].Job != first.Job || again[0].Index != first.Index {
				t.Errorf("got %+v, first %+v", again, first)
			}
			b.reopen()
		}
		if n := b.m.Stats().Jobs[job.Pending]; n != 1 {
			t.Errorf("%d jobs", n)
		}
	})
	t.Run("twice in one entry as well", func(t *testing.T) {
		b := setup(t, Config{})
		r := b.items(asked("a"), asked("b"), asked("a"))
		if r[2].Job != r[0].Job || !r[2].Repeated || r[0].Repeated || r[1].Repeated {
			t.Errorf("got %+v", r)
		}
	})
	t.Run("what is repeated says so, and not that it was dispatched", func(t *testing.T) {
		b := setup(t, Config{})
		s, a := submission(nil), assign()
		s.Assign = &a
		it := command.Item{Request: command.NewRequest("a"), Command: s}
		first := b.items(it)[0]
		again := b.items(it)[0]
		if !first.Dispatched || first.Repeated || again.Dispatched || !again.Repeated || again.Job != first.Job {
			t.Errorf("got %+v, then %+v", first, again)
		}
	})
	t.Run("also when it was refused", func(t *testing.T) {
		b := setup(t, Config{})
		cancel := command.Item{Request: command.NewRequest("c"), Command: &command.Cancel{Job: 1}}
		b.items(cancel)
		b.do(submission(nil))
		b.reopen()
		if r := b.items(cancel)[0]; r.Err == nil || r.Err.Code != "job_not_found" || !r.Repeated {
			t.Errorf("got %+v", r)
		}
	})
	t.Run("another request with its id is refused and does nothing", func(t *testing.T) {
		b := setup(t, Config{})
		b.items(asked("a"))
		other := command.Item{Request: command.NewRequest("a", []byte("cancel")), Command: &command.Cancel{Job: 1}}
		for range 2 {
			if r := b.items(other)[0]; r.Err == nil || r.Err.Code != "request_id_reused" || r.Err.Kind != job.IdempotencyMismatch || r.Err.Hint == "" || r.Repeated {
				t.Errorf("got %+v", r)
			}
			if j := b.job(1); j.State != job.Pending {
				t.Errorf("the job is %s", j.State)
			}
			b.reopen()
		}
		if r := b.items(asked("a"))[0]; r.Job != 1 || !r.Repeated {
			t.Errorf("the first request got %+v", r)
		}
		if s := b.m.Requests(); s.Mismatched != 0 || s.Answers != 1 {
			t.Errorf("after the restart %+v", s)
		}
	})
}

func TestRequestParts(t *testing.T) {
	t.Parallel()
	t.Run("a batch is remembered as one, and each of its jobs is found", func(t *testing.T) {
		b := setup(t, Config{})
		first := b.items(batchOf("a", 500)...)
		if s := b.m.Requests(); s.Answers != 1 || s.Bytes > 100 {
			t.Errorf("it takes %+v", s)
		}
		b.reopen()
		again := b.items(batchOf("a", 500)...)
		for i := range again {
			if again[i].Job != first[i].Job || !again[i].Repeated {
				t.Fatalf("job %d: %+v, first %+v", i, again[i], first[i])
			}
		}
	})
	t.Run("what of it was not recorded is recorded by the repeat", func(t *testing.T) {
		b := setup(t, Config{})
		first := b.items(batchOf("a", 10)[:4]...)
		again := b.items(batchOf("a", 10)...)
		for i := range again {
			if again[i].Repeated != (i < 4) || i < 4 && again[i].Job != first[i].Job {
				t.Errorf("job %d: %+v", i, again[i])
			}
		}
		if n := b.m.Stats().Jobs[job.Pending]; n != 10 {
			t.Errorf("%d jobs", n)
		}
	})
	t.Run("refusals and jobs that were there keep their places", func(t *testing.T) {
		b := setup(t, Config{})
		make := func() []command.Item {
			items := batchOf("a", 6)
			for i, key := range map[int]string{1: "k", 2: "k", 4: "k"} {
				s := submission(func(s *job.Spec) { s.IdempotencyKey = key })
				s.BodyHash = []byte{byte(i / 4)} // the last one is another
				items[i].Command = s
			}
			return items
		}
		first := b.items(make()...)
		b.reopen()
		for i, r := range b.items(make()...) {
			was := first[i]
			was.Repeated = true
			if !reflect.DeepEqual(r, was) {
				t.Errorf("job %d: got %+v, want %+v", i, r, was)
			}
		}
		if first[2].Job != first[1].Job || first[4].Err == nil {
			t.Errorf("the first time %+v", first)
		}
	})
	t.Run("an id is not that of a part of another one", func(t *testing.T) {
		b := setup(t, Config{})
		b.items(batchOf("a", 3)...)
		if r := b.items(asked("a/1"))[0]; r.Repeated || r.Job != 4 {
			t.Errorf("got %+v", r)
		}
	})
	t.Run("all or none are remembered as one", func(t *testing.T) {
		b := setup(t, Config{})
		it := command.Item{Request: command.NewRequest("a"), Command: &command.SubmitAll{Jobs: slices.Repeat([]command.Submit{*submission(nil)}, 500)}}
		first := b.items(it)[0]
		if s := b.m.Requests(); s.Bytes > 120 {
			t.Errorf("it takes %+v", s)
		}
		b.reopen()
		if again := b.items(it)[0]; !slices.Equal(again.Jobs, first.Jobs) || len(again.Jobs) != 500 || again.Count != 500 {
			t.Errorf("got %+v", again)
		}
	})
}

func TestRequestsExpire(t *testing.T) {
	t.Parallel()
	t.Run("after a time, however many there are, the same after a restart", func(t *testing.T) {
		b := setup(t, Config{})
		for i := range 2000 {
			b.items(asked(fmt.Sprint("a", i)))
			if i == 1000 {
				b.reopen()
			}
		}
		b.pass(command.RequestKeep - 2500)
		if r := b.items(asked("a0"))[0]; !r.Repeated || r.Job != 1 {
			t.Errorf("just before: %+v", r)
		}
		b.pass(1000)
		for range 2 {
			b.apply(&command.Verify{})
			if n, s := b.requestRows(), b.m.Requests(); n != int(s.Answers) || n < 1480 || n > 1550 {
				t.Errorf("%d rows, %+v", n, s)
			}
			b.reopen()
		}
		if r := b.items(asked("a0"))[0]; r.Repeated || r.Job <= 2000 {
			t.Errorf("afterwards: %+v", r)
		}
		b.pass(2 * command.RequestKeep)
		if n, s := b.requestRows(), b.m.Requests(); n > 25 || s.Answers > 25 || len(b.m.state.requests.index.generations) > 8 {
			t.Errorf("%d rows, %+v, %d generations", n, s, len(b.m.state.requests.index.generations))
		}
	})
	t.Run("not because a clock jumps", func(t *testing.T) {
		b := setup(t, Config{})
		b.items(asked("a"))
		b.now += job.Time(job.Day)
		b.items(asked("b"))
		b.reopen()
		b.now -= job.Time(2 * job.Day)
		if r := b.items(asked("a"))[0]; !r.Repeated {
			t.Errorf("got %+v", r)
		}
	})
	t.Run("each when it says, whatever the others do", func(t *testing.T) {
		b := setup(t, Config{})
		long, short := asked("long"), asked("short")
		short.Request.Keep = 10
		b.items(long)
		b.items(short)
		b.pass(20)
		r := b.items(long, short)
		if !r[0].Repeated || r[1].Repeated {
			t.Errorf("got %+v", r)
		}
	})
	t.Run("what is promised is never forgotten early: new ones are refused", func(t *testing.T) {
		b := setup(t, Config{requestBytes: 1000})
		var last command.Result
		n := 0
		for ; last.Err == nil; n++ {
			last = b.items(asked(fmt.Sprint("a", n)))[0]
		}
		if last.Err.Kind != job.Overloaded || last.Err.Code != "request_ids_full" || last.Err.Hint == "" || n < 10 {
			t.Fatalf("number %d: %+v", n, last)
		}
		b.reopen()
		r := b.items(asked("a0"), asked(fmt.Sprint("a", n-1)), command.Item{Command: submission(nil)})
		if !r[0].Repeated || r[1].Err == nil || r[2].Err != nil {
			t.Errorf("got %+v", r)
		}
		if s := b.m.Requests(); s.Refused != 1 || s.Bytes < 1000 || s.Bytes > 1100 {
			t.Errorf("%+v", s)
		}
		for took := job.Duration(0); b.items(asked(fmt.Sprint("a", n-1)))[0].Err != nil; took += 10 * job.Second {
			if b.now += 10_000; took > command.RequestKeep {
				t.Fatal("it is refused for ever")
			}
			if took == command.RequestKeep/2 {
				b.reopen()
			}
		}
	})
}

func TestAnswer(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	b.items(batchOf("a", 3)...)
	r := batchOf("a", 1)[0].Request
	if got, ok, err := b.m.Answer(r, 2); err != nil || !ok || got.Job != 3 || !got.Repeated {
		t.Errorf("got %+v, %v, %v", got, ok, err)
	}
	if _, ok, err := b.m.Answer(r, 3); ok || err != nil {
		t.Errorf("a part that there was not: %v, %v", ok, err)
	}
	if _, ok, err := b.m.Answer(asked("b").Request, 0); ok || err != nil {
		t.Errorf("an id that there was not: %v, %v", ok, err)
	}
	_, _, err := b.m.Answer(asked("a").Request, 0)
	wantCode(t, err, "request_id_reused")
}

// TestAnswers_all_fields proves that no field of a result is forgotten, also not one
// that somebody adds: each of them comes back from a row when it alone is set.
func TestAnswers_all_fields(t *testing.T) {
	t.Parallel()
	set := map[string]any{
		"Job": job.ID(7), "Jobs": []job.ID{5, 9}, "Existing": true, "Joined": job.DedupCollected,
		"Repeated": true, "Count": 3, "LogSeq": int64(4), "Err": job.ErrJobNotFound,
	}
	for f := range reflect.TypeFor[command.Result]().Fields() {
		if f.Name == "Index" || f.Name == "Dispatched" || f.Name == "Run" || f.Name == "Turned" {
			continue // the row's, and what a repeated result never says
		}
		var want command.Result
		reflect.ValueOf(&want).Elem().FieldByIndex(f.Index).Set(reflect.ValueOf(set[f.Name]))
		b, err := encodeAnswers(requestTime{}, []answer{{count: 1, result: want}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := decodeAnswers(0, b, func(_ requestTime, x *answer) {
			if !reflect.DeepEqual(x.result, want) {
				t.Errorf("%s: %+v became %+v", f.Name, want, x.result)
			}
		}); err != nil {
			t.Errorf("%s: %v", f.Name, err)
		}
	}
}

func FuzzDecodeAnswers(f *testing.F) {
	add := func(list ...answer) {
		b, err := encodeAnswers(requestTime{1_700_000_000_000, 600_000}, list)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	add(answer{count: 1, until: 1_200_000, result: command.Result{Job: 7}})
	add(answer{from: 3, count: 500, result: command.Result{Job: math.MaxInt64 / 2}}, answer{count: 1, result: command.Result{Jobs: []job.ID{5, 6, 7}, Count: 3}})
	add(answer{count: 1, result: command.Result{Jobs: []job.ID{5, 9}, Existing: true}}, answer{count: 1, result: command.Result{Err: job.ErrJobNotFound}})
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		decode := func(b []byte) (now requestTime, list []answer, err error) {
			now, err = decodeAnswers(0, b, func(_ requestTime, x *answer) { list = append(list, *x) })
			return now, list, err
		}
		now, list, err := decode(b)
		if err != nil || len(list) == 0 {
			return
		}
		once, err := encodeAnswers(now, list)
		if err != nil {
			return // more jobs than an answer may have
		}
		_, again, err := decode(once)
		if err != nil || !reflect.DeepEqual(list, again) {
			t.Errorf("%+v became %+v, %v", list, again, err)
		}
	})
}
