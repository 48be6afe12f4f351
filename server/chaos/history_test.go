//go:build linux

package chaos

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// processStart is when this process started; times in the history count from it.
var processStart = time.Now()

func elapsedNanos() int64 { return int64(time.Since(processStart)) }

// violationLog are the violations of a run.
type violationLog struct {
	// runAbandoned is set when the cluster did not recover from a fault. Clients then stop retrying.
	runAbandoned atomic.Bool

	mu               sync.Mutex
	messages         []string
	countByInvariant map[int]int
}

// invariantDescriptions are what the run checks, by number.
var invariantDescriptions = [...]string{
	0:  "no process ends or sticks by itself, and one that must end says why",
	1:  "every acknowledged job is on every node, an unknown one at most once",
	2:  "one end per job, all ended within the drain time",
	3:  "leases never overlap, fences rise, no stale result or write",
	4:  "verify hashes are equal on all nodes",
	5:  "the histories are linearizable",
	6:  "one leader per term, applied never goes back, databases are whole, one feed",
	7:  "a commit within seconds after healing",
	8:  "each tick of a schedule is decided once, as its policies say, and told",
	9:  "a request with an id happens once, and no other with its id does",
	10: "each line of a log is kept once and in order, or counted as missing where it is",
	11: "an agent that has nothing is given as much as it has slots",
	12: "two commands of one job never live at the same time",
	13: "of jobs that are unique by the same there is one at a time",
	14: "no more run at once of what names a key than its limit says",
	15: "no more start of what names a key than its rate says, in any window",
	16: "each batch ends, and makes each callback once",
	17: "a call is answered once at most, its answers are its own, and its end is told as it was",
	18: "a stream is in order, and says what is missing",
	19: "no change of a twin is lost, and the agent becomes what is desired",
	20: "each run of a workflow ends, as a model of it does",
	21: "each try of a step is begun once, and what was done is undone once, the last first",
	22: "each run that was asked for is there once, and counted",
}

// maxReportedViolations bounds how many violations of one invariant are kept.
const maxReportedViolations = 20

// add notes that an invariant does not hold.
func (l *violationLog) add(invariant int, format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.countByInvariant == nil {
		l.countByInvariant = map[int]int{}
	}
	if l.countByInvariant[invariant]++; l.countByInvariant[invariant] <= maxReportedViolations {
		l.messages = append(l.messages, fmt.Sprintf("violated %d (%s): %s", invariant, invariantDescriptions[invariant], fmt.Sprintf(format, args...)))
	}
}

// all returns the violations, and one line that says which invariants they are of.
func (l *violationLog) all() (list []string, summary string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var numbers []int
	for i := range l.countByInvariant {
		numbers = append(numbers, i)
	}
	slices.Sort(numbers)
	for _, i := range numbers {
		summary += fmt.Sprintf(" %d(%d×)", i, l.countByInvariant[i])
	}
	return slices.Clone(l.messages), summary
}

// debugLog is a file of JSON lines: what the suite did, for whoever looks for the
// cause of a violation.
type debugLog struct {
	mu sync.Mutex
	f  *os.File
}

func newDebugLog(dir string) (*debugLog, error) {
	f, err := os.Create(filepath.Join(dir, "history.jsonl"))
	return &debugLog{f: f}, err
}

// debugLogLine is a line of the journal.
type debugLogLine struct {
	ElapsedSeconds float64 `json:"at"` // seconds
	Kind           string  `json:"what"`
	Data           any     `json:"data,omitempty"`
}

func (j *debugLog) write(kind string, data any) {
	line, err := json.Marshal(debugLogLine{ElapsedSeconds: float64(elapsedNanos()/1e6) / 1e3, Kind: kind, Data: data})
	if err != nil {
		panic(err)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	_, _ = j.f.Write(append(line, '\n'))
}
