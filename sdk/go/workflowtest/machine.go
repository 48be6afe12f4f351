package workflowtest

import (
	"cmp"
	"container/heap"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/workflow"
)

// Begin is when runs begin that nobody says more of.
const Begin = job.Time(1_800_000_000_000)

// Machine stores runs and carries out their turns as a node does, in memory.
type Machine struct {
	// Workflows are those that steps can begin by name.
	Workflows map[string]*workflow.Definition
	// Play returns what becomes of a job, a call or a request.
	Play func(Work) Outcome
	// Agents are those that selectors find; by default there are none.
	Agents func(selector string) []string
	// Twice says that a message comes again a second later, as it can after a change of leaders; nil is never.
	Twice func() bool
	// Lost says that a turn was not recorded, because something else was first: it is made again; nil is never.
	Lost func() bool
	// Turned is told every turn; nil is nobody.
	Turned func(d *workflow.Definition, before, after *job.Run, t *workflow.Turn)

	now     job.Time
	last    job.ID
	runs    map[job.ID]*run
	pending events
	seq     int
	begun   []Begun
	turns   int
}

// Work is what a stub plays.
type Work struct {
	Run  job.ID
	Step string
	// Item counts from 1; zero is a step without items.
	Item int64
	// Kind is "job", "call" or "notify"; Type the type of the job or the call, or the address.
	Kind, Type string
	Payload    job.JSON
	// Times counts how often the same was done, from 1.
	Times int
}

// Outcome is what becomes of it.
type Outcome struct {
	Output job.JSON
	// Fail is why it has failed; "" is that it has completed.
	Fail string
	// Takes is how long it takes. Hangs means that it ends only when it is asked to.
	Takes job.Duration
	Hangs bool
}

// Begun is something that a run has done.
type Begun struct {
	At   job.Time
	Run  job.ID
	Step string
	Item int64
}

// String is the step, with its item if it has one.
func (b Begun) String() string {
	if b.Item > 0 {
		return fmt.Sprintf("%s[%d]", b.Step, b.Item)
	}
	return b.Step
}

// run is a run with what belongs to it.
type run struct {
	m      *Machine
	d      *workflow.Definition
	row    *job.Run
	items  map[string]map[int64]*job.RunItem
	lists  map[string]job.JSON
	memory workflow.Memory
	times  map[string]int
	// hanging are jobs that end when they are asked to.
	hanging map[job.ID]job.StepRef
	// acted are the tries that the machine has done itself.
	acted map[string]bool
}

// event happens at a time.
type event struct {
	at  job.Time
	seq int
	do  func()
}

type events []event

func (e events) Len() int { return len(e) }
func (e events) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(e[i].at, e[j].at), e[i].seq-e[j].seq) < 0
}
func (e events) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)   { *e = append(*e, x.(event)) }
func (e *events) Pop() any {
	old := *e
	x := old[len(old)-1]
	*e = old[:len(old)-1]
	return x
}

// Now is the time in the machine.
func (m *Machine) Now() job.Time { return cmp.Or(m.now, Begin) }

// At has something done at a time, after what was asked for before.
func (m *Machine) At(at job.Time, do func()) {
	m.seq++
	heap.Push(&m.pending, event{max(at, m.Now()), m.seq, do})
}

// Start begins a run. The input must have been checked by Definition.Input.
func (m *Machine) Start(d *workflow.Definition, input job.JSON) job.ID {
	return m.start(d, job.RunSpec{Workflow: d.Name, Version: 1, Input: input, Depth: 1})
}

func (m *Machine) start(d *workflow.Definition, spec job.RunSpec) job.ID {
	if m.runs == nil {
		m.runs = make(map[job.ID]*run)
	}
	m.last++
	r := &job.Run{ID: m.last, RunSpec: spec, CreatedAt: m.Now()}
	r.State = job.RunRunning
	m.runs[r.ID] = &run{
		m: m, d: d, row: r, items: make(map[string]map[int64]*job.RunItem), times: make(map[string]int),
		hanging: make(map[job.ID]job.StepRef), acted: make(map[string]bool), lists: make(map[string]job.JSON),
	}
	m.wake(r.ID)
	return r.ID
}

// Run returns a run as it stands, nil for none.
func (m *Machine) Run(id job.ID) *job.Run {
	if r := m.runs[id]; r != nil {
		return r.row
	}
	return nil
}

// Item returns the row of an item of a step, nil for none.
func (m *Machine) Item(id job.ID, step string, item int64) *job.RunItem {
	if r := m.runs[id]; r != nil {
		return r.items[step][item]
	}
	return nil
}

// Begun lists what all runs have begun, in order.
func (m *Machine) Begun() []Begun { return m.begun }

// Turns counts the turns that were made.
func (m *Machine) Turns() int { return m.turns }

// Explain says why a run has not ended.
func (m *Machine) Explain(id job.ID) []string {
	r := m.runs[id]
	return workflow.Explain(r.d, r.row, r)
}

// Tell puts a message into the inbox of a run, which is looked at next.
func (m *Machine) Tell(id job.ID, msg job.RunMessage) {
	r := m.runs[id]
	if r == nil {
		return
	}
	if msg.Kind == job.RunStepEnded && m.Twice != nil && m.Twice() {
		m.At(m.Now().Add(job.Second), func() { m.put(r, msg) })
	}
	m.put(r, msg)
}

func (m *Machine) put(r *run, msg job.RunMessage) {
	msg.At = m.Now()
	row := new(*r.row)
	row.Inbox = append(slices.Clip(row.Inbox), msg)
	r.row = row
	m.wake(row.ID)
}

func (m *Machine) wake(id job.ID) { m.At(m.Now(), func() { m.turn(m.runs[id]) }) }

// Until lets time pass until a time has come.
func (m *Machine) Until(end job.Time) {
	for m.pending.Len() > 0 && m.pending[0].at <= end {
		m.Steps(1)
	}
	m.now = max(m.Now(), end)
}

// Steps lets time pass until nothing happens any more, or so many things have happened. It returns how many have.
func (m *Machine) Steps(most int) (n int) {
	for ; m.pending.Len() > 0 && n < most; n++ {
		e := heap.Pop(&m.pending).(event)
		m.now = max(m.Now(), e.at)
		e.do()
	}
	return n
}

// turn makes one turn of a run, unless there is nothing to look at.
func (m *Machine) turn(r *run) {
	row := r.row
	due := row.WakeAt > 0 && row.WakeAt <= m.Now()
	if len(row.Inbox) == 0 && !due && (row.StartedAt != 0 || row.State != job.RunRunning) {
		return
	}
	m.turns++
	t := workflow.Advance(r.d, row, r)
	if m.Lost != nil && m.Lost() {
		m.wake(row.ID)
		return
	}
	next := row.WithTransition(&t.RunTransition)
	r.row = next
	for i := range t.Items {
		r.item(t.Items[i].Step, t.Items[i].Item, &t.Items[i])
	}
	for _, l := range t.Lists {
		r.lists[l.Step] = l.Items
	}
	for _, s := range t.Steps {
		if s.WaitIndex == 0 && s.State == job.StepWaiting {
			next.Step(s.ID).WaitIndex = uint64(m.turns)
		}
	}
	r.carryOut(t)
	if m.Turned != nil {
		m.Turned(r.d, row, r.row, t)
	}
	if t.Ended {
		r.tellParent()
	}
	if w := r.row.WakeAt; w > 0 {
		m.At(w, func() { m.turn(r) })
	}
	r.act()
}

// carryOut does what a turn has decided besides the run's own part.
func (r *run) carryOut(t *workflow.Turn) {
	for _, j := range t.Jobs {
		r.m.last++
		id := r.m.last
		r.begin(j.Step, j.Item, id, 0)
		r.play(Work{Kind: "job", Type: j.Template.Type, Step: j.Step, Item: j.Item, Payload: j.Template.Payload}, job.RunMessage{Step: j.Step, Item: j.Item, Job: id})
	}
	for _, c := range t.Runs {
		r.child(c)
	}
	for _, o := range t.Reopen {
		r.begin(o.Step, o.Item, 0, o.Run)
		r.m.Tell(o.Run, job.RunMessage{Kind: o.Word})
	}
	for _, s := range t.Cancel {
		r.cancel(s)
	}
	if t.Pass != 0 {
		for _, id := range r.children() {
			r.m.Tell(id, job.RunMessage{Kind: t.Pass})
		}
	}
}

// begin writes down what does a step, or an item of it.
func (r *run) begin(step string, item int64, id, child job.ID) {
	r.m.begun = append(r.m.begun, Begun{r.m.Now(), r.row.ID, step, item})
	if item > 0 {
		r.item(step, item, &job.RunItem{StepRef: job.StepRef{Run: r.row.ID, Step: step, Item: item}, State: job.StepRunning, Job: id, Child: child})
		return
	}
	s := r.row.Step(step)
	s.Job, s.Run = id, child
}

func (r *run) item(step string, n int64, it *job.RunItem) {
	if r.items[step] == nil {
		r.items[step] = make(map[int64]*job.RunItem)
	}
	r.items[step][n] = it
}

// play asks for the outcome of something, and tells the run when its time has come.
func (r *run) play(w Work, end job.RunMessage) {
	w.Run = r.row.ID
	key := fmt.Sprint(w.Step, w.Item)
	r.times[key]++
	w.Times = r.times[key]
	var o Outcome
	if r.m.Play != nil {
		o = r.m.Play(w)
	}
	end.Kind, end.State, end.Payload = job.RunStepEnded, job.StepCompleted, o.Output
	if o.Fail != "" {
		end.State, end.Payload, end.Error = job.StepFailed, nil, &job.RunError{Kind: "stub", Message: o.Fail}
	}
	if end.Job != 0 {
		r.hanging[end.Job] = job.StepRef{Step: end.Step, Item: end.Item}
	}
	if o.Hangs {
		return
	}
	r.m.At(r.m.Now().Add(o.Takes), func() {
		if end.Job != 0 {
			if _, open := r.hanging[end.Job]; !open {
				return // it was cancelled
			}
			delete(r.hanging, end.Job)
		}
		r.m.Tell(r.row.ID, end)
	})
}

// child begins another run.
func (r *run) child(c workflow.Child) {
	d, spec := r.d.Body(c.Body), job.RunSpec{Workflow: c.Workflow, Version: max(c.Version, 1), LoopStep: c.Body, Input: c.Input, Depth: r.row.Depth + 1}
	spec.Parent = &job.StepRef{Run: r.row.ID, Step: c.Step, Item: c.Item}
	fail := ""
	if c.Body == "" {
		if d = r.m.Workflows[c.Workflow]; d == nil {
			fail = "there is no workflow " + c.Workflow
		} else if in, faults := d.Input(c.Input); len(faults) > 0 {
			fail = "the input is refused: " + faults[0].Error()
		} else {
			spec.Input = in
		}
	}
	if c.Detached {
		spec.Parent = nil
	}
	if fail == "" {
		id := r.m.start(d, spec)
		if c.Detached {
			r.m.Tell(r.row.ID, job.RunMessage{Kind: job.RunStepEnded, Step: c.Step, State: job.StepCompleted})
		} else {
			r.begin(c.Step, c.Item, 0, id)
		}
		return
	}
	r.begin(c.Step, c.Item, 0, 0)
	r.m.Tell(r.row.ID, job.RunMessage{Kind: job.RunStepEnded, Step: c.Step, Item: c.Item, State: job.StepFailed, Error: &job.RunError{Kind: "run", Message: fail}})
}

// children are the runs under way for which this one waits.
func (r *run) children() (all []job.ID) {
	for i := range r.row.Steps {
		s := &r.row.Steps[i]
		if s.State == job.StepRunning && s.Run != 0 {
			all = append(all, s.Run)
		}
		for _, it := range r.items[s.ID] {
			if it.State == job.StepRunning && it.Child != 0 {
				all = append(all, it.Child)
			}
		}
	}
	slices.Sort(all)
	return all
}

// cancel asks jobs and runs to stop. Jobs do at once.
func (r *run) cancel(s workflow.Stop) {
	if s.Run != 0 {
		r.m.Tell(s.Run, job.RunMessage{Kind: job.RunCancel, Text: s.Reason})
		return
	}
	var ids []job.ID
	for id, of := range r.hanging {
		if id == s.Job || s.Job == 0 && of.Step == s.Step {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	for _, id := range ids {
		of := r.hanging[id]
		delete(r.hanging, id)
		r.m.Tell(r.row.ID, job.RunMessage{
			Kind: job.RunStepEnded, Step: of.Step, Item: of.Item, Job: id, State: job.StepCancelled, Error: &job.RunError{Kind: "cancelled", Message: s.Reason},
		})
	}
	if s.Job != 0 {
		return
	}
	for _, n := range r.Items(s.Step, job.StepRunning, 0, len(r.items[s.Step])) {
		if it := r.items[s.Step][n]; it.Child != 0 {
			r.m.Tell(it.Child, job.RunMessage{Kind: job.RunCancel, Text: s.Reason})
		}
	}
}

// tellParent tells the run that waits for this one that it has ended.
func (r *run) tellParent() {
	p := r.row.Parent
	if p == nil {
		return
	}
	states := map[job.RunState]job.RunStepState{
		job.RunCompleted: job.StepCompleted, job.RunFailed: job.StepFailed, job.RunCancelled: job.StepCancelled, job.RunTimedOut: job.StepTimedOut,
	}
	r.m.Tell(p.Run, job.RunMessage{
		Kind: job.RunStepEnded, Step: p.Step, Item: p.Item, Run: r.row.ID, State: states[r.row.State], Payload: r.row.Output, Error: r.row.Error,
	})
}

// act does what a node does itself: calls and requests.
func (r *run) act() {
	for _, a := range r.d.Acts(r.row, r) {
		key := fmt.Sprint(a.Step, "/", a.Times)
		if a.Call == nil && a.Notify == nil || r.acted[key] {
			continue
		}
		r.acted[key] = true
		r.m.begun = append(r.m.begun, Begun{At: r.m.Now(), Run: r.row.ID, Step: a.Step})
		w := Work{Kind: "notify", Step: a.Step}
		if a.Call != nil {
			w.Kind, w.Type, w.Payload = "call", a.Call.Type, a.Call.Payload
		} else {
			w.Type, w.Payload = a.Notify.URL, a.Notify.Body
		}
		r.play(w, job.RunMessage{Step: a.Step, StartCount: a.Times})
	}
}

// Event gives an event to all steps that wait for one like it.
func (m *Machine) Event(e job.JSON) {
	ids := make([]job.ID, 0, len(m.runs))
	for id := range m.runs {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	for _, id := range ids {
		r := m.runs[id]
		for _, a := range r.d.Acts(r.row, r) {
			if a.Event == nil {
				continue
			}
			if yes, wrong := a.Event.Matches(e, nil); yes && wrong == nil {
				m.Tell(id, job.RunMessage{Kind: job.RunEvent, Step: a.Step, Payload: e})
			}
		}
	}
}

// The rest makes a run the world of its own turns.

// Now implements workflow.World.
func (r *run) Now() job.Time { return r.m.Now() }

// Memory implements workflow.World.
func (r *run) Memory() *workflow.Memory { return &r.memory }

// Parent implements workflow.World.
func (r *run) Parent() (*workflow.Definition, *job.Run, workflow.World) {
	if r.row.Parent == nil || r.m.runs[r.row.Parent.Run] == nil {
		return nil, nil, nil
	}
	p := r.m.runs[r.row.Parent.Run]
	return p.d, p.row, p
}

// Outputs implements workflow.World.
func (r *run) Outputs(step string) (job.JSON, *job.RunError) {
	numbers := make([]int64, 0, len(r.items[step]))
	for n := range r.items[step] {
		numbers = append(numbers, n)
	}
	slices.Sort(numbers)
	var b strings.Builder
	b.WriteByte('[')
	for i, n := range numbers {
		if i > 0 {
			b.WriteByte(',')
		}
		if out := r.items[step][n].Output; len(out) > 0 {
			b.Write(out)
		} else {
			b.WriteString("null")
		}
		if b.Len() > job.MaxOutput {
			return nil, workflow.TooLarge(step)
		}
	}
	b.WriteByte(']')
	return job.JSON(b.String()), nil
}

// Items implements workflow.World.
func (r *run) Items(step string, state job.RunStepState, from int64, n int) (found []int64) {
	for i, it := range r.items[step] {
		if it.State == state && (n > 0 && i > from || n < 0 && i < from) {
			found = append(found, i)
		}
	}
	slices.Sort(found)
	if n < 0 {
		slices.Reverse(found)
		n = -n
	}
	return found[:min(n, len(found))]
}

// Item implements workflow.World.
func (r *run) Item(step string, item int64) *job.RunItem {
	if list := r.lists[step]; item == job.ListItem && list != nil {
		return &job.RunItem{Output: list}
	}
	return r.items[step][item]
}

// Agents implements workflow.World.
func (r *run) Agents(selector string) []string {
	if r.m.Agents == nil {
		return nil
	}
	return r.m.Agents(selector)
}
