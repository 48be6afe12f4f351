package runs

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/orrery-io/orrery/command"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/job"
	"github.com/orrery-io/orrery/workflow"
)

// Steps that wait for an event, and triggers, listen to the feed through one subscription. It begins anew,
// a bit earlier, whenever somebody listens who has begun to wait before its place: whoever was told of an
// event listens no more, so none is told twice.

// watch is who listens for events.
type watch struct {
	mu        sync.Mutex
	waits     map[job.ID][]*wait
	listeners map[heard]map[*wait]struct{}
	// from is where the feed has to be read again; zero when it hasn't.
	from job.EventID
	// at is the position up to which listeners have received their events.
	at   job.EventID
	kick context.CancelFunc // ends what waits for the next event
}

// heard is what there is to listen to.
type heard struct {
	namespace string
	event     job.EventType
}

// wait is a step that waits for an event.
type wait struct {
	run   *job.Run
	step  string
	times int
	since uint64
	event *workflow.Event
	to    []heard
}

func newWatch() *watch {
	return &watch{waits: make(map[job.ID][]*wait), listeners: make(map[heard]map[*wait]struct{}), kick: func() {}}
}

// set says which events a run waits for now.
func (w *watch) set(r *job.Run, want []workflow.Act) {
	w.mu.Lock()
	defer w.mu.Unlock()
	old := w.waits[r.ID]
	var next []*wait
	for i := range want {
		if want[i].Event == nil {
			continue
		}
		x := &wait{run: r, step: want[i].Step, times: want[i].Times, event: want[i].Event}
		if s := r.Step(x.step); s != nil {
			x.since = s.Since
		}
		for _, o := range old {
			if o.step == x.step && o.times == x.times {
				x = o
			}
		}
		next = append(next, x)
	}
	if len(old) == 0 && len(next) == 0 {
		return
	}
	for _, o := range old {
		w.forget(o)
	}
	for _, x := range next {
		if x.to == nil {
			for _, name := range x.event.Types {
				if typ, err := job.ParseEventType(name); err == nil {
					x.to = append(x.to, heard{cmp.Or(r.Namespace, job.DefaultNamespace), typ})
				}
			}
			begin := job.EventID{Index: x.since, N: 1<<32 - 1}
			if w.from == (job.EventID{}) || begin.Less(w.from) {
				w.from = begin
			}
			w.kick()
		}
		for _, to := range x.to {
			if w.listeners[to] == nil {
				w.listeners[to] = make(map[*wait]struct{})
			}
			w.listeners[to][x] = struct{}{}
		}
	}
	if w.waits[r.ID] = next; len(next) == 0 {
		delete(w.waits, r.ID)
	}
}

func (w *watch) forget(x *wait) {
	for _, to := range x.to {
		if delete(w.listeners[to], x); len(w.listeners[to]) == 0 {
			delete(w.listeners, to)
		}
	}
}

// listening returns the types of events that somebody waits for, and from where on the feed has to be
// read if that is before a place.
func (w *watch) listening(ctx context.Context, at job.EventID) (context.Context, []job.EventType, job.EventID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.kick() // releases the previous context
	if len(w.listeners) == 0 {
		ctx, w.kick = context.WithCancel(ctx)
	} else {
		// The position must also advance while no event matches: it holds back trimming.
		ctx, w.kick = context.WithTimeout(ctx, seenEvery)
	}
	if w.from != (job.EventID{}) && w.from.Less(at) {
		at = w.from
	}
	w.from, w.at = job.EventID{}, at
	types := make(map[job.EventType]struct{}, len(w.listeners))
	for to := range w.listeners {
		types[to.event] = struct{}{}
	}
	return ctx, slices.Collect(maps.Keys(types)), at
}

// WaitsSeen returns the log index up to which steps that wait for events have processed the feed,
// or math.MaxUint64 if no step waits. It returns 0 until the leader has loaded the waiting steps.
func (s *Service) WaitsSeen() uint64 {
	t := s.term.Load()
	if t == nil {
		return 0
	}
	w := t.watch
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.listeners) == 0 {
		return math.MaxUint64
	}
	seen := max(w.at.Index, 1) - 1 // the position may be inside an entry
	if w.from != (job.EventID{}) {
		seen = min(seen, w.from.Index)
	}
	return seen
}

// those returns who waits for such an event, and had begun to before it came.
func (w *watch) those(e *job.Event) (list []*wait) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for x := range w.listeners[heard{e.Subject.Namespace, e.Type}] {
		if x.since < e.ID.Index {
			list = append(list, x)
		}
	}
	return list
}

// listen tells runs of the events that they wait for.
func (t *term) listen(ctx context.Context, _ uint64) error {
	at := t.Machine.LastEvent()
	for ctx.Err() == nil {
		until, types, from := t.watch.listening(ctx, at)
		at = from
		if len(types) == 0 {
			<-until.Done()
			at = t.Machine.LastEvent()
			continue
		}
		feed := t.Machine.SubscribeStored(at, types...)
		for {
			events, err := feed.Next(until)
			if err != nil {
				if until.Err() == nil {
					if !fsm.IsTrimmed(err) {
						return err
					}
					t.log.WarnContext(ctx, "events that runs wait for are no longer kept; what came before is not seen", obs.Err(err))
					at = t.Machine.FirstEvent()
				} else {
					at = feed.Cursor()
				}
				break
			}
			for i := range events {
				t.heard(ctx, &events[i])
			}
		}
	}
	return nil
}

// heard tells runs of an event.
func (t *term) heard(ctx context.Context, e *job.Event) {
	list := t.watch.those(e)
	if len(list) == 0 || t.ofItem(ctx, e) {
		return
	}
	text, err := json.Marshal(e)
	if err != nil {
		t.log.ErrorContext(ctx, "event not encoded", obs.Err(err))
		return
	}
	var items []command.Item
	for _, x := range list {
		fits, failed := x.event.Matches(text, nil)
		switch {
		case failed != nil:
			t.tellEnd(ctx, x.run, &workflow.Act{Step: x.step, Times: x.times}, nil, failed)
		case fits:
			items = append(items, command.Item{Namespace: x.run.Namespace, Command: &command.TellRun{
				Run: x.run.ID, Message: job.RunMessage{Word: job.RunEvent, Step: x.step, Times: x.times, Payload: text},
			}})
		}
	}
	// In parts, so that an event for which many wait does not fill the log ahead of everybody else.
	for part := range slices.Chunk(items, turnsAtOnce) {
		if _, ok := t.record(ctx, part...); !ok {
			return
		}
	}
}
