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

// processStart is the origin of the times in the history.
var processStart = time.Now()

func elapsedNanos() int64 { return int64(time.Since(processStart)) }

// violationLog collects the invariant violations of a run.
type violationLog struct {
	// runAbandoned is set when the cluster did not recover from a fault. Clients then stop retrying.
	runAbandoned atomic.Bool

	mu               sync.Mutex
	messages         []string
	countByInvariant map[int]int
}

// invariantDescriptions describes the invariants that a run checks, by number.
var invariantDescriptions = [...]string{
	0:  "no process hangs or exits unexpectedly, and a node that must exit logs the cause",
	1:  "every acknowledged job exists on every node, and no submission creates two jobs",
	2:  "every job finishes exactly once and in time",
	3:  "leases never overlap, fencing tokens increase, and stale results and writes are rejected",
	4:  "all nodes have identical data",
	5:  "reads and writes are linearizable",
	6:  "each term has one leader, applied indexes never decrease, databases are intact, and event feeds match",
	7:  "the cluster recovers within seconds after a fault",
	8:  "each schedule tick is handled once, according to its policies, and reported",
	9:  "a request ID is executed once, and a different request with the same ID is rejected",
	10: "each job log line is stored once and in order, or reported as dropped",
	11: "an idle agent has credit for all of its slots",
	12: "two commands of the same job never run concurrently",
	13: "at most one unfinished job holds each deduplication key",
	14: "jobs that share a key never exceed its concurrency limit",
	15: "jobs that share a key never start faster than its rate limit",
	16: "each batch finishes and creates each callback job once",
	17: "a call runs at most once per agent, gets only its own replies and reports the correct end reason",
	18: "streamed output is in order and reports its gaps",
	19: "no twin update is lost, and agents converge to their desired state",
	20: "each workflow run finishes with the outcome that its model predicts",
	21: "each step execution creates one job, and completed steps are compensated once, in reverse order",
	22: "each requested run exists once and is counted",
	23: "two attempts of a job never overlap on Python and Node.js agents",
	24: "no attempt is recorded as finished while its handler or a child process still runs",
	25: "each fault ends a misbehaving attempt with the expected outcome, and the job runs again",
	26: "no node rejects a valid token or denies a request that its roles allow",
	27: "each tree of child jobs ends as an uninterrupted run could, with no duplicated or orphaned child",
	28: "the endpoint's ledger confirms the outcome and the limits of each pushed job",
	29: "the continuous backup loses at most ten seconds of work, and reproduces earlier states",
	30: "a power cut loses no acknowledged job, result or backup",
	31: "jobs that share an ordering key run one at a time, in the order in which they were accepted",
	32: "the ledger of each saga on a Python or Node.js agent shows that it was completed, undone or left to an operator",
	33: "live and late readers receive the same stored output, completely and exactly once",
}

// maxReportedViolations is the maximum number of messages kept for each invariant.
const maxReportedViolations = 20

// add records a violation of the invariant with the given number.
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

// all returns the violation messages and a one-line summary of the counts by invariant.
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

// debugLog records the suite's actions as JSON lines, to help find the cause of a violation.
type debugLog struct {
	mu sync.Mutex
	f  *os.File
}

func newDebugLog(dir string) (*debugLog, error) {
	f, err := os.Create(filepath.Join(dir, "history.jsonl"))
	return &debugLog{f: f}, err
}

type debugLogLine struct {
	ElapsedSeconds float64 `json:"at"`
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
