package census

import (
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// memoryStore has room for ten declarations. Its only queues are default and mail.
type memoryStore map[model.Key]*model.Declaration

func (s memoryStore) Declaration(key model.Key) *model.Declaration { return s[key] }
func (s memoryStore) DeclarationCount() int                        { return len(s) }
func (memoryStore) DeclarationBytes(*model.Declaration) int        { return 1 }
func (memoryStore) MaxDeclarationBytes() int                       { return 10 }
func (memoryStore) Identity(string) *model.Identity                { return nil }

func (s memoryStore) Declarations(matches func(*model.Declaration) bool) (rows []*model.Declaration) {
	for _, key := range slices.Sorted(maps.Keys(s)) {
		if matches(s[key]) {
			rows = append(rows, s[key])
		}
	}
	return rows
}

func (memoryStore) Queue(key model.Key) (record.QueueInfo, error) {
	if key != "mail" {
		return record.QueueInfo{}, job.Errorf(job.NotFound, "queue_not_found", "no such queue")
	}
	return record.QueueInfo{}, nil
}

type capacityTest struct {
	t      *testing.T
	store  memoryStore
	census *Census
	now    job.Time
}

func newCapacityTest(t *testing.T) *capacityTest {
	t.Parallel()
	store := memoryStore{}
	return &capacityTest{t: t, store: store, now: 1, census: New(Config{Store: store, Log: slog.New(slog.DiscardHandler)})}
}

// fleetOf returns a fleet with one agent for each "IDENTITY QUEUE TYPE...".
func fleetOf(agents ...string) *Fleet {
	fleet := new(Fleet)
	for _, text := range agents {
		words := strings.Fields(text)
		a := &model.Agent{Identity: words[0], Queues: strings.Split(words[1], ",")}
		for _, name := range words[2:] {
			a.Capabilities = append(a.Capabilities, job.Capability{Type: name})
		}
		fleet.Add(a, ProgramOf(a, ""), nil)
	}
	return fleet
}

// count counts a fleet an hour later, and applies the changes.
func (c *capacityTest) count(fleet *Fleet) Result {
	c.t.Helper()
	c.now = c.now.Add(job.Hour)
	result := c.census.Count(fleet, c.now)
	for _, item := range result.Changes {
		change := item.Command.(*command.SetDeclarations)
		for _, d := range change.Remove {
			delete(c.store, d.Key())
		}
		for _, d := range change.Set {
			d.DeclaredAt = c.now
			c.store[d.Key()] = &d
		}
		if len(c.store) > c.store.MaxDeclarationBytes() {
			c.t.Fatalf("%d declarations are stored", len(c.store))
		}
	}
	return result
}

// want checks whether each "TYPE QUEUE" is stored.
func (c *capacityTest) want(isStored bool, tasks ...string) {
	c.t.Helper()
	for _, text := range tasks {
		jobType, queue, _ := strings.Cut(text, " ")
		if got := c.store[model.DeclarationKey("", jobType, queue)] != nil; got != isStored {
			c.t.Errorf("%s: stored = %t, want %t", text, got, isStored)
		}
	}
}

func TestOneIdentityGetsHalfOfTheMemory(t *testing.T) {
	c := newCapacityTest(t)
	c.count(fleetOf("shop default weekly"))

	fleet := fleetOf("large default,mail a b c d e f g h", "shop default order")
	problems := c.count(fleet).Problems
	c.want(true, "weekly default", "order default")
	if len(c.store) != 7 || len(problems) != 1 || problems[0].Error != identityFull {
		t.Errorf("got %d declarations and the problems %+v, want 7 and one problem", len(c.store), problems)
	}
	if changes := c.count(fleet).Changes; len(changes) > 0 {
		t.Errorf("an unchanged fleet made %d changes", len(changes))
	}
}

func TestFullMemoryKeepsStoredDeclarations(t *testing.T) {
	c := newCapacityTest(t)
	c.count(fleetOf("a default,mail x y", "a default z"))
	c.count(fleetOf("b default b1 b2 b3 b4"))

	problems := c.count(fleetOf("b default b1 b2 b3 b4", "c default c1 c2 c3")).Problems
	c.want(true, "x default", "y mail", "z default", "b4 default", "c1 default")
	c.want(false, "c2 default", "c3 default")
	if len(problems) != 1 || problems[0].Type != "c2" || problems[0].Error != clusterFull {
		t.Errorf("got the problems %+v, want one for c2", problems)
	}
}

func TestAbandonedDeclarationsMakeRoom(t *testing.T) {
	c := newCapacityTest(t)
	for i := range 8 {
		c.count(fleetOf("a host" + strconv.Itoa(i) + " deploy"))
	}
	c.count(fleetOf("a mail deploy"))
	c.want(true, "deploy host0")

	fleet := fleetOf("b default b1 b2")
	fleet.Incomplete = true
	c.count(fleet)
	c.want(true, "deploy host0", "b1 default")

	c.count(fleetOf("b default b1 b2"))
	c.want(false, "deploy host0", "deploy host7")
	c.want(true, "deploy mail", "b2 default")
}

func TestEmptyDeclarationWithoutQueueIsPruned(t *testing.T) {
	c := newCapacityTest(t)
	declared := &model.Declaration{Type: "declared", Queue: "gone", Options: &model.TaskOptions{Set: model.OptionDelay}}
	c.store[declared.Key()] = declared
	c.count(fleetOf("a default,mail,gone,served plain"))

	for range obsoleteAfter/job.Hour - 1 {
		c.count(fleetOf("a served plain"))
	}
	c.want(true, "plain gone")

	c.count(fleetOf("a served plain"))
	c.want(false, "plain gone")
	c.want(true, "plain default", "plain mail", "plain served", "declared gone")
}
