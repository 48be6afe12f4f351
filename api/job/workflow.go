package job

import "math"

// Limits on workflows.
const (
	// MaxDefinitionBytes is the maximum size of a workflow definition's source.
	MaxDefinitionBytes = 512 << 10
	// MaxWorkflows is the maximum number of workflows across all namespaces. The number is limited
	// because each workflow's row is kept in memory.
	MaxWorkflows = 10_000
)

// HighestWorkflowVersion is the highest workflow version that a request may specify.
const HighestWorkflowVersion = min(math.MaxInt, 1<<53-1)

// RunCounts holds run counts indexed by RunState. Index 0 is unused. It encodes as a JSON object
// that omits zero counts.
type RunCounts [11]int64

// Open returns the number of unfinished runs.
func (c *RunCounts) Open() (n int64) {
	for _, s := range RunStates {
		if !s.Ended() {
			n += c[s]
		}
	}
	return n
}

// MarshalJSON encodes the nonzero counts as an object keyed by state name, in state order.
func (c RunCounts) MarshalJSON() ([]byte, error) { return marshalCounts(c[:], RunStates) }

// UnmarshalJSON implements json.Unmarshaler. It ignores unknown states.
func (c *RunCounts) UnmarshalJSON(b []byte) error {
	*c = RunCounts{}
	return unmarshalCounts(b, c[:], RunStates)
}
