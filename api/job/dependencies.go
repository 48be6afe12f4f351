package job

// DependsOn makes a job wait for other jobs to finish. It can refer only to jobs that were
// submitted earlier, so cycles are impossible.
type DependsOn struct {
	// Jobs are the IDs of the jobs to wait for. They must be in the same namespace.
	Jobs []ID `json:"jobs,omitempty" msg:"j,omitempty"`
	// Items lists dependencies that are submitted atomically together with this job, and so have no
	// IDs yet. Each entry is the zero-based position of an earlier job in the submission. When the
	// submission is stored, the IDs of those jobs are added to Jobs.
	Items []int `json:"items,omitempty" msg:"i,omitempty"`
	// OnFailure selects what happens to this job if a dependency does not complete.
	OnFailure DependencyFailurePolicy `json:"on_failure" msg:"f,omitempty"`
}

// DependencyFailurePolicy selects what happens to a job when one of its dependencies fails, times
// out, is cancelled or expires.
type DependencyFailurePolicy uint8

// Dependency failure policies. The numeric values are stored and must not change.
const (
	// DependencyFailureFail fails the dependent job too.
	DependencyFailureFail DependencyFailurePolicy = 0
	// DependencyFailureContinue treats the dependency as if it had completed.
	DependencyFailureContinue DependencyFailurePolicy = 1
	// DependencyFailureWait keeps the dependent job waiting until the dependency is retried and
	// completes.
	DependencyFailureWait DependencyFailurePolicy = 2
)

// Dependency limits.
const (
	// MaxDependencies is the maximum number of jobs that one job can depend on.
	MaxDependencies = 100
	// MaxDependents is the maximum number of jobs that can depend on one job. The limit is not
	// strict: a single atomic submission that adds many dependent jobs can exceed it.
	MaxDependents = 10_000
)

var dependencyFailureNames = [...]string{"fail", "continue", "wait"}

// String returns the policy's name as used in the API and CLI.
func (f DependencyFailurePolicy) String() string { return enumName(dependencyFailureNames[:], f) }

// MarshalText implements encoding.TextMarshaler.
func (f DependencyFailurePolicy) MarshalText() ([]byte, error) { return []byte(f.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (f *DependencyFailurePolicy) UnmarshalText(text []byte) error {
	return parseEnum(dependencyFailureNames[:], "a dependency failure policy", text, f)
}
