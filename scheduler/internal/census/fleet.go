package census

import (
	"cmp"
	"encoding/json"
	"fmt"
	"hash/maphash"
	"maps"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// Program identifies the agents that have the same declarations, job types and queues.
type Program struct {
	Namespace string
	// Digest identifies the declarations, and is empty if there are none.
	Digest string
	offers uint64
}

var offersSeed = maphash.MakeSeed()

// ProgramOf returns the program of an agent whose declarations have the given digest.
func ProgramOf(a *model.Agent, digest string) Program {
	var h maphash.Hash
	h.SetSeed(offersSeed)
	for i := range a.Capabilities {
		_, _ = h.WriteString(a.Capabilities[i].Type)
		_ = h.WriteByte(' ')
	}
	for _, queue := range a.Queues {
		_ = h.WriteByte('\n')
		_, _ = h.WriteString(queue)
	}
	return Program{Namespace: a.Namespace, Digest: digest, offers: h.Sum64()}
}

// Document holds the declarations of a hello. Only a Census may use it once it is part of a Fleet.
type Document struct {
	Text []byte
	// Problem is the reason why the leader has not kept the text, if it has not.
	Problem string

	members map[string]json.RawMessage
	tasks   map[string]parsedTask
}

// parsedTask holds the options of one task, or why they are invalid.
type parsedTask struct {
	options *model.TaskOptions
	// encoded is the result of options.Encode.
	encoded string
	problem string
	// leftOut holds the options that the problem concerns, if the others still count.
	leftOut model.OptionSet
}

func (p parsedTask) isInvalid() bool { return p.problem != "" && p.leftOut == 0 }

// isWorseThan chooses the problem to report, so that it does not depend on the order in which the cohorts are counted.
func (p parsedTask) isWorseThan(other parsedTask) bool {
	if p.isInvalid() != other.isInvalid() {
		return p.isInvalid()
	}
	return p.problem > other.problem
}

// task returns the options of a job type. d may be nil.
func (c *Census) task(d *Document, jobType string) parsedTask {
	if d == nil {
		return parsedTask{}
	}
	if d.Problem != "" {
		return parsedTask{problem: d.Problem}
	}
	if d.tasks == nil {
		d.tasks = map[string]parsedTask{}
		if json.Unmarshal(d.Text, &d.members) != nil {
			d.members = nil
		}
	}
	if d.members == nil {
		return parsedTask{problem: fmt.Sprintf("hello.declarations must be a JSON object of at most %d bytes", wire.MaxDeclarationsBytes)}
	}

	task, isParsed := d.tasks[jobType]
	if text := d.members[jobType]; !isParsed && text != nil {
		options, rejection := c.cfg.Admitter.WithBudget(budget.WithLimit(admission.MaxRequestCost)).ParseDeclaration(jobType, text, c.cfg.Decode)
		task = parsedTask{options: options, encoded: string(options.Encode())}
		if rejection != nil {
			task.problem = rejection.Error()
		}
		d.tasks[jobType] = task
	}
	return task
}

// Fleet holds the agents that count.
type Fleet struct {
	// Incomplete is set while some agents' declarations are unknown, as after a failover. Only tasks without
	// a declaration then get one.
	Incomplete bool

	cohorts map[cohortKey]*cohort
	agents  int
}

// cohortKey identifies the agents that count in the same way.
type cohortKey struct {
	Program
	identity string
}

type cohort struct {
	cohortKey
	agents       int
	exampleID    string
	capabilities []job.Capability
	queues       []string
	document     *Document
}

// precedes orders cohorts, so that a count does not depend on the order of a map.
func (c *cohort) precedes(other *cohort) bool {
	return cmp.Or(cmp.Compare(c.identity, other.identity), cmp.Compare(c.Digest, other.Digest), cmp.Compare(c.offers, other.offers)) < 0
}

// Add adds an agent. The document is nil if its hello had no declarations.
func (f *Fleet) Add(a *model.Agent, p Program, document *Document) {
	key := cohortKey{Program: p, identity: a.Identity}
	if f.cohorts == nil {
		f.cohorts = map[cohortKey]*cohort{}
	}
	if f.cohorts[key] == nil {
		f.cohorts[key] = &cohort{cohortKey: key, exampleID: a.ID, capabilities: a.Capabilities, queues: a.Queues, document: document}
	}
	f.cohorts[key].agents++
	f.agents++
}

// Programs returns the set of the agents' programs.
func (f *Fleet) Programs() map[Program]bool {
	programs := map[Program]bool{}
	for key := range f.cohorts {
		programs[key.Program] = true
	}
	return programs
}

// equal reports whether two fleets lead to the same result. other may be nil.
func (f *Fleet) equal(other *Fleet) bool {
	sameSize := func(a, b *cohort) bool { return a.agents == b.agents }
	return other != nil && f.Incomplete == other.Incomplete && maps.EqualFunc(f.cohorts, other.cohorts, sameSize)
}
