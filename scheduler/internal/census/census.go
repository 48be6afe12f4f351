package census

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/scheduler/admission"
)

const (
	// recountInterval is how soon an unchanged fleet is counted again, for changed roles and failed proposals.
	recountInterval = 10 * job.Second

	// These determine Result.Pause, so that counting takes about 1% of a CPU however often agents connect.
	pausePerAgent = 50 * time.Microsecond
	pausePerVote  = 20 * time.Microsecond
	minPause      = 20 * time.Millisecond
	maxPause      = 2 * time.Second

	maxRowsPerCommand = 64
	maxProblems       = 200
	maxErrorBytes     = 500
)

// Store is the part of the state machine that a Census reads. *fsm.Machine implements it.
type Store interface {
	access.IdentityStore
	Declaration(key model.Key) *model.Declaration
	Declarations(matches func(*model.Declaration) bool) []*model.Declaration
	DeclarationCount() int
	DeclarationBytes(d *model.Declaration) int
	MaxDeclarationBytes() int
	Queue(key model.Key) (record.QueueInfo, error)
}

// Config holds the dependencies of a Census.
type Config struct {
	Store    Store
	Admitter *admission.Admitter
	Decode   admission.DecodeFunc
	Log      *slog.Logger
}

// Census counts the declarations of one leader term. It is not safe for concurrent use.
type Census struct {
	cfg Config

	// These describe the latest count. problems is keyed by the task and queue, or by the task alone for an
	// invalid declaration.
	fleet     *Fleet
	countedAt job.Time
	rowCount  int
	problems  map[task]*model.DeclarationProblem
	reported  []model.DeclarationProblem
}

// New returns a Census.
func New(cfg Config) *Census { return &Census{cfg: cfg} }

// Result is the outcome of a count.
type Result struct {
	// Changes holds the commands that update the stored declarations.
	Changes  []command.Item
	Problems []model.DeclarationProblem
	// Pause is how long to wait before the next count.
	Pause time.Duration
}

type task struct{ namespace, jobType, queue string }

func taskOf(d *model.Declaration) task { return task{d.Namespace, d.Type, d.Queue} }

func (t task) compare(other task) int {
	return cmp.Or(cmp.Compare(t.namespace, other.namespace), cmp.Compare(t.jobType, other.jobType), cmp.Compare(t.queue, other.queue))
}

// candidate is a declaration, and the number of agents that make it.
type candidate struct {
	parsedTask
	agents int
	// owner is the first cohort among those agents.
	owner *cohort
}

// count holds the intermediate results of Count.
type count struct {
	now        job.Time
	candidates map[task][]candidate
	votes      int
	problems   map[task]*model.DeclarationProblem
	// worst holds the vote that each problem with an error describes.
	worst map[task]parsedTask
	// reportedFull holds the cohorts with a declaration that does not fit.
	reportedFull map[*cohort]bool
}

// Count compares a fleet with the stored declarations.
func (c *Census) Count(fleet *Fleet, now job.Time) Result {
	rowCount := c.cfg.Store.DeclarationCount()
	if fleet.equal(c.fleet) && rowCount == c.rowCount && now.Sub(c.countedAt) < recountInterval && now >= c.countedAt {
		return Result{Problems: c.reported, Pause: pause(fleet.agents, 0)}
	}

	n := &count{
		now:          now,
		candidates:   map[task][]candidate{},
		problems:     map[task]*model.DeclarationProblem{},
		worst:        map[task]parsedTask{},
		reportedFull: map[*cohort]bool{},
	}
	for key, members := range fleet.cohorts {
		c.addVotes(n, key, members)
	}

	rows := make([]served, 0, len(n.candidates))
	for _, t := range slices.SortedFunc(maps.Keys(n.candidates), task.compare) {
		rows = append(rows, c.decide(n, t, fleet.Incomplete))
	}
	set, remove := c.fit(n, rows, fleet.Incomplete)

	c.fleet = fleet
	c.countedAt = now
	c.rowCount = rowCount
	c.problems = n.problems
	c.reported = nil
	for _, t := range sliceutil.First(slices.SortedFunc(maps.Keys(n.problems), task.compare), maxProblems) {
		c.reported = append(c.reported, *n.problems[t])
	}

	for i := range remove {
		remove[i].Options = nil // the command needs only the keys
	}
	changes := slices.Concat( // the deletions make room for the rest
		commands(remove, func(rows []model.Declaration) command.Command { return &command.SetDeclarations{Remove: rows} }),
		commands(set, func(rows []model.Declaration) command.Command { return &command.SetDeclarations{Set: rows} }),
	)
	return Result{Changes: changes, Problems: c.reported, Pause: pause(fleet.agents, n.votes)}
}

func pause(agents, votes int) time.Duration {
	d := time.Duration(agents)*pausePerAgent + time.Duration(votes)*pausePerVote
	if d < minPause {
		return 0
	}
	return min(d, maxPause)
}

// addVotes counts a cohort's agents for each of their tasks and queues.
func (c *Census) addVotes(n *count, key cohortKey, members *cohort) {
	agent := access.Resolve(c.cfg.Store, key.identity)
	seen := make(map[string]bool, len(members.capabilities))
	queues := sliceutil.SortedSet(members.queues)
	for i := range members.capabilities {
		jobType := members.capabilities[i].Type
		if seen[jobType] || !model.CanBeDeclared(jobType) { // repeating a type or a queue gains no votes
			continue
		}
		seen[jobType] = true

		var faulty parsedTask
		for _, queue := range queues {
			t := task{key.Namespace, jobType, queue}
			vote := c.authorize(agent, t, c.task(members.document, jobType))
			if !vote.isInvalid() {
				n.add(t, vote, members)
			}
			if vote.isWorseThan(faulty) {
				faulty = vote
			}
		}
		if faulty.problem != "" {
			c.reportIgnored(n, task{namespace: key.Namespace, jobType: jobType}, members, faulty)
		}
	}
}

func (c *Census) authorize(agent access.Principal, t task, vote parsedTask) parsedTask {
	options, leftOut, rejection := c.cfg.Admitter.AuthorizeDeclaration(agent, t.namespace, t.jobType, t.queue, vote.options)
	switch {
	case rejection != nil:
		return parsedTask{options: options, encoded: string(options.Encode()), problem: rejection.Error(), leftOut: leftOut}
	case options != vote.options:
		return parsedTask{options: options, encoded: string(options.Encode())}
	}
	return vote
}

func (n *count) add(t task, vote parsedTask, members *cohort) {
	n.votes++
	candidates := n.candidates[t]
	if i := slices.IndexFunc(candidates, func(c candidate) bool { return c.encoded == vote.encoded }); i >= 0 {
		candidates[i].agents += members.agents
		if members.precedes(candidates[i].owner) {
			candidates[i].owner = members
		}
		return
	}
	n.candidates[t] = append(candidates, candidate{parsedTask: vote, agents: members.agents, owner: members})
}

// problem returns the problem of a task, which it creates if this count has not found one yet.
func (c *Census) problem(n *count, t task) *model.DeclarationProblem {
	if n.problems[t] == nil {
		n.problems[t] = &model.DeclarationProblem{Namespace: t.namespace, Type: t.jobType, Queue: t.queue, Since: n.now}
		if earlier := c.problems[t]; earlier != nil {
			n.problems[t].Since = earlier.Since
		}
	}
	return n.problems[t]
}

// reportIgnored reports that a cohort's declaration of a task, or a part of it, has no effect.
func (c *Census) reportIgnored(n *count, t task, members *cohort, vote parsedTask) {
	cause := textutil.Truncate(vote.problem, maxErrorBytes)
	if c.problems[t] == nil && n.problems[t] == nil {
		c.cfg.Log.Warn("ignoring options that an agent declares for a task",
			obs.Agent(members.exampleID), slog.String("job_type", t.jobType), obs.Reason(cause))
	}

	problem := c.problem(n, t)
	problem.Agents += members.agents
	if vote.isWorseThan(n.worst[t]) {
		n.worst[t] = vote
		problem.Error = cause
		problem.Options = vote.leftOut.Names()
	}
}

// decide returns the declaration that a task should have. It also reports a disagreement.
func (c *Census) decide(n *count, t task, isIncomplete bool) served {
	candidates := n.candidates[t]
	slices.SortFunc(candidates, func(a, b candidate) int { return cmp.Or(b.agents-a.agents, cmp.Compare(a.encoded, b.encoded)) })
	first := candidates[0]
	isTie := len(candidates) > 1 && candidates[1].agents == first.agents
	stored := c.cfg.Store.Declaration(model.DeclarationKey(t.namespace, t.jobType, t.queue))

	// Without a declaration, the jobs of an ordered task would run unordered, so even a tie must produce the first one.
	inEffect, isChanged := first.options, true
	if stored != nil && (isTie || isIncomplete || string(stored.Options.Encode()) == first.encoded) {
		inEffect, isChanged = stored.Options, false
	}

	if len(candidates) > 1 {
		problem, encoded := c.problem(n, t), string(inEffect.Encode())
		var differences model.OptionSet
		for _, other := range candidates {
			if other.encoded != encoded {
				problem.Agents += other.agents
				differences |= other.options.Differences(inEffect)
			}
		}
		problem.Options = differences.Names()
	}

	row := served{task: t, stored: stored, owner: first.owner}
	if isChanged {
		row.wanted = &model.Declaration{Namespace: t.namespace, Type: t.jobType, Queue: t.queue, Options: inEffect}
	}
	return row
}

// commands sorts rows by namespace, and divides them into commands of a limited size.
func commands(rows []model.Declaration, newCommand func([]model.Declaration) command.Command) (items []command.Item) {
	slices.SortStableFunc(rows, func(a, b model.Declaration) int { return cmp.Compare(a.Namespace, b.Namespace) })
	for len(rows) > 0 {
		n := 1
		for n < min(len(rows), maxRowsPerCommand) && rows[n].Namespace == rows[0].Namespace {
			n++
		}
		items = append(items, command.Item{Namespace: rows[0].Namespace, Command: newCommand(rows[:n:n])})
		rows = rows[n:]
	}
	return items
}
